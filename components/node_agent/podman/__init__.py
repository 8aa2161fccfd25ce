"""Podman as the container runtime. The only place that imports podman-py.

`adapter` implements the protocol. `rest`, `catalog` and `events` talk to Podman. `kernel` reads and writes
cgroups: `cgroups` finds them, `formats` and `weights` know their files, `kinds` is the table of limits, and
`reading`, `watches` and `runqueue` read one container. `deaths` counts OOM kills. `orphans` finds calls that lost
their caller. `private` is a Podman for the demo and for tests.
"""
