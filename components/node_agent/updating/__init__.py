"""The way of an update request: from the command to the limit in the kernel, and back as a reply.

`commands` accepts or refuses a request, `write_queue` orders the writes to each container, and `update` carries
one out. `store` keeps the intent on disk meanwhile.
"""
