# ejabberd as a broker for piriscale. components/docs/brokers.md says how to use it.
hosts:
  - vehicles
loglevel: warning
auth_method: internal
auth_password_format: scram
include_config_file: /etc/ejabberd/piriscale.yml # written by: piriscale broker-config DIRECTORY --ejabberd
certfiles:
  - /etc/ejabberd/ejabberd.pem
listen:
  - port: 8883
    ip: "::"
    module: mod_mqtt
    tls: true
