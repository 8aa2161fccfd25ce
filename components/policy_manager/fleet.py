"""Forwards to `inputs.node`, `inputs.workload` and `inputs.reported`, for programs written against 0.4.0."""

from schemas.moved import forwarded

__getattr__ = forwarded(__name__)
