"""Step 5: what PolicyManager publishes, as MQTT `messages` and as a Prometheus `exposition`.

`diagnosis` collects the reasons why a workload is late. Nothing here influences a decision.
"""
