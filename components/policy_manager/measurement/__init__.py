"""Step 1: what the agent's samples say about one container, such as its usage and its busy threads.

Everything here is pure, and knows nothing of policies or of other containers. `tuning` has the constants.
"""
