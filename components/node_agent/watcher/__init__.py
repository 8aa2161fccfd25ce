"""The watcher: the part of NodeAgent that moves limits at the moment of need, within the agent's permit.

It runs in a process of its own, because a thread would wait for the interpreter's lock after each system call. It
imports no package beyond the standard library, so that this process stays small.

`kernel` reads counters, `meters` makes readings of them, and `law` decides. The README beside this file has more.
"""
