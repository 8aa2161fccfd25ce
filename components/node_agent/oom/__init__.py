"""Counts OOM `kills`, and finds their `causes`: the limit of the container, of a parent, or of the node."""
