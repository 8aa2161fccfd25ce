# Prometheus beside the services of compose.yaml. On a vehicle without compose, and with `piriscale up`, the targets
# are other ones: put them in place of those below, such as 127.0.0.1:9464. piriscale-small.target has 127.0.0.1:9470
# and 127.0.0.1:9477, and piriscale.target has the ports 9471 to 9478.
global:
  scrape_interval: 5s
  evaluation_interval: 15s
  # Where one Prometheus watches several vehicles (federation, remote write), this tells them apart.
  # external_labels:
  #   vehicle: vehicle-7

rule_files:
  - rules.yml

scrape_configs:
  - job_name: piriscale
    static_configs:
      - targets:
          - resource-manager:9464
          - action-controller:9464
          - policy-manager:9464
          - monitoring-server:9464
          - debug-tap:9464
          - dashboard:9464
          - node-agent:9464
          # The adapter is in the host's network, on 127.0.0.1:9478: only a Prometheus on the host reaches it.
  - job_name: prometheus
    static_configs:
      - targets:
          - localhost:9090
