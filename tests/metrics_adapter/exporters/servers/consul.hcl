node_name = "test"
bind_addr = "127.0.0.1"
disable_update_check = true
ports { http = 8000 }
telemetry { prometheus_retention_time = "10m" }
