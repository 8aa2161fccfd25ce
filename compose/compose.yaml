# piriscale on one node: two brokers, its agent and adapter, the control plane, the page, Prometheus and Grafana.
#
#   sudo systemctl enable --now podman.socket     # the agent scales the containers of this Podman
#   sudo podman-compose --podman-run-args=--cgroupns=host -f $PWD/compose/compose.yaml up --build --detach
#
# podman-compose 1.3 or newer; it does not know `cgroup: host`, hence the option. Ports are opened on loopback only. The
# components talk on the private broker. compose.secured.yaml puts a locked broker in the place of both brokers.
name: piriscale

x-confined: &confined
  image: localhost/piriscale:0.13.0
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges"]
  mem_limit: 512m
  ulimits: {nofile: 4096}
  depends_on: [broker, private-broker]
  group_add: ["10002"]                    # the private broker's socket is open to this group
  environment: &environment
    PIRISCALE_PRIVATE_SOCKET: /run/piriscale-broker/mqtt.sock

# Commands on the machine look for the socket under the number of the public port.
x-private-socket: &private-socket /run/piriscale-broker/${PIRISCALE_BROKER_PORT:-1883}:/run/piriscale-broker:ro,z

x-piriscale: &piriscale
  <<: *confined
  networks: [piriscale]

