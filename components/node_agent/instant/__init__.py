"""The agent's side of instant raises. The package `components.watcher` makes them.

`permits` answers a permit and publishes what was done within it, and `planning` turns it into the watcher's plan.
`pool` is the agent's access to the state that it shares with the watcher. `supervisor` keeps the watcher running.
"""
