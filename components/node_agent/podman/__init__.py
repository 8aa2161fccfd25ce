"""Podman as the container runtime. The only place that imports podman-py.

`adapter` implements the runtime's protocol with five packages. `api` talks to Podman, and `cgroup` to the kernel.
`quadlet` changes the systemd unit around a container, `pods` changes the CPU weight of its pod, and `oom` counts
OOM kills.
"""
