"""Who is let in, and who may do what, on a real Mosquitto with the files of `certs` and `broker-config`.

When the registry of topics changes, `test_matrix.py` fails until `truth.py` says what is meant.
"""
