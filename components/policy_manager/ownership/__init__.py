"""Which part of a limit is the owner's. Pure.

ResourceManager publishes the baseline of each limit with a revision, and `accounts` follows it. `guessing` stands
in where ResourceManager does not know a baseline.
"""
