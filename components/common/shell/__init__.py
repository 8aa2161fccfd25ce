"""The one shell: it connects a component, which is logic without I/O, to the bus, to threads, logs and HTTP.

All components use this shell. It knows nothing of their decisions.
"""
