"""Forwards to `components.common.settings`, for programs written against the first release."""

from schemas.moved import forwarded

__getattr__ = forwarded(__name__)
