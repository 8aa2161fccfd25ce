"""Beside Eclipse Pullpiri: its models as sources of limits, for the components that need them.

Pullpiri's file formats and names belong here. `schemas/` reads what Pullpiri sends over the bus.
"""
