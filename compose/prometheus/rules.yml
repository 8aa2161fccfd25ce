# What an engineer wants to be told. The runbook has a row for every alert.
# `vehicle` is the external label of prometheus.yml where several vehicles are watched; without it nothing changes.
#
# `increase` cannot see the first value of a series. So a counter counts whole while its process is young. One of a
# workload or node does while the series is young, unless Prometheus was not watching its older process before.
groups:
  - name: piriscale-workloads
    rules:
      - alert: PiriscaleDriftLasting
        expr: piriscale_sync_state{state="DRIFT_DETECTED"} == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.workload }} on {{ $labels.node }} runs with other limits than desired"
          description: >-
            For more than 2 minutes the limits of {{ $labels.workload }} on {{ $labels.node }} have differed from those
            desired. CPU: desired {{ with printf `piriscale_desired_cpu_cores{vehicle=%q,node=%q,workload=%q}` $labels.vehicle $labels.node $labels.workload | query }}{{ . | first | value }} cores{{ else }}not set{{ end }},
            in force {{ with printf `piriscale_actual_cpu_cores{vehicle=%q,node=%q,workload=%q}` $labels.vehicle $labels.node $labels.workload | query }}{{ . | first | value }} cores{{ else }}no limit{{ end }}.
            Memory: desired {{ with printf `piriscale_desired_memory_bytes{vehicle=%q,node=%q,workload=%q}` $labels.vehicle $labels.node $labels.workload | query }}{{ . | first | value | humanize1024 }}B{{ else }}not set{{ end }},
            in force {{ with printf `piriscale_actual_memory_bytes{vehicle=%q,node=%q,workload=%q}` $labels.vehicle $labels.node $labels.workload | query }}{{ . | first | value | humanize1024 }}B{{ else }}no limit{{ end }}.
          runbook: components/docs/observing.md#alerts

      - alert: PiriscaleWorkloadFailed
        expr: >-
          piriscale_sync_state{state="FAILED"} == 1
          unless on (vehicle, node) ALERTS{alertstate="firing",alertname="PiriscaleNodeLost"}
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.workload }} on {{ $labels.node }} is FAILED"
          description: >-
            For more than 2 minutes it has not been possible to bring the desired limits of {{ $labels.workload }} on
            {{ $labels.node }} into force, or to learn what is in force there. This affects
            {{ with printf `sum(piriscale_sync_state{vehicle=%q,state="FAILED",node=%q})` $labels.vehicle $labels.node | query }}{{ . | first | value }}{{ end }} of
            {{ with printf `sum(piriscale_sync_state{vehicle=%q,node=%q})` $labels.vehicle $labels.node | query }}{{ . | first | value }}{{ end }} workloads of this node.
          runbook: components/docs/observing.md#alerts

      # A share of the time, so that short recoveries do not hide it.
      - alert: PiriscaleLatenessLasting
        expr: avg_over_time(piriscale_workload_late[2m]) > 0.5 and piriscale_workload_late
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.workload }} on {{ $labels.node }} stays late"
          description: >-
            {{ $labels.workload }} on {{ $labels.node }} was late for {{ $value | humanizePercentage }} of the last 2 minutes.
          runbook: components/docs/observing.md#alerts

      - alert: PiriscaleWorkloadAtMaximum
        expr: >-
          piriscale_workload_at_maximum == 1
          and on (vehicle, node, workload) piriscale_workload_degraded == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.workload }} on {{ $labels.node }} is degraded and may not have more"
          description: >-
            For more than 2 minutes {{ $labels.workload }} on {{ $labels.node }} has been degraded at the maximum of its
            policy: it uses {{ with printf `piriscale_usage_cpu_cores{vehicle=%q,node=%q,workload=%q}` $labels.vehicle $labels.node $labels.workload | query }}{{ . | first | value | printf "%.2f" }}{{ else }}unknown{{ end }} of
            {{ with printf `piriscale_actual_cpu_cores{vehicle=%q,node=%q,workload=%q}` $labels.vehicle $labels.node $labels.workload | query }}{{ . | first | value }}{{ else }}unlimited{{ end }} cores and
            {{ with printf `piriscale_usage_memory_bytes{vehicle=%q,node=%q,workload=%q}` $labels.vehicle $labels.node $labels.workload | query }}{{ . | first | value | humanize1024 }}B{{ else }}unknown{{ end }} of
            {{ with printf `piriscale_actual_memory_bytes{vehicle=%q,node=%q,workload=%q}` $labels.vehicle $labels.node $labels.workload | query }}{{ . | first | value | humanize1024 }}B{{ else }}unlimited{{ end }} of memory.
          runbook: components/docs/observing.md#alerts

      - alert: PiriscaleWorkloadAtBound
        expr: >-
          piriscale_workload_at_bound == 1
          and on (vehicle, node, workload) piriscale_workload_degraded == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.workload }} on {{ $labels.node }} is degraded at a bound other than its `max`"
          description: >-
            For more than 2 minutes {{ $labels.workload }} on {{ $labels.node }} has been degraded. Its CPU usage is
            {{ with printf `piriscale_usage_cpu_cores{vehicle=%q,node=%q,workload=%q}` $labels.vehicle $labels.node $labels.workload | query }}{{ . | first | value | printf "%.2f" }} cores{{ else }}unknown{{ end }}.
            {{ if eq $labels.bound "weight" }}It waits for a processor with the highest CPU weight of its priority. Limit the load beside it, or raise its priority.
            {{- else if eq $labels.bound "hardware" }}It has all that its node or cpuset can give. Give it more hardware or less work.
            {{- else if eq $labels.bound "threads" }}All of its threads are busy. Give it more workers or less work.
            {{- else }}It is a background job, and gets only the CPU that others leave idle. If somebody waits for it, make it a service.{{ end }}
          runbook: components/docs/observing.md#alerts

      # Only for workloads that measure themselves: a background job may want more for ever.
      - alert: PiriscaleDemandUnmet
        expr: >-
          piriscale_demand_cpu_cores > 1.1 * (piriscale_baseline_cpu_cores + piriscale_extra_cpu_cores)
          and on (vehicle, node, workload) piriscale_workload_degraded == 1
          and on (vehicle, node, workload) (piriscale_app_latency_seconds or piriscale_app_throughput or piriscale_app_fps)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.workload }} on {{ $labels.node }} is degraded and gets less CPU than it needs"
          description: >-
            For more than 2 minutes {{ $labels.workload }} on {{ $labels.node }} has been degraded, and has not got its
            demand of {{ $value }} cores.
          runbook: components/docs/observing.md#alerts

      # A leak that nears its maximum, or was killed, has an alert of its own.
      - alert: PiriscaleWorkloadNeedsAttention
        expr: >-
          piriscale_workload_needs_attention == 1
          unless on (vehicle, node, workload)
          ALERTS{alertname=~"PiriscaleLeakNearsMaximum|PiriscaleOomKills",alertstate="firing"}
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.workload }} on {{ $labels.node }} needs attention"
          description: >-
            It probably leaks memory, or a limit is refused again and again. It has
            {{ with printf `piriscale_extra_memory_bytes{vehicle=%q,node=%q,workload=%q}` $labels.vehicle $labels.node $labels.workload | query }}{{ . | first | value | humanize1024 }}B{{ else }}no{{ end }} extra memory.
          runbook: components/docs/observing.md#alerts

      - alert: PiriscaleLeakNearsMaximum
        expr: piriscale_leak_remaining_seconds < 6 * 3600
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.workload }} on {{ $labels.node }} probably leaks, and will be killed"
          description: At its present rate, it reaches its memory maximum in about {{ $value | humanizeDuration }}.
          runbook: components/docs/observing.md#alerts

      # The counter also has the kills that are only likely, but a guess calls nobody.
      - alert: PiriscaleOomKills
        expr: >-
          (
            max_over_time(piriscale_oom_kills_total[10m]) unless piriscale_oom_kills_total offset 10m
            unless on (vehicle, job, instance) (process_start_time_seconds < time() - 600 unless up offset 10m == 1)
            or increase(piriscale_oom_kills_total[10m])
          ) > 0
          unless last_over_time(piriscale_oom_kills_likely[10m]) == 1
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.workload }} on {{ $labels.node }} runs out of memory"
          description: >-
            In the last 10 minutes the kernel killed about {{ $value | printf "%.0f" }} processes of {{ $labels.workload }}
            on {{ $labels.node }} for lack of memory.
          runbook: components/docs/observing.md#alerts

      - alert: PiriscaleStartNeedsRaise
        expr: piriscale_outgrown_memory_bytes > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The next start of {{ $labels.workload }} on {{ $labels.node }} may depend on piriscale"
          description: >-
            For more than 1 minute {{ $labels.workload }} has used more than the {{ $value | humanize1024 }}B that it was
            created with. If its usage still grows, it may leak. If that has levelled off, create it with more memory, or
            give its unit After=piriscale-agent.service.
          runbook: components/docs/observing.md#alerts

  - name: piriscale-nodes
    rules:
      # The count is the last one that was measured. piriscale_sync_state also has stopped and removed containers.
      - alert: PiriscaleNodeLost
        expr: piriscale_node_up == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.node }} cannot be scaled: its agent is away"
          description: >-
            For more than 1 minute the agent of {{ $labels.node }} has not been connected to the broker.
            {{ with printf `last_over_time((count(piriscale_usage_cpu_cores{vehicle=%[1]q,node=%[2]q}) or 0 * count(piriscale_node_cpu_usage_cores{vehicle=%[1]q,node=%[2]q}))[1h:15s])` $labels.vehicle $labels.node | query }}{{ . | first | value }}{{ else }}Its{{ end }} workloads
            run on with the limits they had; nothing is known of them, and nothing can be changed.
          runbook: components/docs/observing.md#alerts

      # Extra CPU is only lent, so a node that is full of it is not short.
      # Preallocated CPU and memory count as available, because they are taken back for whoever needs them.
      - alert: PiriscaleCapacityShort
        expr: >-
          sum without (kind) (piriscale_node_capacity_cores{kind="available"})
          / sum without (kind) (piriscale_node_capacity_cores{kind="total"}) < 0.05
          unless on (vehicle, node) sum by (vehicle, node) (piriscale_extra_cpu_cores)
          / sum by (vehicle, node) (piriscale_node_capacity_cores{kind="total"}) >= 0.05
          unless on (vehicle, node) (
            sum by (vehicle, node) (piriscale_node_capacity_cores{kind="available"})
            + sum by (vehicle, node) (piriscale_preallocated_cpu_cores)
          ) / sum by (vehicle, node) (piriscale_node_capacity_cores{kind="total"}) >= 0.05
        for: 10m
        labels:
          severity: warning
          resource: cpu
        annotations:
          summary: "Node {{ $labels.node }} has hardly any CPU left to give"
          description: >-
            For more than 10 minutes less than 5 % of the CPU of {{ $labels.node }} has been available: {{ $value | humanizePercentage }} of
            {{ with printf `piriscale_node_capacity_cores{vehicle=%q,node=%q,kind="total"}` $labels.vehicle $labels.node | query }}{{ . | first | value }}{{ end }} cores, of which
            {{ with printf `piriscale_node_capacity_cores{vehicle=%q,node=%q,kind="allocated"}` $labels.vehicle $labels.node | query }}{{ . | first | value }}{{ end }} are allocated and
            {{ with printf `piriscale_node_capacity_cores{vehicle=%q,node=%q,kind="reserved"}` $labels.vehicle $labels.node | query }}{{ . | first | value }}{{ end }} reserved for the system.
            The next scaling may be refused.
          runbook: components/docs/observing.md#alerts

      - alert: PiriscaleCapacityShort
        expr: >-
          sum without (kind) (piriscale_node_memory_left_bytes or ignoring (kind) piriscale_node_capacity_bytes{kind="available"})
          / sum without (kind) (piriscale_node_capacity_bytes{kind="total"}) < 0.05
          unless on (vehicle, node) (
            sum by (vehicle, node) (piriscale_node_memory_left_bytes or ignoring (kind) piriscale_node_capacity_bytes{kind="available"})
            + sum by (vehicle, node) (piriscale_preallocated_memory_bytes)
          ) / sum by (vehicle, node) (piriscale_node_capacity_bytes{kind="total"}) >= 0.05
        for: 10m
        labels:
          severity: warning
          resource: memory
        annotations:
          summary: "Node {{ $labels.node }} has hardly any memory left to give"
          description: >-
            For more than 10 minutes less than 5 % of the memory of {{ $labels.node }} has been available: {{ $value | humanizePercentage }} of
            {{ with printf `piriscale_node_capacity_bytes{vehicle=%q,node=%q,kind="total"}` $labels.vehicle $labels.node | query }}{{ . | first | value | humanize1024 }}B{{ end }}, of which
            {{ with printf `piriscale_node_capacity_bytes{vehicle=%q,node=%q,kind="allocated"}` $labels.vehicle $labels.node | query }}{{ . | first | value | humanize1024 }}B{{ end }} are allocated and
            {{ with printf `piriscale_node_capacity_bytes{vehicle=%q,node=%q,kind="reserved"}` $labels.vehicle $labels.node | query }}{{ . | first | value | humanize1024 }}B{{ end }} reserved for the system.
            The next scaling may be refused.
          runbook: components/docs/observing.md#alerts

      - alert: PiriscaleScalingRefusedForRoom
        expr: >-
          sum without (reason, outcome) (
            piriscale_scaling_actions_total{outcome="REJECTED",reason=~"INSUFFICIENT_CPU|INSUFFICIENT_MEMORY"} > 0
            and on (vehicle, job, instance) process_start_time_seconds > time() - 600
            or increase(piriscale_scaling_actions_total{outcome="REJECTED",reason=~"INSUFFICIENT_CPU|INSUFFICIENT_MEMORY"}[10m])
          ) > 0
        labels:
          severity: warning
        annotations:
          summary: "Scaling is refused because nodes are full"
          description: >-
            In the last 10 minutes about {{ $value | printf "%.0f" }} actions were refused with INSUFFICIENT_CPU or
            INSUFFICIENT_MEMORY.
          runbook: components/docs/observing.md#alerts

  - name: piriscale-system
    rules:
      # Everything that `piriscale status` asks attention for, unless a more specific alert reports it already.
      - alert: PiriscaleNeedsAttention
        expr: >-
          sum by (vehicle, node, workload) (
            piriscale_attention
            unless (
              piriscale_attention{kind=~"kills|demand|degraded|failed|drift|watcher"}
              and on (vehicle, node, workload) ALERTS{alertstate="firing",alertname=~"Piriscale(OomKills|Workload.*|LeakNearsMaximum|LatenessLasting|DriftLasting|WatcherFailed)"}
            )
            unless on (vehicle, node) ALERTS{alertstate="firing",alertname="PiriscaleNodeLost"}
          )
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ with $labels.workload }}{{ . }}{{ if $labels.node }} on {{ end }}{{ end }}{{ $labels.node }}
            {{- if not (or $labels.workload $labels.node) }}piriscale{{ end }} needs attention
          description: >-
            For more than 2 minutes `piriscale status` has reported:
            {{- range printf `piriscale_attention{vehicle=%q,node=%q,workload=%q}` $labels.vehicle $labels.node $labels.workload | query | sortByLabel "kind" }} {{ .Labels.kind }}{{ end }}.
          runbook: components/docs/observing.md#alerts

      - alert: PiriscaleComponentDown
        expr: >-
          piriscale_component_up == 0
          unless (
            piriscale_component_up{component=~"node_agent|metrics_adapter"} and on (vehicle, job, instance)
            ((piriscale_watcher_healthy or piriscale_sources) and on (vehicle, node) piriscale_node_up == 0)
          )
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.component }} at {{ $labels.instance }} is not connected to the broker"
          description: >-
            For more than 1 minute {{ $labels.component }} at {{ $labels.instance }} has run without a connection to the
            broker. It connected again
            {{ with printf `piriscale_broker_reconnects_total{vehicle=%q,component=%q,instance=%q}` $labels.vehicle $labels.component $labels.instance | query }}{{ . | first | value }}{{ else }}0{{ end }} times
            since it was started.
          runbook: components/docs/observing.md#alerts

      - alert: PiriscaleComponentUnhealthy
        expr: piriscale_component_healthy == 0 and piriscale_component_up == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.component }} at {{ $labels.instance }} cannot do its work"
          description: >-
            For more than 1 minute {{ $labels.component }} at {{ $labels.instance }} has been connected to the broker and
            yet not healthy, one of
            {{ with printf `count(piriscale_component_healthy{vehicle=%q,instance=%q} == 0)` $labels.vehicle $labels.instance | query }}{{ . | first | value }}{{ end }}
            there. Its /healthz says what is wrong: a disk that is full, for example, or a Podman that does not answer.
          runbook: components/docs/observing.md#alerts

      # NodeLost speaks for a node's agent and adapter. Their last series tell on which node they ran.
      - alert: PiriscaleProcessDown
        expr: >-
          up{job="piriscale"} == 0
          unless on (vehicle, job, instance) (
            (last_over_time(piriscale_watcher_healthy[1d]) or last_over_time(piriscale_sources[1d]))
            and on (vehicle, node) piriscale_node_up == 0
          )
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "piriscale at {{ $labels.instance }} does not answer"
          description: >-
            For more than 1 minute {{ $labels.instance }} has not answered when its metrics were asked for; of
            {{ with printf `count(up{vehicle=%q,job="piriscale"})` $labels.vehicle | query }}{{ . | first | value }}{{ end }} processes
            {{ with printf `sum(up{vehicle=%q,job="piriscale"})` $labels.vehicle | query }}{{ . | first | value }}{{ end }} answer.
          runbook: components/docs/observing.md#alerts

      - alert: PiriscaleCertificateExpires
        expr: 0 < (piriscale_certificate_expires_timestamp_seconds - time()) < 30 * 86400
        labels:
          severity: warning
        annotations:
          summary: "The certificate of {{ $labels.component }} at {{ $labels.instance }} expires soon"
          description: >-
            {{ $value | humanizeDuration }} are left of the certificate with which {{ $labels.component }} at
            {{ $labels.instance }} connects to the broker; then the broker refuses it.
          runbook: components/docs/observing.md#alerts

      - alert: PiriscaleCertificateExpired
        expr: time() - piriscale_certificate_expires_timestamp_seconds >= 0
        labels:
          severity: critical
        annotations:
          summary: "The certificate of {{ $labels.component }} at {{ $labels.instance }} has expired"
          description: >-
            The certificate of {{ $labels.component }} at {{ $labels.instance }} expired
            {{ $value | humanizeDuration }} ago. An open connection may last, but the broker refuses a new one.
          runbook: components/docs/observing.md#alerts

      # The count is the broker's own, so its first value may be of any age.
      - alert: PiriscaleBrokerDropsMessages
        expr: increase(piriscale_broker_dropped_messages_total[10m]) > 0
        labels:
          severity: critical
        annotations:
          summary: "The broker dropped messages that it had accepted"
          description: >-
            In the last 10 minutes the broker dropped about {{ $value | printf "%.0f" }} messages, although it had
            acknowledged them: the queue of some client that is away or slow is full.
          runbook: components/docs/observing.md#alerts

      - alert: PiriscaleMessagesLost
        expr: >-
          sum without (direction) (
            piriscale_messages_dropped_total > 0
            and on (vehicle, job, instance) process_start_time_seconds > time() - 600
            or increase(piriscale_messages_dropped_total[10m])
          )
          + on (vehicle, job, instance, component) (
            piriscale_publishes_refused_total > 0
            and on (vehicle, job, instance) process_start_time_seconds > time() - 600
            or increase(piriscale_publishes_refused_total[10m])
          ) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.component }} at {{ $labels.instance }} loses messages"
          description: >-
            In the last 10 minutes about {{ $value | printf "%.0f" }} messages of {{ $labels.component }} at
            {{ $labels.instance }} were lost: its queues were full, or the broker refused them.
          runbook: components/docs/observing.md#alerts

      # Summed first: counts move between the series when another topic becomes the noisiest.
      - alert: PiriscaleFlooded
        expr: >-
          (
            sum by (vehicle, job, instance, component) (piriscale_messages_thinned_total)
            and on (vehicle, job, instance) process_start_time_seconds > time() - 300
            or increase(sum by (vehicle, job, instance, component) (piriscale_messages_thinned_total)[5m:15s])
          ) > 1000
        labels:
          severity: warning
        annotations:
          summary: "More comes to {{ $labels.component }} at {{ $labels.instance }} than it can handle"
          description: >-
            In the last 5 minutes {{ $labels.component }} at {{ $labels.instance }} left out about
            {{ $value | printf "%.0f" }} messages, so that the others get their turn; most on
            {{ with printf `topk(1, piriscale_messages_thinned_total{vehicle=%q,instance=%q,component=%q,topic!=""})` $labels.vehicle $labels.instance $labels.component | query }}{{ . | first | label "topic" }}{{ else }}many topics{{ end }}.
          runbook: components/docs/observing.md#alerts

      - alert: PiriscaleContainersLeftOut
        expr: piriscale_containers_left_out > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} has too many containers"
          description: >-
            {{ $value }} containers of {{ $labels.node }} are neither scaled nor counted.
          runbook: components/docs/observing.md#alerts

      - alert: PiriscaleWatcherFailed
        expr: 1 - avg_over_time(piriscale_watcher_healthy[2m]) > 0.5
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "There are no instant raises on {{ $labels.node }}"
          description: >-
            The watcher of {{ $labels.node }} did not work for {{ $value | humanizePercentage }} of the last 2 minutes.
            Limits are still raised, but too late for a sudden peak.
          runbook: components/docs/observing.md#alerts

      - alert: PiriscaleNoRoomToWatch
        expr: >-
          sum by (vehicle, job, instance) (
            piriscale_samples_refused_total > 0
            and on (vehicle, job, instance) process_start_time_seconds > time() - 600
            or increase(piriscale_samples_refused_total[10m])
          ) > 0
        labels:
          severity: warning
        annotations:
          summary: "MonitoringServer at {{ $labels.instance }} cannot watch more workloads"
          description: >-
            In the last 10 minutes it left out {{ $value | printf "%.0f" }} samples of workloads or nodes beyond what it
            can watch. Its `problem` names the nodes.
          runbook: components/docs/observing.md#alerts

      - alert: PiriscaleStatesOverwritten
        expr: >-
          sum by (vehicle, job, instance, node) (
            max_over_time(piriscale_states_overwritten_total[10m]) unless piriscale_states_overwritten_total offset 10m
            unless on (vehicle, job, instance) (process_start_time_seconds < time() - 600 unless up offset 10m == 1)
            or increase(piriscale_states_overwritten_total[10m])
          ) > 0
        labels:
          severity: warning
        annotations:
          summary: "Somebody else writes states of workloads on {{ $labels.node }}"
          description: >-
            In the last 10 minutes ResourceManager published {{ $value | printf "%.0f" }} retained states of {{ $labels.node }}
            again, since somebody else had overwritten them.
          runbook: components/docs/observing.md#alerts

      - alert: PiriscaleBrokerFills
        expr: piriscale_broker_memory_bytes > 2e8 or predict_linear(piriscale_broker_stored_bytes[15m], 3600) > 2e8
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The broker's memory fills"
          description: >-
            For more than 2 minutes the broker has used, or will within an hour, more than 200 MB of the 268 MB that it may
            have: {{ $value | humanize }}B. When it is full it disconnects whoever sends.
          runbook: components/docs/observing.md#alerts
