# The hand-written part of the contract: its head, the meaning of fields, and an example of each message.
# `piriscale schema` completes it from the code beside it.

asyncapi: 3.0.0
info:
  title: piriscale
  version: 1.0.0
  description: |
    Run-time CPU and memory scaling for containers on vehicle computers.

    - Every message is a map, written as MessagePack (application/vnd.msgpack). JSON (application/json) is accepted
      on every topic, if its first byte is an opening brace or white space; a request or an action in JSON is
      answered in JSON.
    - On input only the fields listed as required are needed; those that the topic carries may be left out. On output
      absent values are left out, never null. Unknown fields are ignored, but an unknown *limit* is refused
      (`UNSUPPORTED`), so that the sender knows that it is not set.
    - At most 131072 bytes; no NaN, no infinities, no binary values. An application's metrics are read more
      leniently: as an array, with a BOM or padding, and an unusable field costs only that field.
    - CPU is millicores, memory MiB, both integers. In a target or a desired state an absent limit is not asked for;
      in an actual state it is unlimited.
    - MQTT 3.1.1 is enough: nothing depends on properties of MQTT 5. Metrics may be published with QoS 0 or 1.
    - A configured `topic_prefix` is put before every address. Under `debug/` every message is repeated as
      JSON, for people, except those under `secrets/`. An empty payload on a retained topic deletes what is retained.
  license:
    name: Apache-2.0
    url: https://www.apache.org/licenses/LICENSE-2.0
  tags:
  - name: monitoring_server
    description: watches metrics, raises performance events
  - name: policy_manager
    description: decides whether, and to what limits, to scale
  - name: action_controller
    description: carries out one scaling step by step
  - name: resource_manager
    description: owns capacity, reservations and the desired state
  - name: node_agent
    description: changes limits of running containers, reads from the kernel what is in force
  - name: metrics_adapter
    description: turns what applications already offer into metrics
  - name: debug_tap
    description: repeats every message as JSON, for people
  - name: dashboard
    description: shows the live picture as a web page
  - name: cli
    description: the command piriscale
  - name: application
    description: an application, or an ECU that watches it
  - name: anyone
    description: any client that the broker's access rules allow
defaultContentType: application/vnd.msgpack
servers:
  vehicle:
    host: 127.0.0.1:1883
    protocol: mqtt
    description: The broker of the vehicle, as `piriscale up` starts it; yours may be elsewhere.
parameters:
  node: {"description": "The node's name, as configured for its agent. Letters, digits, '.', '_' and '-', at most 128.", "examples": ["hpc-1"]}
  workload: {"description": "The container's name, or its full id. Letters, digits, '.', '_' and '-', at most 128.", "examples": ["navigation"]}
  metric: {"description": "latency_ms, throughput, fps, or any other name. Letters, digits, '.', '_' and '-', at most 128.", "examples": ["latency_ms"]}
  component: {"description": "The kind of component. Letters, digits, '.', '_' and '-', at most 128.", "examples": ["node_agent"]}
  instance: {"description": "The node's name for an agent, else main. Letters, digits, '.', '_' and '-', at most 128.", "examples": ["main"]}

# By field, or by message and field if the meaning differs there. A description in the code overrides these.
meanings:
  action_id: the scaling it belongs to, the same through the whole chain
  actual: 'limits that the kernel enforces; absent: not known'
  allocated: what all running containers may use together, and what is promised to actions under way
  allowed: whether the limits are allowed
  attempt: grows with each retry after a failure; a repeat after silence keeps it
  available: total − allocated − reserved, never below 0
  base_generation: refuse unless this is the present generation
  boot_id: which run of the agent or component; grows with each start
  borrower: the workload that gets the capacity
  busy: it was being changed when it was observed
  capabilities: for each limit, whether it can be changed on this node
  cgroup_version: '1 or 2; 0: not known'
  containers: one entry for each container
  desired: all limits that the workload should have
  dry_run: nothing is changed or reserved; the status says what would happen
  episode_id: the same from the first sign of degradation until recovery
  event_id: the performance event it belongs to
  fence: the highest generation and attempt that the agent received for this container name
  generation: number of the desired state; grows with each recorded one
  id: unique id, chosen by the sender
  image_id: full id of its image
  image_name: "name of its image, such as localhost/nav:1; absent: not known"
  indicators: the relevant metrics, each with its threshold
  labels: its Pullpiri labels
  last_failure: its last failed action
  lender: the workload that gives the capacity
  limits: limits in force
  machine: id of the agent's machine, in parts joined by '-'; two machines have no part in common
  message: an explanation for people, with numbers and units
  metric: latency_ms, throughput, fps, a name in `values`, cpu_percent, throttled_percent, memory_percent or piriscale.held_back_percent
  node: the node's name, as configured for its agent
  operation: record the target, or abandon the action
  outcome: how it ended
  partial: some of the limits are in force, not all
  paused: 'true: pause; false: resume'
  phase: the step it is in
  podman_version: the version that Podman reports
  policy: 'the scaling settings in its labels; absent: none'
  reason: why, in one word
  reserve: reserve the capacity if the limits are allowed
  reserved: kept for the system
  result: the result of the update
  rootless: Podman runs without root
  running: running or paused; not stopped
  runtime_id: full container id
  seq: order of the agent's observations within one boot_id
  simulated: its containers exist in memory only
  sources: one entry for each source
  success: whether it was done
  supported: whether it can be changed
  sync_state: how desired and actual relate
  target: the requested limits; absent limits stay as they are
  threshold: beyond this value the workload counts as degraded
  topic: the topic of the message
  total: the size of the node
  trigger: why it was published
  truncated: 'the list is incomplete: a container that is not listed may still exist'
  update_state: the state of the update
  usage: what it uses
  value: the median of its window
  verdict: ResourceManager's judgement
  version: the version of piriscale
  watched: one entry for each threshold on an own metric
  workload_id: the container's name; on input also its full id
  written: 'false: nothing of this generation was or will be written; absent: not known'
  Capability.reason: why it cannot be changed
  AppValue.metric: latency_ms, throughput, fps, or any other name
  Watched.metric: latency_ms, throughput, fps, or a name in `values`
  Cause.type: who or what asked for the action
  ComponentStatus.component: the kind of component
  ComponentStatus.instance: the node's name for an agent, else main
  ComponentStatus.state: its state; the broker publishes lost when the connection breaks
  PeakReply.message: the cause in words, if it was not granted
  Notice.component: the component that tells it
  DeadLetter.component: the component that could not use it
  VehicleMode.mode: matches `mode` in the configured policies and thresholds
  ScalingControl.node: 'only on this node; absent: on all'
  ScalingControl.workload: 'only this workload; absent: all'
  StatusRequest.workload_id: 'only this one; absent: all'
  Reconcile.cause: why it is needed
  ScalingAction.cause: who or what asked for it
  SignedAction.cause: who or what asked for it
  SignedAction.component: 'first part of the sender''s identity: cli, admin, dashboard or policy_manager'
  SignedAction.instance: 'second part of the sender''s identity: its name, or main'
  ScalingStatus.cause: who or what asked for it
  ScalingStatus.outcome: how it ended; in the final status only
  ScalingStatus.state: PENDING, RUNNING, then one final SUCCEEDED or FAILED
  PerfDegraded.status: always this value
  PerfRecovered.status: always this value
  StatusReply.status: the limits in force, if one container was asked for
  UpdateReply.status: a summary of the limits in force

