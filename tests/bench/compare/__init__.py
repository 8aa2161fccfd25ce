"""Benchmarks that run the same load under several contenders, and keep each run in a file.

`comparison.py` has what they share, `peak_programs.py` and `worker.py` have their containers, and `machine.py`
what surrounds those. `small_node.py` makes the README's table. Every other module is one benchmark.
"""
