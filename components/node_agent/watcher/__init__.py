"""The watcher: the part of NodeAgent that raises limits at the moment of need, within the agent's permit.

It runs in a process of its own, because a thread would wait for the interpreter's lock after each system call. It
imports only the standard library, so that this process stays small.

`rules` says when a limit is raised, and `watcher` applies the rules to the containers. `pool` keeps the sum of
the limits within the node, for the agent's ordinary updates too. `plan` has the data that both processes share,
`files` stores it, `cgroup` reads and writes the kernel's files, and `process` is the main loop.
"""
