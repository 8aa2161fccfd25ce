"""Reads and writes the cgroups of containers, for v1, v2 and hybrids. Nothing here talks to Podman.

`paths` finds the cgroups, `formats` and `weights` know their files, and `kinds` is the table of limits. `reading`
reads one container, and `kernel` is what the adapter calls.
"""
