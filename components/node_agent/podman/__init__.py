"""Podman as the container runtime. The only place that imports podman-py.

`adapter` implements the runtime's protocol with four packages. `api` talks to Podman, and `cgroup` to the kernel.
`quadlet` changes the systemd unit around a container, and `oom` counts OOM kills.
"""
