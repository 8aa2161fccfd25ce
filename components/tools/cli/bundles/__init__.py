"""The bundle: one zip file with what a vehicle knows.

`layout` says what is in it, `writing` makes one, and `reading` unpacks and checks one. `configuration` and `state`
each write and read one of its members.
"""
