"""The wire format of the bus: topics, messages, enums, units and the codec.

Imports no other package of ours. Its only I/O is that `documents.py` reads `contract.yaml`. Everything that two
components must agree on about the wire belongs here.
"""
