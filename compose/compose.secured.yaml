# On top of compose.yaml: mutual TLS, one identity for each service, and the broker's access rules.
#
#   piriscale certs /etc/piriscale/certs broker node_agent/node-1 cli/me --host broker --host localhost
#   piriscale broker-config /etc/piriscale/certs --into /etc/piriscale/broker --bind 0.0.0.0
#   chown -R 10002 /etc/piriscale/broker                                # the broker's user in its container
#   chown -R 10001 /etc/piriscale/certs/{resource_manager,action_controller,policy_manager,monitoring_server,metrics_adapter,debug_tap,dashboard}
#   PIRISCALE_CONFIG=./secured.toml podman-compose --podman-run-args=--cgroupns=host \
#       -f $PWD/compose/compose.yaml -f $PWD/compose/compose.secured.yaml up --detach
#
# And to look at it, from the same folder:
#
#   sed s#//broker:#//localhost:# compose/secured.toml > /etc/piriscale/me.toml
#   PIRISCALE_IDENTITY=cli/me piriscale status -c /etc/piriscale/me.toml
#
# Each container gets its own certificate alone, and the authority's key gets into none.
services:
  broker:
    command: [-c, "${PIRISCALE_BROKER:-/etc/piriscale/broker}/mosquitto.conf"]
    environment:
      BROKER_PORT: "8883"
    # Our components and people on the first; ECUs and bridges on the second.
    ports:
      - 127.0.0.1:${PIRISCALE_SECURED_PORT:-8883}:8883
      - 127.0.0.1:${PIRISCALE_GUESTS_PORT:-8884}:8884
    volumes:
      - ${PIRISCALE_BROKER:-/etc/piriscale/broker}:${PIRISCALE_BROKER:-/etc/piriscale/broker}:z
      - broker:/var/lib/mosquitto
  # The locked broker takes its place, and its volume. It only stays because the other services depend on it.
  private-broker:
    volumes:
      - unused:/var/lib/mosquitto
  resource-manager:
    volumes:
      - ${PIRISCALE_CERTS:-/etc/piriscale/certs}/resource_manager:/etc/piriscale/certs/resource_manager:ro,z
  action-controller:
    volumes:
      - ${PIRISCALE_CERTS:-/etc/piriscale/certs}/action_controller:/etc/piriscale/certs/action_controller:ro,z
  policy-manager:
    volumes:
      - ${PIRISCALE_CERTS:-/etc/piriscale/certs}/policy_manager:/etc/piriscale/certs/policy_manager:ro,z
  monitoring-server:
    volumes:
      - ${PIRISCALE_CERTS:-/etc/piriscale/certs}/monitoring_server:/etc/piriscale/certs/monitoring_server:ro,z
  debug-tap:
    volumes:
      - ${PIRISCALE_CERTS:-/etc/piriscale/certs}/debug_tap:/etc/piriscale/certs/debug_tap:ro,z
  dashboard:
    volumes:
      - ${PIRISCALE_CERTS:-/etc/piriscale/certs}/dashboard:/etc/piriscale/certs/dashboard:ro,z
  node-agent:
    volumes:
      - ${PIRISCALE_CERTS:-/etc/piriscale/certs}/node_agent/node-1:/etc/piriscale/certs/node_agent/node-1:ro,z
  metrics-adapter:
    environment:
      PIRISCALE_BROKER_URL: mqtts://localhost:${PIRISCALE_SECURED_PORT:-8883}
    volumes:
      - ${PIRISCALE_CERTS:-/etc/piriscale/certs}/metrics_adapter/node-1:/etc/piriscale/certs/metrics_adapter/node-1:ro,z

volumes:
  unused:
