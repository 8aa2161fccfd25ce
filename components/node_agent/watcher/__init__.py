"""The watcher: the part of NodeAgent that moves limits at the moment of need, within the agent's permit.

It runs in a process of its own, because a thread would wait for the interpreter's lock after each system call. It
imports no package beyond the standard library, so that this process stays small.

The README beside this file lists its modules. The memory law is at the top of `memory_rule`.
"""