# By topic, from one scaling: `navigation` on `hpc-1` answers in 450 ms instead of 300, gets 2 CPUs instead of 1, and
# recovers.
examples:
  metrics/hpc-1/node:
    {v: 1, id: msg-1, ts: 1780000000001, source: node_agent/hpc-1, node: hpc-1, cpu_usage: 37.5, cpu_count: 8, used_memory: 6442450944,
    total_memory: 17179869184, rx_bytes: 81920, tx_bytes: 40960, read_bytes: 1048576, write_bytes: 524288}
  metrics/hpc-1/containers:
    {v: 1, id: msg-2, ts: 1780000000002, source: node_agent/hpc-1, node: hpc-1, containers: [{cpu_throttled_percent: 70.0,
    cpu_throttled_ms: 560.0, cpu_pressure_percent: 41.5, memory_pressure_percent: 0.0, memory_limit_hits: 0,
    oom_kills: 0, workload_id: navigation, runtime_id: 4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c,
    usage: {cpu: 990, memory: 610}, limits: {cpu_limit: 1000, memory_limit: 1024}}]}
  metrics/hpc-1/app/navigation:
    {v: 1, id: '', node: hpc-1, workload_id: navigation, latency_ms: 450.0, throughput: 18.5, fps: 24.0, values: {
    queue_length: 12.0}}
  metrics/hpc-1/app/navigation/queue_length:
    {v: 1, id: '', node: hpc-1, workload_id: navigation, metric: queue_length, value: 12.0}
  metrics/hpc-1/peak/navigation:
    {v: 1, id: route-17, node: hpc-1, workload_id: navigation, cpu: 1500, memory: 1200, for_s: 10.0}
  metrics/hpc-1/peak/navigation/reply:
    {v: 1, id: msg-3, ts: 1780000000003, source: policy_manager/main, node: hpc-1, workload_id: navigation,
    in_reply_to: route-17, granted: true, message: '', limits: {cpu_limit: 2062, memory_limit: 1651}}
  perf/degraded:
    {v: 1, id: msg-4, ts: 1780000000004, source: monitoring_server/main, event_id: e-7f3a, episode_id: ep-51c0, node: hpc-1,
    workload_id: navigation, indicators: [{metric: latency_ms, value: 450.0, threshold: 300.0}], usage: {cpu: 990,
    memory: 610}, limits: {cpu_limit: 1000, memory_limit: 1024}, strain: {cpu_throttled_percent: 70.0, cpu_throttled_ms: 560.0},
    status: DEGRADED}
  perf/recovered:
    {v: 1, id: msg-5, ts: 1780000000005, source: monitoring_server/main, event_id: e-8b11, episode_id: ep-51c0, node: hpc-1,
    workload_id: navigation, indicators: [{metric: latency_ms, value: 180.0, threshold: 300.0}], usage: {cpu: 1210,
    memory: 612}, limits: {cpu_limit: 2000, memory_limit: 1024}, status: RECOVERED, lasted_ms: 7400, relief_ms: 3100}
  perf/outcome:
    {v: 1, id: msg-6, ts: 1780000000006, source: policy_manager/main, event_id: e-7f3a, node: hpc-1, workload_id: navigation,
    action_id: act-e-7f3a, outcome: COMPLETED, message: ''}
  perf/effect:
    {v: 1, id: msg-7, ts: 1780000000007, source: policy_manager/main, event_id: e-7f3a, episode_id: ep-51c0, action_id: act-e-7f3a,
    node: hpc-1, workload_id: navigation, metric: latency_ms, before: 450.0, after: 180.0, helped: true, message: 'latency_ms
    450 before, 180 after'}
  perf/state/hpc-1/navigation:
    {v: 1, id: msg-8, ts: 1780000000008, source: monitoring_server/main, node: hpc-1, workload_id: navigation, episode_id: ep-51c0,
    since: 1780000000000, indicators: [{metric: latency_ms, value: 450.0, threshold: 300.0}], message: 'latency_ms
    450, threshold 300'}
  perf/health/hpc-1/navigation:
    {v: 1, id: msg-32, ts: 1780000000032, source: monitoring_server/main, node: hpc-1, workload_id: navigation, watched: [{
    metric: latency_ms, threshold: 300.0, below: false, fresh: true, interval_s: 1.0, reaction_s: 3.0}], oom_kills: 0}
  scaling/action:
    {v: 1, id: msg-9, ts: 1780000000009, source: policy_manager/main, action_id: act-e-7f3a, node: hpc-1, workload_id: navigation,
    current: {cpu_limit: 1000, memory_limit: 1024}, target: {cpu_limit: 2000}, base_generation: 1779000001, dry_run: false,
    on_shortage: reject, wait_s: 60.0, keeps_room: false, cause: {type: PERF, event_id: e-7f3a}}
  scaling/action/cli/alice:
    {v: 1, id: msg-10, ts: 1780000000010, source: policy_manager/main, action_id: act-e-7f3a, node: hpc-1, workload_id: navigation,
    target: {cpu_limit: 2000}, dry_run: false, on_shortage: reject, wait_s: 60.0, keeps_room: false, cause: {type: EXTERNAL},
    component: cli, instance: alice}
  scaling/status:
    {v: 1, id: msg-11, ts: 1780000000011, source: action_controller/main, action_id: act-e-7f3a, node: hpc-1, workload_id: navigation,
    state: SUCCEEDED, phase: done, outcome: COMPLETED, message: '', desired: {cpu_limit: 2000, memory_limit: 1024},
    actual: {cpu_limit: 2000, memory_limit: 1024}, generation: 1779000002, dry_run: false, cause: {type: PERF, event_id: e-7f3a},
    timings_ms: {accepted: 1.0, validating: 9.5, recording: 8.0, updating: 30.5, confirming: 7.0}}
  scaling/loans/hpc-1:
    {v: 1, id: msg-12, ts: 1780000000012, source: policy_manager/main, node: hpc-1, loans: [{lender: media, borrower: navigation,
    lent: {cpu: 900, memory: 0}, had: {cpu: 1500, memory: 512}, since: 1780000000000}]}
  scaling/demand/hpc-1/navigation:
    {v: 1, id: msg-33, ts: 1780000000033, source: policy_manager/main, node: hpc-1, workload_id: navigation, priority: 50,
    baseline: {cpu_limit: 1000}, demand: {cpu_limit: 2000}, given: {cpu_limit: 2000},
    extra: {cpu: 1000, memory: 0}, observe: false, message: ''}
  scaling/recommendation/hpc-1/navigation:
    {v: 1, id: msg-34, ts: 1780000000034, source: policy_manager/main, node: hpc-1, workload_id: navigation, observed_s: 3600,
    current: {cpu_limit: 1000}, recommended: {cpu_limit: 1500}, message: ''}
  scaling/moments/hpc-1:
    {v: 1, id: msg-64, ts: 1780000000064, source: policy_manager/main, node: hpc-1, room: {cpu: 7200, memory: 14746},
    cpu: [{at_ms: 1779999000000, needs: {navigation: 1400, media: 200}}], memory: [{at_ms: 1779999000000,
    mode: driving, needs: {navigation: 900, media: 120}}]}
  resources/permit/hpc-1:
    {v: 1, id: msg-40, ts: 1780000000040, source: policy_manager/main, node: hpc-1, workloads: [{workload_id: navigation,
    runtime_id: 3f9c1b7e, most: {cpu_limit: 2000, memory_limit: 2048}, least_cpu: 1000, factor: 2.0}]}
  node/hpc-1/permit:
    {v: 1, id: msg-41, ts: 1780000000041, source: resource_manager/main, node: hpc-1, boot_id: 1779000000,
    generation: 1780000000041, valid_ms: 60000, seq: 41, ceiling: {cpu: 7000, memory: 14000}, grantable: {cpu: 7200, memory: 14746},
    borrowers: {}, workloads: [{workload_id: navigation, runtime_id: 3f9c1b7e, most: {cpu_limit: 2000, memory_limit: 2048},
    least_cpu: 1000, factor: 2.0}]}
  node/hpc-1/permit/status:
    {v: 1, id: msg-42, ts: 1780000000042, source: node_agent/hpc-1, node: hpc-1, boot_id: 1779000000, generation: 1780000000041,
    workloads: [{workload_id: navigation, runtime_id: 3f9c1b7e, most: {cpu_limit: 2000, memory_limit: 2048}, least_cpu: 1000,
    factor: 2.0}], unwatched: {}, expired: false}
  node/hpc-1/limits:
    {v: 1, id: msg-44, ts: 1780000000044, source: node_agent/hpc-1, node: hpc-1, boot_id: 1779000000, limits: [{workload_id: navigation,
    runtime_id: 3f9c1b7e, limit: memory_limit, condition: RAISED, rule: MEMORY_PEAK, in_force: 1024, lowest_safe: 528,
    lowest_for_manual: 528}]}
  secrets/hpc-1/sources:
    {v: 1, id: msg-50, ts: 1780000000050, source: node_agent/hpc-1, node: hpc-1, endpoints: [{runtime_id: 3f9c1b7e, kind: probe,
    endpoint: ':8080/health?token=example'}]}
  node/hpc-1/instant:
    {v: 1, id: msg-43, ts: 1780000000043, source: node_agent/hpc-1, node: hpc-1, workload_id: navigation, runtime_id: 3f9c1b7e,
    before: {memory_limit: 512}, after: {memory_limit: 1024}, used_memory: 455, growth_mib_s: 900}
  resources/validate:
    {v: 1, id: v-1, ts: 1780000000015, source: action_controller/main, node: hpc-1, workload_id: navigation, action_id: act-e-7f3a,
    attempt: 1, requested_cpu: 2000, base_generation: 1779000001, reserve: true, keeps_room: false}
  resources/validate/reply:
    {v: 1, id: msg-16, ts: 1780000000016, source: resource_manager/main, in_reply_to: v-1, allowed: true, message: '',
    node: hpc-1, workload_id: navigation, available: {cpu: 3200, memory: 8554}, generation: 1779000001}
  resources/desired:
    {v: 1, id: d-1, ts: 1780000000017, source: action_controller/main, action_id: act-e-7f3a, attempt: 1, node: hpc-1,
    workload_id: navigation, operation: RECORD, target: {cpu_limit: 2000}}
  resources/desired/reply:
    {v: 1, id: msg-18, ts: 1780000000018, source: resource_manager/main, in_reply_to: d-1, success: true, generation: 1779000002,
    desired: {cpu_limit: 2000, memory_limit: 1024}, runtime_id: 4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c,
    boot_id: 1779990000, message: ''}
  resources/actual:
    {v: 1, id: a-1, ts: 1780000000019, source: action_controller/main, action_id: act-e-7f3a, attempt: 1, node: hpc-1,
    workload_id: navigation, generation: 1779000002, result: SUCCESS, actual: {cpu_limit: 2000, memory_limit: 1024},
    message: '', boot_id: 1779990000, seq: 4711, fence: {generation: 1779000002, attempt: 1}}
  resources/actual/reply:
    {v: 1, id: msg-20, ts: 1780000000020, source: resource_manager/main, in_reply_to: a-1, verdict: SYNCHRONIZED,
    sync_state: SYNCHRONIZED, generation: 1779000002, desired: {cpu_limit: 2000, memory_limit: 1024}, message: ''}
  resources/reconcile:
    {v: 1, id: msg-21, ts: 1780000000021, source: resource_manager/main, action_id: rec-5d20, node: hpc-1, workload_id: navigation,
    desired: {cpu_limit: 2000, memory_limit: 1024}, generation: 1779000002, attempt: 2, boot_id: 1779990000, runtime_id: 4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c,
    cause: PERIODIC}
  resources/state/hpc-1/navigation:
    {v: 1, id: msg-22, ts: 1780000000022, source: resource_manager/main, node: hpc-1, workload_id: navigation, desired: {
    cpu_limit: 2000, memory_limit: 1024}, actual: {cpu_limit: 2000, memory_limit: 1024}, sync_state: SYNCHRONIZED,
    generation: 1779000002, since: 1780000000057, revision: 9}
  resources/capacity/hpc-1:
    {v: 1, id: msg-23, ts: 1780000000023, source: resource_manager/main, node: hpc-1, total: {cpu: 8000, memory: 16384},
    allocated: {cpu: 5000, memory: 6192}, reserved: {cpu: 800, memory: 1638}, available: {cpu: 2200, memory: 8554},
    unlimited: [telemetry], reservations: [navigation act-e-7f3a]}
  node/hpc-1/update:
    {cpu_limit: 2000, memory_limit: 1024, v: 1, id: u-1, ts: 1780000000024, source: action_controller/main, node: hpc-1,
    workload_id: navigation, action_id: act-e-7f3a, attempt: 1, runtime_id: 4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c,
    generation: 1779000002, boot_id: 1779990000, deadline_ms: 10000}
  node/hpc-1/update/reply:
    {v: 1, id: msg-25, ts: 1780000000025, source: node_agent/hpc-1, in_reply_to: u-1, node: hpc-1, action_id: act-e-7f3a,
    attempt: 1, success: true, partial: false, message: '', workload_id: navigation, runtime_id: 4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c,
    generation: 1779000002, actual: {cpu_limit: 2000, memory_limit: 1024}, boot_id: 1779990000, seq: 4711, fence: {
    generation: 1779000002, attempt: 1}, status: {actual_cpu_limit: 2000, actual_memory_limit: 1024, update_state: SUCCESS}}
  node/hpc-1/status/get:
    {v: 1, id: q-1, ts: 1780000000026, source: policy_manager/main, node: hpc-1, workload_id: navigation}
  node/hpc-1/status/reply:
    {v: 1, id: msg-27, ts: 1780000000027, source: node_agent/hpc-1, in_reply_to: q-1, node: hpc-1, success: true,
    message: '', boot_id: 1779990000, seq: 4790, containers: [{workload_id: navigation, runtime_id: 4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c,
    image_id: 9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e, started_at: 1779999400000, running: true,
    actual: {cpu_limit: 2000, memory_limit: 1024}, usage: {cpu: 990, memory: 610}, fence: {generation: 1779000002,
    attempt: 1}, busy: false, labels: {io.pullpiri.annotations.model: navigation}}], status: {cpu_limit: 2000,
    memory_limit: 1024, runtime_id: 4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c}}
  node/hpc-1/actual:
    {v: 1, id: msg-28, ts: 1780000000028, source: node_agent/hpc-1, node: hpc-1, boot_id: 1779990000, seq: 4750, trigger: PERIODIC,
    truncated: false, containers: [{workload_id: navigation, runtime_id: 4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c4f1c,
    image_id: 9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e9a2e, started_at: 1779999400000, running: true,
    actual: {cpu_limit: 2000, memory_limit: 1024}, usage: {cpu: 990, memory: 610}, fence: {generation: 1779000002,
    attempt: 1}, busy: false, labels: {io.pullpiri.annotations.model: navigation}}]}
  node/hpc-1/info:
    {v: 1, id: msg-29, ts: 1780000000029, source: node_agent/hpc-1, node: hpc-1, boot_id: 1779990000, total: {cpu: 8000,
    memory: 16384}, podman_version: 4.3.1, cgroup_version: 2, rootless: false, simulated: false, capabilities: {
    cpu_limit: {supported: true}, cpuset_cpus: {supported: false, reason: the cpuset controller is not delegated}}}
  node/hpc-1/events:
    {v: 1, id: msg-60, ts: 1780000000060, source: node_agent/hpc-1, node: hpc-1, kills: [{at: 1779990000120, number: 1,
    limit: 512, id: 1779990000-1, span_ms: 15000, in_outage: true, workload_id: navigation}], ends: [{
    id: 3f9c1b7e52aa-1779995000000, workload_id: navigation, image_id: 9d2e41c0, at: 1779995000000, exit_code: 1,
    memory_limit: 512, heap: {runtime: jvm, option: -Xmx256m, size: 256}}], outages: [{id: 1779989985120-1779990000120,
    since: 1779989985120, until: 1779990000120, cause: KILLED}]}
  node/hpc-1/sources:
    {v: 1, id: msg-35, ts: 1780000000035, source: metrics_adapter/hpc-1, node: hpc-1, sources: [{workload_id: navigation,
    kind: probe, address: 'http://10.88.0.5:8080/health', metric: latency_ms, value: 180.0, at: 1780000000030}], unlisted: 0}
  component/node_agent/hpc-1:
    {v: 1, id: msg-30, ts: 1780000000030, source: node_agent/hpc-1, component: node_agent, instance: hpc-1, state: ready,
    boot_id: 1779990000, version: 0.13.0, misread: 'metrics/hpc-1/app/nav measures nothing: it has latency (latency_ms?);
    known are latency_ms, fps', machine: 6b0f2c9d417e}
  control/scaling:
    {v: 1, id: msg-13, ts: 1780000000013, source: cli, paused: true, node: hpc-1}
  control/mode:
    {v: 1, id: msg-14, ts: 1780000000014, source: cli, mode: parking}
  control/state:
    {v: 1, id: msg-40, ts: 1780000000040, source: policy_manager/main, revision: 1780000000015, mode: parking,
    pauses: [{paused: true, node: hpc-1}]}
  scaling/notice/resource_manager:
    {v: 1, id: msg-41, ts: 1780000000041, source: resource_manager/main, component: resource_manager, at: 1780000000041,
    node: hpc-1, message: 'the agent of hpc-1 is lost; what is in force there is not known'}
  deadletter/monitoring_server:
    {v: 1, id: msg-31, ts: 1780000000031, source: monitoring_server/main, component: monitoring_server, topic: metrics/hpc-1/app/navigation,
    reason: invalid, message: 'latency_ms: Input should be a valid number, unable to parse string as a number, not
    ''slow''', head: 7b226c6174656e63795f6d73223a2022736c6f77227d}
