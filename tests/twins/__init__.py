"""Each guess of piriscale beside its twin: the case that looks the same, and needs the opposite answer.

Each module in `subjects` has its `PAIRS`. A `scene` draws its parameters from a seed, plays on a `stage` with
simulated `containers`, and returns what a user would see.
"""
