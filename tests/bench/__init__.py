"""Benchmarks: `python -m tests.bench NAME`. The manual's page on performance has their methods and figures.

Each figure stands beside a baseline from the same run. A short run of each is a test, which looks only for what
is lost or wrong. CPU time is what the kernel counted for a process: it bends least on a busy machine.

Tried without gain: pinning each process to a processor, pauses that gather acknowledgements, and other values of
`sys.setswitchinterval`.
"""