services:
  broker:
    image: localhost/piriscale-broker:0.13.0
    build:
      context: ..
      dockerfile: compose/Containerfile
      target: broker
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges"]
    mem_limit: 384m                       # if clients fill it, it is restarted
    ulimits: {nofile: 16384}
    networks: [piriscale]
    ports: ["127.0.0.1:${PIRISCALE_BROKER_PORT:-1883}:1883"]
    volumes:
      - ./mosquitto/mosquitto.conf:/etc/mosquitto/mosquitto.conf:ro,z
      - ./mosquitto/open:/etc/mosquitto/conf.d:ro,z
      - socket:/run/mosquitto             # for a container without a network: -v piriscale-socket:/run/mqtt:ro

  # It has no port, and of the machine's users only root can open its socket.
  private-broker:
    image: localhost/piriscale-broker:0.13.0
    command: [-c, /etc/mosquitto/private.conf]
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges"]
    mem_limit: 384m                       # above the memory_limit of private.conf
    ulimits: {nofile: 16384}
    networks: [piriscale]                 # for a bridge to a fleet
    healthcheck:
      test: [CMD, test, -S, /run/piriscale-broker/mqtt.sock]
    volumes:
      - broker:/var/lib/mosquitto
      - /run/piriscale-broker/${PIRISCALE_BROKER_PORT:-1883}:/run/piriscale-broker:U,z

  resource-manager:
    <<: *piriscale
    build:
      context: ..
      dockerfile: compose/Containerfile
      target: piriscale
    command: [run, resource_manager, --config, /etc/piriscale/piriscale.toml, --metrics-port, "9464"]
    volumes:
      - ${PIRISCALE_CONFIG:-./piriscale.toml}:/etc/piriscale/piriscale.toml:ro,z
      - *private-socket
      - resource-manager:/var/lib/piriscale

  action-controller:
    <<: *piriscale
    command: [run, action_controller, --config, /etc/piriscale/piriscale.toml, --metrics-port, "9464"]
    volumes:
      - ${PIRISCALE_CONFIG:-./piriscale.toml}:/etc/piriscale/piriscale.toml:ro,z
      - *private-socket
      - action-controller:/var/lib/piriscale

  policy-manager:
    <<: *piriscale
    command: [run, policy_manager, --config, /etc/piriscale/piriscale.toml, --metrics-port, "9464"]
    volumes:
      - ${PIRISCALE_CONFIG:-./piriscale.toml}:/etc/piriscale/piriscale.toml:ro,z
      - *private-socket
      - policy-manager:/var/lib/piriscale

  monitoring-server:
    <<: *piriscale
    command: [run, monitoring_server, --config, /etc/piriscale/piriscale.toml, --metrics-port, "9464"]
    volumes:
      - ${PIRISCALE_CONFIG:-./piriscale.toml}:/etc/piriscale/piriscale.toml:ro,z
      - *private-socket

  debug-tap:
    <<: *piriscale
    command: [run, debug_tap, --config, /etc/piriscale/piriscale.toml, --metrics-port, "9464"]
    volumes:
      - ${PIRISCALE_CONFIG:-./piriscale.toml}:/etc/piriscale/piriscale.toml:ro,z
      - *private-socket

  # The web page. To scale on it, open the link that `piriscale page` prints in this container.
  dashboard:
    <<: *piriscale
    command: [run, dashboard, --config, /etc/piriscale/piriscale.toml, --metrics-port, "9464"]
    ports: ["127.0.0.1:${PIRISCALE_DASHBOARD_PORT:-9465}:9465"]
    volumes:
      - ${PIRISCALE_CONFIG:-./piriscale.toml}:/etc/piriscale/piriscale.toml:ro,z
      - *private-socket
      - dashboard:/var/lib/piriscale      # the history, for `piriscale why`

  # Root, for Podman's socket is root's, but without any capability; and in the host's namespaces of processes and
  # cgroups, where the limits in force are to be read.
  node-agent:
    <<: *piriscale
    user: "0:0"
    pid: host
    cgroup: host
    # SELinux would keep it from Podman's socket and the cgroups. These are the host's, and must never get `z`.
    security_opt: ["no-new-privileges", "label=disable"]
    command: [run, node_agent, --config, /etc/piriscale/piriscale.toml, --metrics-port, "9464"]
    volumes:
      - ${PIRISCALE_CONFIG:-./piriscale.toml}:/etc/piriscale/piriscale.toml:ro,z
      - *private-socket
      - ${PIRISCALE_PODMAN_SOCKET:-/run/podman/podman.sock}:/run/podman/podman.sock
      - /sys/fs/cgroup:/sys/fs/cgroup
      - /etc/machine-id:/etc/machine-id:ro   # tells this machine from another one of the same node name
      - node-agent:/var/lib/node-agent
      # With root's Podman, to scale containers that have devices, and any container under Podman 5.1 to 5.3:
      # - /var/lib/containers/storage/overlay-containers:/var/lib/containers/storage/overlay-containers:ro

  # In the host's network, because only the host reaches all containers. So it finds a locked or open broker at the
  # published port, and its own metrics stay on the host's loopback.
  metrics-adapter:
    <<: *confined
    network_mode: host
    mem_limit: 256m
    command: [run, metrics_adapter, --config, /etc/piriscale/piriscale.toml, --metrics-host, 127.0.0.1,
              --metrics-port, "${PIRISCALE_ADAPTER_PORT:-9478}"]
    environment:
      <<: *environment
      PIRISCALE_BROKER_URL: mqtt://127.0.0.1:${PIRISCALE_BROKER_PORT:-1883}
      METRICS_PORT: ${PIRISCALE_ADAPTER_PORT:-9478}
    volumes:
      - ${PIRISCALE_CONFIG:-./piriscale.toml}:/etc/piriscale/piriscale.toml:ro,z
      - *private-socket

  prometheus:
    image: docker.io/prom/prometheus:v3.5.0
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges"]
    mem_limit: 512m
    networks: [piriscale]
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus/prometheus.yml:/etc/prometheus/prometheus.yml:ro,z
      - ./prometheus/rules.yml:/etc/prometheus/rules.yml:ro,z
      - prometheus:/prometheus

  grafana:
    image: docker.io/grafana/grafana:12.1.0
    restart: unless-stopped
    cap_drop: [ALL]
    security_opt: ["no-new-privileges"]
    mem_limit: 512m
    networks: [piriscale]
    depends_on: [prometheus]
    ports: ["127.0.0.1:3000:3000"]
    environment:
      # Whoever reaches this port may look; who may change things logs in, with a password to be chosen at first.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana-dashboards/piriscale.json
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
    volumes:
      - ./grafana/provisioning:/etc/grafana/provisioning:ro,z
      - ./grafana/dashboards:/var/lib/grafana-dashboards:ro,z
      - grafana:/var/lib/grafana

networks:
  piriscale:

volumes:
  broker:
  socket:
    name: ${PIRISCALE_SOCKET_VOLUME:-piriscale-socket}
  resource-manager:
  action-controller:
  policy-manager:
  dashboard:
  node-agent:
  prometheus:
  grafana:
