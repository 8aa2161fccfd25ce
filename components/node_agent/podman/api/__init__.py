"""Podman's REST API: the calls, the stream of events, and a cached list of the containers."""
