# Each alert fires when it should, says what is wrong in numbers, and keeps quiet when it should.
# `promtool test rules` reads it; see test_rules.py.
rule_files:
  - ../../../compose/prometheus/rules.yml
evaluation_interval: 15s

tests:
  - name: drift that lasts
    interval: 30s
    input_series:
      - series: 'piriscale_sync_state{node="hpc-1",workload="nav",state="DRIFT_DETECTED"}'
        values: 0 1x20
      - series: 'piriscale_sync_state{node="hpc-1",workload="nav",state="SYNCHRONIZED"}'
        values: 1 0x20
      - series: 'piriscale_desired_cpu_cores{node="hpc-1",workload="nav"}'
        values: 2x20
      - series: 'piriscale_actual_cpu_cores{node="hpc-1",workload="nav"}'
        values: 0.5x20
      - series: 'piriscale_desired_memory_bytes{node="hpc-1",workload="nav"}'
        values: 536870912x20
    alert_rule_test:
      - alertname: PiriscaleDriftLasting
        eval_time: 2m
      - alertname: PiriscaleDriftLasting
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, node: hpc-1, workload: nav, state: DRIFT_DETECTED}
            exp_annotations:
              summary: nav on hpc-1 runs with other limits than desired
              description: >-
                For more than 2 minutes the limits of nav on hpc-1 have differed from those desired. CPU: desired 2 cores,
                in force 0.5 cores. Memory: desired 512MiB, in force no limit.
              runbook: components/docs/observing.md#alerts
      - alertname: PiriscaleWorkloadFailed
        eval_time: 3m

  - name: drift of a workload that has no desired memory limit
    interval: 30s
    input_series:
      - series: 'piriscale_sync_state{node="hpc-1",workload="nav",state="DRIFT_DETECTED"}'
        values: 1x20
    alert_rule_test:
      - alertname: PiriscaleDriftLasting
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, node: hpc-1, workload: nav, state: DRIFT_DETECTED}
            exp_annotations:
              summary: nav on hpc-1 runs with other limits than desired
              description: >-
                For more than 2 minutes the limits of nav on hpc-1 have differed from those desired. CPU: desired not set,
                in force no limit. Memory: desired not set, in force no limit.
              runbook: components/docs/observing.md#alerts

  - name: drift that is corrected again and again does not last
    interval: 30s
    input_series:
      - series: 'piriscale_sync_state{node="hpc-1",workload="nav",state="DRIFT_DETECTED"}'
        values: 0 1 1 0 1 1 0 1 1 0 1 1 0
    alert_rule_test:
      - alertname: PiriscaleDriftLasting
        eval_time: 5m

  - name: a workload that stays FAILED
    interval: 30s
    input_series:
      - series: 'piriscale_sync_state{node="hpc-1",workload="nav",state="FAILED"}'
        values: 1x20
      - series: 'piriscale_sync_state{node="hpc-1",workload="radio",state="FAILED"}'
        values: 1 0x20
      - series: 'piriscale_sync_state{node="hpc-1",workload="radio",state="SYNCHRONIZED"}'
        values: 0 1x20
      - series: 'piriscale_sync_state{node="hpc-1",workload="nav",state="SYNCHRONIZED"}'
        values: 0x20
    alert_rule_test:
      - alertname: PiriscaleWorkloadFailed
        eval_time: 1m
      - alertname: PiriscaleWorkloadFailed
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, node: hpc-1, workload: nav, state: FAILED}
            exp_annotations:
              summary: nav on hpc-1 is FAILED
              description: >-
                For more than 2 minutes it has not been possible to bring the desired limits of nav on hpc-1 into force,
                or to learn what is in force there. This affects 1 of 2 workloads of this node.
              runbook: components/docs/observing.md#alerts

  - name: degraded at the maximum
    interval: 30s
    input_series:
      - series: 'piriscale_workload_at_maximum{node="hpc-1",workload="nav",instance="a"}'
        values: 1x20
      - series: 'piriscale_workload_degraded{node="hpc-1",workload="nav",instance="b"}'
        values: 1x20
      - series: 'piriscale_workload_at_maximum{node="hpc-1",workload="radio",instance="a"}'
        values: 1x20
      - series: 'piriscale_workload_degraded{node="hpc-1",workload="radio",instance="b"}'
        values: 0x20
      - series: 'piriscale_workload_degraded{node="hpc-1",workload="maps",instance="b"}'
        values: 1x20
      - series: 'piriscale_usage_cpu_cores{node="hpc-1",workload="nav"}'
        values: 1.996x20
      - series: 'piriscale_actual_cpu_cores{node="hpc-1",workload="nav"}'
        values: 2x20
      - series: 'piriscale_usage_memory_bytes{node="hpc-1",workload="nav"}'
        values: 268435456x20
    alert_rule_test:
      - alertname: PiriscaleWorkloadAtMaximum
        eval_time: 1m
      - alertname: PiriscaleWorkloadAtMaximum
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, node: hpc-1, workload: nav, instance: a}
            exp_annotations:
              summary: nav on hpc-1 is degraded and may not have more
              description: >-
                For more than 2 minutes nav on hpc-1 has been degraded at the maximum of its policy: it uses 2.00 of 2
                cores and 256MiB of unlimited of memory.
              runbook: components/docs/observing.md#alerts

  - name: degraded at another bound, which has its own remedy
    interval: 30s
    input_series:
      - series: 'piriscale_workload_at_bound{node="hpc-1",workload="nav",bound="weight"}'
        values: 1x20
      - series: 'piriscale_workload_at_bound{node="hpc-1",workload="maps",bound="threads"}'
        values: 1x20
      - series: 'piriscale_workload_at_bound{node="hpc-1",workload="radio",bound="hardware"}'
        values: 1x20
      - series: 'piriscale_workload_degraded{node="hpc-1",workload="nav"}'
        values: 1x20
      - series: 'piriscale_workload_degraded{node="hpc-1",workload="maps"}'
        values: 1x20
      - series: 'piriscale_workload_degraded{node="hpc-1",workload="radio"}'
        values: 0x20
      - series: 'piriscale_usage_cpu_cores{node="hpc-1",workload="maps"}'
        values: 0.996x20
    alert_rule_test:
      - alertname: PiriscaleWorkloadAtMaximum
        eval_time: 3m
      - alertname: PiriscaleWorkloadAtBound
        eval_time: 1m
      - alertname: PiriscaleWorkloadAtBound
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, node: hpc-1, workload: nav, bound: weight}
            exp_annotations:
              summary: nav on hpc-1 is degraded at a bound other than its `max`
              description: >-
                For more than 2 minutes nav on hpc-1 has been degraded. Its CPU usage is unknown. It waits for a
                processor with the highest CPU weight of its priority. Limit the load beside it, or raise its priority.
              runbook: components/docs/observing.md#alerts
          - exp_labels: {severity: warning, node: hpc-1, workload: maps, bound: threads}
            exp_annotations:
              summary: maps on hpc-1 is degraded at a bound other than its `max`
              description: >-
                For more than 2 minutes maps on hpc-1 has been degraded. Its CPU usage is 1.00 cores. All of its
                threads are busy. Give it more workers or less work.
              runbook: components/docs/observing.md#alerts

  - name: an agent that stays away, one that is back soon, and one that is there
    interval: 30s
    input_series:
      - series: 'piriscale_node_up{node="hpc-1"}'
        values: 1 0x20
      - series: 'piriscale_node_up{node="hpc-2"}'
        values: 1 0 1x20
      - series: 'piriscale_node_up{node="hpc-3"}'
        values: 1x20
    alert_rule_test:
      - alertname: PiriscaleNodeLost
        eval_time: 1m
      - alertname: PiriscaleNodeLost
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, node: hpc-1}
            exp_annotations:
              summary: "Node hpc-1 cannot be scaled: its agent is away"
              description: >-
                For more than 1 minute the agent of hpc-1 has not been connected to the broker. Its workloads run on with
                the limits they had; nothing is known of them, and nothing can be changed.
              runbook: components/docs/observing.md#alerts

  - name: of four containers two are removed, then a node is lost; its twin in another vehicle is there
    interval: 1m
    input_series:
      - {series: 'piriscale_node_up{vehicle="a",node="hpc-1"}', values: 1 1 1 0x5}
      - {series: 'piriscale_node_cpu_usage_cores{vehicle="a",node="hpc-1"}', values: 1 1 1 stale}
      - {series: 'piriscale_usage_cpu_cores{vehicle="a",node="hpc-1",workload="nav"}', values: 1 1 1 stale}
      - {series: 'piriscale_usage_cpu_cores{vehicle="a",node="hpc-1",workload="map"}', values: 0 0 0 stale}
      - {series: 'piriscale_usage_cpu_cores{vehicle="a",node="hpc-1",workload="old"}', values: 1 stale}
      - {series: 'piriscale_usage_cpu_cores{vehicle="a",node="hpc-1",workload="older"}', values: 1 stale}
      - {series: 'piriscale_sync_state{vehicle="a",node="hpc-1",workload="nav",state="FAILED"}', values: 0 0 0 1x5}
      - {series: 'piriscale_sync_state{vehicle="a",node="hpc-1",workload="old",state="FAILED"}', values: 0 0 0 1x5}
      - {series: 'piriscale_sync_state{vehicle="a",node="hpc-1",workload="older",state="FAILED"}', values: 0 0 0 1x5}
      - {series: 'piriscale_attention{vehicle="a",node="hpc-1",kind="agent"}', values: _ _ _ 1x5}
      - {series: 'piriscale_attention{vehicle="a",node="hpc-1",kind="adapter"}', values: _ _ _ 1x5}
      - {series: 'piriscale_attention{vehicle="a",node="hpc-1",workload="nav",kind="samples"}', values: _ _ _ 1x5}
      - {series: 'piriscale_node_up{vehicle="b",node="hpc-1"}', values: 1x8}
      - {series: 'piriscale_usage_cpu_cores{vehicle="b",node="hpc-1",workload="cam"}', values: 1x8}
      - {series: 'piriscale_sync_state{vehicle="b",node="hpc-1",workload="cam",state="FAILED"}', values: 1x8}
      - {series: 'piriscale_attention{vehicle="b",node="hpc-1",kind="overcommitted"}', values: 1x8}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{vehicle="a"})
        eval_time: 7m
        exp_samples: [{labels: '{alertname="PiriscaleNodeLost"}', value: 1}]
    alert_rule_test:
      - alertname: PiriscaleNodeLost
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: critical, vehicle: a, node: hpc-1}
            exp_annotations:
              summary: "Node hpc-1 cannot be scaled: its agent is away"
              description: >-
                For more than 1 minute the agent of hpc-1 has not been connected to the broker. 2 workloads run on with
                the limits they had; nothing is known of them, and nothing can be changed.
              runbook: components/docs/observing.md#alerts
      - alertname: PiriscaleWorkloadFailed
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: critical, vehicle: b, node: hpc-1, workload: cam, state: FAILED}
            exp_annotations:
              summary: cam on hpc-1 is FAILED
              description: >-
                For more than 2 minutes it has not been possible to bring the desired limits of cam on hpc-1 into force,
                or to learn what is in force there. This affects 1 of 1 workloads of this node.
              runbook: components/docs/observing.md#alerts
      - alertname: PiriscaleNeedsAttention
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, vehicle: b, node: hpc-1}
            exp_annotations:
              summary: hpc-1 needs attention
              description: "For more than 2 minutes `piriscale status` has reported: overcommitted."
              runbook: components/docs/observing.md#alerts

  - name: the last container is removed, then the node is lost
    interval: 1m
    input_series:
      - {series: 'piriscale_node_up{node="hpc-1"}', values: 1 1 1 0x5}
      - {series: 'piriscale_node_cpu_usage_cores{node="hpc-1"}', values: 1 1 1 stale}
      - {series: 'piriscale_usage_cpu_cores{node="hpc-1",workload="old"}', values: 1 stale}
    alert_rule_test:
      - alertname: PiriscaleNodeLost
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: critical, node: hpc-1}
            exp_annotations:
              summary: "Node hpc-1 cannot be scaled: its agent is away"
              description: >-
                For more than 1 minute the agent of hpc-1 has not been connected to the broker. 0 workloads run on with
                the limits they had; nothing is known of them, and nothing can be changed.
              runbook: components/docs/observing.md#alerts

  - name: a demand that is not met, one that is, and that of a background job
    interval: 1m
    input_series:
      - series: 'piriscale_baseline_cpu_cores{node="hpc-1",workload="nav"}'
        values: 0.5x5
      - series: 'piriscale_extra_cpu_cores{node="hpc-1",workload="nav"}'
        values: 0.5x5
      - series: 'piriscale_demand_cpu_cores{node="hpc-1",workload="nav"}'
        values: 2x5
      - series: 'piriscale_workload_degraded{node="hpc-1",workload="nav"}'
        values: 1x5
      - series: 'piriscale_app_latency_seconds{node="hpc-1",workload="nav"}'
        values: 0.45x5
      - series: 'piriscale_baseline_cpu_cores{node="hpc-1",workload="cam"}'
        values: 0.5x5
      - series: 'piriscale_extra_cpu_cores{node="hpc-1",workload="cam"}'
        values: 1.5x5
      - series: 'piriscale_demand_cpu_cores{node="hpc-1",workload="cam"}'
        values: 2x5
      - series: 'piriscale_workload_degraded{node="hpc-1",workload="cam"}'
        values: 1x5
      - series: 'piriscale_app_latency_seconds{node="hpc-1",workload="cam"}'
        values: 0.45x5
      - series: 'piriscale_baseline_cpu_cores{node="hpc-1",workload="xz"}'
        values: 0.5x5
      - series: 'piriscale_extra_cpu_cores{node="hpc-1",workload="xz"}'
        values: 0.5x5
      - series: 'piriscale_demand_cpu_cores{node="hpc-1",workload="xz"}'
        values: 2x5
      - series: 'piriscale_workload_degraded{node="hpc-1",workload="xz"}'
        values: 1x5
    alert_rule_test:
      - alertname: PiriscaleDemandUnmet
        eval_time: 1m
      - alertname: PiriscaleDemandUnmet
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, node: hpc-1, workload: nav}
            exp_annotations:
              summary: nav on hpc-1 is degraded and gets less CPU than it needs
              description: For more than 2 minutes nav on hpc-1 has been degraded, and has not got its demand of 2 cores.
              runbook: components/docs/observing.md#alerts

  - name: lateness that lasts with short recoveries, a late peak, and a late container that is gone
    interval: 30s
    input_series:
      - series: 'piriscale_workload_late{node="hpc-1",workload="nav"}'
        values: 1 1 1 1 0 1 1 1 1 0 1
      - series: 'piriscale_workload_late{node="hpc-1",workload="cam"}'
        values: 0 0 0 1 1 0 0 0 0 0 0
      - series: 'piriscale_workload_late{node="hpc-1",workload="gone"}'
        values: 1 1 1 1 1 1 1 stale
    alert_rule_test:
      - alertname: PiriscaleLatenessLasting
        eval_time: 1m
      - alertname: PiriscaleLatenessLasting
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, node: hpc-1, workload: nav}
            exp_annotations:
              summary: nav on hpc-1 stays late
              description: nav on hpc-1 was late for 80% of the last 2 minutes.
              runbook: components/docs/observing.md#alerts

  - name: a likely leak
    interval: 1m
    input_series:
      - series: 'piriscale_workload_needs_attention{node="hpc-1",workload="nav"}'
        values: 0x2 1x5
      - series: 'piriscale_extra_memory_bytes{node="hpc-1",workload="nav"}'
        values: 201326592x8
    alert_rule_test:
      - alertname: PiriscaleWorkloadNeedsAttention
        eval_time: 2m
      - alertname: PiriscaleWorkloadNeedsAttention
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, node: hpc-1, workload: nav}
            exp_annotations:
              summary: nav on hpc-1 needs attention
              description: It probably leaks memory, or a limit is refused again and again. It has 192MiB extra memory.
              runbook: components/docs/observing.md#alerts

  - name: a dead service, a restart loop whose kinds alternate, and needs of a node and of the system
    interval: 1m
    input_series:
      - series: 'piriscale_attention{node="hpc-1",workload="nav",kind="source"}'
        values: 1x5
      - series: 'piriscale_attention{node="hpc-1",workload="nav",kind="kills"}'
        values: 1x5
      - series: 'piriscale_attention{node="hpc-1",workload="cam",kind="kills"}'
        values: 1x5
      - series: 'piriscale_leak_remaining_seconds{node="hpc-1",workload="nav"}'
        values: 60x5
      - series: 'piriscale_leak_remaining_seconds{node="hpc-1",workload="cam"}'
        values: 60x5
      - series: 'piriscale_attention{node="hpc-1",workload="loop",kind="crash"}'
        values: 1 stale 1 stale 1
      - series: 'piriscale_attention{node="hpc-1",workload="loop",kind="stopped"}'
        values: stale 1 stale 1 stale
      - series: 'piriscale_attention{node="hpc-1",kind="overcommitted"}'
        values: 1x5
      - series: 'piriscale_attention{kind="configurations"}'
        values: 1x5
    alert_rule_test:
      - alertname: PiriscaleNeedsAttention
        eval_time: 1m
      - alertname: PiriscaleNeedsAttention
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, node: hpc-1, workload: nav}
            exp_annotations:
              summary: nav on hpc-1 needs attention
              description: "For more than 2 minutes `piriscale status` has reported: kills source."
              runbook: components/docs/observing.md#alerts
          - exp_labels: {severity: warning, node: hpc-1, workload: loop}
            exp_annotations:
              summary: loop on hpc-1 needs attention
              description: "For more than 2 minutes `piriscale status` has reported: stopped."
              runbook: components/docs/observing.md#alerts
          - exp_labels: {severity: warning, node: hpc-1}
            exp_annotations:
              summary: hpc-1 needs attention
              description: "For more than 2 minutes `piriscale status` has reported: overcommitted."
              runbook: components/docs/observing.md#alerts
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: piriscale needs attention
              description: "For more than 2 minutes `piriscale status` has reported: configurations."
              runbook: components/docs/observing.md#alerts

  - name: a leak nears its maximum
    interval: 1m
    input_series:
      - series: 'piriscale_leak_remaining_seconds{node="hpc-1",workload="nav"}'
        values: 36000x2 18000x3
      - series: 'piriscale_workload_needs_attention{node="hpc-1",workload="nav"}'
        values: 1x6
    alert_rule_test:
      - alertname: PiriscaleWorkloadNeedsAttention
        eval_time: 5m
      - alertname: PiriscaleLeakNearsMaximum
        eval_time: 2m
      - alertname: PiriscaleLeakNearsMaximum
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, node: hpc-1, workload: nav}
            exp_annotations:
              summary: nav on hpc-1 probably leaks, and will be killed
              description: At its present rate, it reaches its memory maximum in about 5h 0m 0s.
              runbook: components/docs/observing.md#alerts

  - name: OOM kills
    interval: 1m
    input_series:
      - series: 'piriscale_oom_kills_total{node="hpc-1",workload="nav"}'
        values: 0x10 9x20
    alert_rule_test:
      - alertname: PiriscaleOomKills
        eval_time: 25m
      - alertname: PiriscaleOomKills
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, node: hpc-1, workload: nav}
            exp_annotations:
              summary: nav on hpc-1 runs out of memory
              description: In the last 10 minutes the kernel killed about 9 processes of nav on hpc-1 for lack of memory.
              runbook: components/docs/observing.md#alerts

  - name: CPU and memory that are short, a node with free capacity, and one that is full of extra
    interval: 1m
    input_series:
      - series: 'piriscale_node_capacity_cores{node="hpc-3",kind="total"}'
        values: 8x20
      - series: 'piriscale_node_capacity_cores{node="hpc-3",kind="available"}'
        values: 0x20
      - series: 'piriscale_extra_cpu_cores{node="hpc-3",workload="xz"}'
        values: 3x20
      - series: 'piriscale_node_capacity_cores{node="hpc-1",kind="total"}'
        values: 8x20
      - series: 'piriscale_node_capacity_cores{node="hpc-1",kind="allocated"}'
        values: 7x20
      - series: 'piriscale_node_capacity_cores{node="hpc-1",kind="reserved"}'
        values: 0.8x20
      - series: 'piriscale_node_capacity_cores{node="hpc-1",kind="available"}'
        values: 0.2x20
      - series: 'piriscale_node_capacity_cores{node="hpc-2",kind="total"}'
        values: 8x20
      - series: 'piriscale_node_capacity_cores{node="hpc-2",kind="available"}'
        values: 0.5x20
      - series: 'piriscale_node_capacity_bytes{node="hpc-2",kind="total"}'
        values: 17179869184x20
      - series: 'piriscale_node_capacity_bytes{node="hpc-2",kind="allocated"}'
        values: 15461882265x20
      - series: 'piriscale_node_capacity_bytes{node="hpc-2",kind="reserved"}'
        values: 1717986919x20
      - series: 'piriscale_node_capacity_bytes{node="hpc-2",kind="available"}'
        values: 0x20
    alert_rule_test:
      - alertname: PiriscaleCapacityShort
        eval_time: 9m
      - alertname: PiriscaleCapacityShort
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, node: hpc-1, resource: cpu}
            exp_annotations:
              summary: Node hpc-1 has hardly any CPU left to give
              description: >-
                For more than 10 minutes less than 5 % of the CPU of hpc-1 has been available: 2.5% of 8 cores, of which
                7 are allocated and 0.8 reserved for the system. The next scaling may be refused.
              runbook: components/docs/observing.md#alerts
          - exp_labels: {severity: warning, node: hpc-2, resource: memory}
            exp_annotations:
              summary: Node hpc-2 has hardly any memory left to give
              description: >-
                For more than 10 minutes less than 5 % of the memory of hpc-2 has been available: 0% of 16GiB, of which
                14.4GiB are allocated and 1.6GiB reserved for the system. The next scaling may be refused.
              runbook: components/docs/observing.md#alerts

  - name: a node that is full only of preallocation, and one that is short even without it
    interval: 1m
    input_series:
      - series: 'piriscale_node_capacity_cores{node="hpc-1",kind="total"}'
        values: 8x20
      - series: 'piriscale_node_capacity_cores{node="hpc-1",kind="available"}'
        values: 0.2x20
      - series: 'piriscale_node_capacity_cores{node="hpc-1",kind="allocated"}'
        values: 7x20
      - series: 'piriscale_node_capacity_cores{node="hpc-1",kind="reserved"}'
        values: 0.8x20
      - series: 'piriscale_preallocated_cpu_cores{node="hpc-1",workload="web"}'
        values: 0.2x20
      - series: 'piriscale_preallocated_cpu_cores{node="hpc-1",workload="db"}'
        values: 0.1x20
      - series: 'piriscale_node_capacity_bytes{node="hpc-1",kind="total"}'
        values: 17179869184x20
      - series: 'piriscale_node_capacity_bytes{node="hpc-1",kind="available"}'
        values: 268435456x20
      - series: 'piriscale_node_capacity_bytes{node="hpc-1",kind="allocated"}'
        values: 15837691904x20
      - series: 'piriscale_node_capacity_bytes{node="hpc-1",kind="reserved"}'
        values: 1073741824x20
      - series: 'piriscale_preallocated_memory_bytes{node="hpc-1",workload="web"}'
        values: 536870912x20
      - series: 'piriscale_preallocated_memory_bytes{node="hpc-1",workload="db"}'
        values: 268435456x20
      - series: 'piriscale_node_capacity_cores{node="hpc-2",kind="total"}'
        values: 8x20
      - series: 'piriscale_node_capacity_cores{node="hpc-2",kind="available"}'
        values: 0.2x20
      - series: 'piriscale_node_capacity_cores{node="hpc-2",kind="allocated"}'
        values: 7x20
      - series: 'piriscale_node_capacity_cores{node="hpc-2",kind="reserved"}'
        values: 0.8x20
      - series: 'piriscale_preallocated_cpu_cores{node="hpc-2",workload="web"}'
        values: 0.1x20
      - series: 'piriscale_preallocated_cpu_cores{node="hpc-2",workload="db"}'
        values: 0x20
      - series: 'piriscale_node_capacity_bytes{node="hpc-2",kind="total"}'
        values: 17179869184x20
      - series: 'piriscale_node_capacity_bytes{node="hpc-2",kind="available"}'
        values: 268435456x20
      - series: 'piriscale_node_capacity_bytes{node="hpc-2",kind="allocated"}'
        values: 15837691904x20
      - series: 'piriscale_node_capacity_bytes{node="hpc-2",kind="reserved"}'
        values: 1073741824x20
      - series: 'piriscale_preallocated_memory_bytes{node="hpc-2",workload="web"}'
        values: 134217728x20
      - series: 'piriscale_preallocated_memory_bytes{node="hpc-2",workload="db"}'
        values: 0x20
    alert_rule_test:
      - alertname: PiriscaleCapacityShort
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, node: hpc-2, resource: cpu}
            exp_annotations:
              summary: Node hpc-2 has hardly any CPU left to give
              description: >-
                For more than 10 minutes less than 5 % of the CPU of hpc-2 has been available: 2.5% of 8 cores, of which
                7 are allocated and 0.8 reserved for the system. The next scaling may be refused.
              runbook: components/docs/observing.md#alerts
          - exp_labels: {severity: warning, node: hpc-2, resource: memory}
            exp_annotations:
              summary: Node hpc-2 has hardly any memory left to give
              description: >-
                For more than 10 minutes less than 5 % of the memory of hpc-2 has been available: 1.562% of 16GiB, of which
                14.75GiB are allocated and 1GiB reserved for the system. The next scaling may be refused.
              runbook: components/docs/observing.md#alerts

  - name: refusals for shortage, and for other reasons
    interval: 1m
    input_series:
      - series: 'piriscale_scaling_actions_total{outcome="REJECTED",reason="INSUFFICIENT_CPU",instance="a"}'
        values: 0x10 3x20
      - series: 'piriscale_scaling_actions_total{outcome="REJECTED",reason="COOLDOWN",instance="b"}'
        values: 0 1 2 3 4 5 6 7 8 9 10 11 12
    alert_rule_test:
      - alertname: PiriscaleScalingRefusedForRoom
        eval_time: 10m
      - alertname: PiriscaleScalingRefusedForRoom
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: Scaling is refused because nodes are full
              description: >-
                In the last 10 minutes about 3 actions were refused with INSUFFICIENT_CPU or INSUFFICIENT_MEMORY.
              runbook: components/docs/observing.md#alerts
      - alertname: PiriscaleScalingRefusedForRoom
        eval_time: 25m

  - name: a component without connection, and one that only connected again
    interval: 30s
    input_series:
      - series: 'piriscale_component_up{component="policy_manager",instance="a"}'
        values: 1 0x20
      - series: 'piriscale_component_up{component="debug_tap",instance="a"}'
        values: 1 0 1x20
      - series: 'piriscale_broker_reconnects_total{component="policy_manager",instance="a"}'
        values: 4x20
    alert_rule_test:
      - alertname: PiriscaleComponentDown
        eval_time: 1m
      - alertname: PiriscaleComponentDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, component: policy_manager, instance: a}
            exp_annotations:
              summary: policy_manager at a is not connected to the broker
              description: >-
                For more than 1 minute policy_manager at a has run without a connection to the broker. It connected again
                4 times since it was started.
              runbook: components/docs/observing.md#alerts

  - name: a component that is connected and yet cannot do its work, and one that is not even connected
    interval: 30s
    input_series:
      - series: 'piriscale_component_up{component="resource_manager",instance="a"}'
        values: 1x20
      - series: 'piriscale_component_healthy{component="resource_manager",instance="a"}'
        values: 1 0x20
      - series: 'piriscale_component_up{component="policy_manager",instance="a"}'
        values: 0x20
      - series: 'piriscale_component_healthy{component="policy_manager",instance="a"}'
        values: 0x20
    alert_rule_test:
      - alertname: PiriscaleComponentUnhealthy
        eval_time: 1m
      - alertname: PiriscaleComponentUnhealthy
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, component: resource_manager, instance: a}
            exp_annotations:
              summary: resource_manager at a cannot do its work
              description: >-
                For more than 1 minute resource_manager at a has been connected to the broker and yet not healthy, one of
                2 there. Its /healthz says what is wrong: a disk that is full, for example, or a Podman that does not answer.
              runbook: components/docs/observing.md#alerts

  - name: a process that does not answer, and one of another job
    interval: 30s
    input_series:
      - series: 'up{job="piriscale",instance="a"}'
        values: 1 0x20
      - series: 'up{job="piriscale",instance="b"}'
        values: 1x20
      - series: 'up{job="other",instance="c"}'
        values: 0x20
    alert_rule_test:
      - alertname: PiriscaleProcessDown
        eval_time: 1m
      - alertname: PiriscaleProcessDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: piriscale, instance: a}
            exp_annotations:
              summary: piriscale at a does not answer
              description: >-
                For more than 1 minute a has not answered when its metrics were asked for; of 2 processes 1 answer.
              runbook: components/docs/observing.md#alerts

  - name: a broker that drops, and one that once did
    interval: 1m
    input_series:
      - series: 'piriscale_broker_dropped_messages_total{instance="a"}'
        values: 7x10 107x20
      - series: 'piriscale_broker_dropped_messages_total{instance="b"}'
        values: 7x30
    alert_rule_test:
      - alertname: PiriscaleBrokerDropsMessages
        eval_time: 10m
      - alertname: PiriscaleBrokerDropsMessages
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: The broker dropped messages that it had accepted
              description: >-
                In the last 10 minutes the broker dropped about 100 messages, although it had acknowledged them: the queue
                of some client that is away or slow is full.
              runbook: components/docs/observing.md#alerts
      - alertname: PiriscaleBrokerDropsMessages
        eval_time: 25m

  - name: a flood, and a little left out
    interval: 1m
    input_series:
      - series: 'piriscale_messages_thinned_total{job="piriscale",instance="a",component="monitoring_server",topic="metrics/n/app/x"}'
        values: 0+1000x20
      - series: 'piriscale_messages_thinned_total{job="piriscale",instance="a",component="monitoring_server",topic=""}'
        values: 0x20
      - series: 'piriscale_messages_thinned_total{job="piriscale",instance="a",component="dashboard",topic=""}'
        values: 0+10x20
    alert_rule_test:
      - alertname: PiriscaleFlooded
        eval_time: 0m
      - alertname: PiriscaleFlooded
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: piriscale, instance: a, component: monitoring_server}
            exp_annotations:
              summary: More comes to monitoring_server at a than it can handle
              description: >-
                In the last 5 minutes monitoring_server at a left out about 5000 messages, so that the others get their turn;
                most on metrics/n/app/x.
              runbook: components/docs/observing.md#alerts

  - name: more workloads than can be watched
    interval: 1m
    input_series:
      - series: 'piriscale_samples_refused_total{job="piriscale",instance="a"}'
        values: 0x4 500x20
    alert_rule_test:
      - alertname: PiriscaleNoRoomToWatch
        eval_time: 4m
      - alertname: PiriscaleNoRoomToWatch
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: piriscale, instance: a}
            exp_annotations:
              summary: MonitoringServer at a cannot watch more workloads
              description: >-
                In the last 10 minutes it left out 500 samples of workloads or nodes beyond what it can watch. Its `problem`
                names the nodes.
              runbook: components/docs/observing.md#alerts
      - alertname: PiriscaleNoRoomToWatch
        eval_time: 20m

  - name: a state of a workload that somebody else wrote
    interval: 1m
    input_series:
      - series: 'piriscale_states_overwritten_total{job="piriscale",instance="a",node="n"}'
        values: 0x4 1x20
    alert_rule_test:
      - alertname: PiriscaleStatesOverwritten
        eval_time: 4m
      - alertname: PiriscaleStatesOverwritten
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: piriscale, instance: a, node: n}
            exp_annotations:
              summary: Somebody else writes states of workloads on n
              description: >-
                In the last 10 minutes ResourceManager published 1 retained states of n again, since somebody else had overwritten
                them.
              runbook: components/docs/observing.md#alerts
      - alertname: PiriscaleStatesOverwritten
        eval_time: 20m

  - name: a broker that fills, and one that does not
    interval: 1m
    input_series:
      - series: 'piriscale_broker_memory_bytes{instance="a"}'
        values: 250000000x20
      - series: 'piriscale_broker_memory_bytes{instance="b"}'
        values: 50000000x20
      - series: 'piriscale_broker_stored_bytes{instance="b"}'
        values: 1000x20
    alert_rule_test:
      - alertname: PiriscaleBrokerFills
        eval_time: 1m
      - alertname: PiriscaleBrokerFills
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: The broker's memory fills
              description: >-
                For more than 2 minutes the broker has used, or will within an hour, more than 200 MB of the 268 MB that it may
                have: 250MB. When it is full it disconnects whoever sends.
              runbook: components/docs/observing.md#alerts

  - name: messages lost by our own queues and by refusals, and none lost
    interval: 1m
    input_series:
      - series: 'piriscale_messages_dropped_total{job="piriscale",instance="a",component="debug_tap",direction="out"}'
        values: 0x10 9x20
      - series: 'piriscale_messages_dropped_total{job="piriscale",instance="a",component="debug_tap",direction="in"}'
        values: 0x30
      - series: 'piriscale_publishes_refused_total{job="piriscale",instance="a",component="debug_tap"}'
        values: 0x30
      - series: 'piriscale_messages_dropped_total{job="piriscale",instance="a",component="policy_manager",direction="out"}'
        values: 0x30
      - series: 'piriscale_publishes_refused_total{job="piriscale",instance="a",component="policy_manager"}'
        values: 0x30
      - series: 'piriscale_messages_dropped_total{job="piriscale",instance="b",component="node_agent",direction="out"}'
        values: 0x30
      - series: 'piriscale_publishes_refused_total{job="piriscale",instance="b",component="node_agent"}'
        values: 0x10 9x20
    alert_rule_test:
      - alertname: PiriscaleMessagesLost
        eval_time: 10m
      - alertname: PiriscaleMessagesLost
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: piriscale, instance: a, component: debug_tap}
            exp_annotations:
              summary: debug_tap at a loses messages
              description: >-
                In the last 10 minutes about 9 messages of debug_tap at a were lost: its queues were full, or the broker
                refused them.
              runbook: components/docs/observing.md#alerts
          - exp_labels: {severity: warning, job: piriscale, instance: b, component: node_agent}
            exp_annotations:
              summary: node_agent at b loses messages
              description: >-
                In the last 10 minutes about 9 messages of node_agent at b were lost: its queues were full, or the
                broker refused them.
              runbook: components/docs/observing.md#alerts

  - name: a certificate that is valid for 30 days and 10 minutes, and one for longer
    interval: 1m
    input_series:
      - series: 'piriscale_certificate_expires_timestamp_seconds{instance="a",component="node_agent"}'
        values: 2592600x20
      - series: 'piriscale_certificate_expires_timestamp_seconds{instance="b",component="debug_tap"}'
        values: 2600000x20
    alert_rule_test:
      - alertname: PiriscaleCertificateExpires
        eval_time: 10m
      - alertname: PiriscaleCertificateExpires
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, component: node_agent}
            exp_annotations:
              summary: The certificate of node_agent at a expires soon
              description: >-
                29d 23h 59m 0s are left of the certificate with which node_agent at a connects to the broker; then the
                broker refuses it.
              runbook: components/docs/observing.md#alerts
      - alertname: PiriscaleCertificateExpired
        eval_time: 20m

  - name: a certificate that expires after 10 minutes, and one that is valid for longer
    interval: 1m
    input_series:
      - series: 'piriscale_certificate_expires_timestamp_seconds{instance="a",component="node_agent"}'
        values: 600x30
      - series: 'piriscale_certificate_expires_timestamp_seconds{instance="b",component="debug_tap"}'
        values: 2600000x30
    alert_rule_test:
      - alertname: PiriscaleCertificateExpires
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, component: node_agent}
            exp_annotations:
              summary: The certificate of node_agent at a expires soon
              description: >-
                1m 0s are left of the certificate with which node_agent at a connects to the broker; then the broker
                refuses it.
              runbook: components/docs/observing.md#alerts
      - alertname: PiriscaleCertificateExpired
        eval_time: 9m
      - alertname: PiriscaleCertificateExpires
        eval_time: 10m
      - alertname: PiriscaleCertificateExpired
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, component: node_agent}
            exp_annotations:
              summary: The certificate of node_agent at a has expired
              description: >-
                The certificate of node_agent at a expired 0s ago. An open connection may last, but the broker
                refuses a new one.
              runbook: components/docs/observing.md#alerts
      - alertname: PiriscaleCertificateExpired
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, component: node_agent}
            exp_annotations:
              summary: The certificate of node_agent at a has expired
              description: >-
                The certificate of node_agent at a expired 10m 0s ago. An open connection may last, but the broker
                refuses a new one.
              runbook: components/docs/observing.md#alerts

  - name: a workload that stays above its created limit, and one that has only a long peak
    interval: 15s
    input_series:
      - series: 'piriscale_outgrown_memory_bytes{node="a",workload="redis"}'
        values: 33554432x20
      - series: 'piriscale_outgrown_memory_bytes{node="a",workload="web"}'
        values: _x4 33554432x2 stale
    alert_rule_test:
      - alertname: PiriscaleStartNeedsRaise
        eval_time: 45s
      - alertname: PiriscaleStartNeedsRaise
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, node: a, workload: redis}
            exp_annotations:
              summary: The next start of redis on a may depend on piriscale
              description: >-
                For more than 1 minute redis has used more than the 32MiB that it was created with. If its usage
                still grows, it may leak. If that has levelled off, create it with more memory,
                or give its unit After=piriscale-agent.service.
              runbook: components/docs/observing.md#alerts

  - name: a node with too many containers
    interval: 15s
    input_series:
      - series: 'piriscale_containers_left_out{node="a"}'
        values: 0x8 37x30
    alert_rule_test:
      - alertname: PiriscaleContainersLeftOut
        eval_time: 2m
      - alertname: PiriscaleContainersLeftOut
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, node: a}
            exp_annotations:
              summary: a has too many containers
              description: 37 containers of a are neither scaled nor counted.
              runbook: components/docs/observing.md#alerts

  - name: a watcher that stays down, and one that is started again at once
    interval: 15s
    input_series:
      - series: 'piriscale_watcher_healthy{node="a"}'
        values: 1x8 0x30
      - series: 'piriscale_watcher_healthy{node="b"}'
        values: 1x16 0 1x21
    alert_rule_test:
      - alertname: PiriscaleWatcherFailed
        eval_time: 3m
      - alertname: PiriscaleWatcherFailed
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, node: a}
            exp_annotations:
              summary: There are no instant raises on a
              description: >-
                The watcher of a did not work for 100% of the last 2 minutes. Limits are still raised, but too late
                for a sudden peak.
              runbook: components/docs/observing.md#alerts
