"""Tests of NodeAgent.

`driver` runs it on a simulated runtime, `live` and `updater` on a real Podman, which needs root, runc and a static
busybox. `newer` stands for Podman versions that are not installed. Trees of files stand for other cgroup layouts.
"""
