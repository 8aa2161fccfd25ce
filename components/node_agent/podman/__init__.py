"""Podman as the container runtime. The only place that imports podman-py.

`adapter` implements the runtime's protocol. `api` talks to Podman, `quadlet` changes the systemd unit around a
container, and `pods` changes the CPU weight of its pod.
"""
