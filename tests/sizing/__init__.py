"""Recommended limits: what they rest on, and what survives a restart."""
