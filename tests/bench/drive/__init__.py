"""The benchmark `drive`: Debian's real programs share a node, under an open-loop load."""
