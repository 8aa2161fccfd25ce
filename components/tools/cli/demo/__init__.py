"""`piriscale demo`: an application in a container is slow, gets more CPU while it runs, and is fast.

It does what a user could do: start a container and `piriscale up`, publish the latency, and listen.
"""
