"""The picture of the whole system, made from messages: what exists, what runs, and what needs attention.

It does no I/O, and its memory is bounded. Messages and the time go in.
"""
