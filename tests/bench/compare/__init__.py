"""Benchmarks that run the same load under several contenders, and keep each run in a file.

`comparison.py` has what they share. Every other module but `peak_programs.py` is one benchmark.
"""
