"""Invariants 40 to 43, the rules for cases of doubt. They have a history of their own, without faults.

`cast.py` draws the containers, `node.py` plays them, and each other module checks one rule.
"""
