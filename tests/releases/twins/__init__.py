"""Each guess of piriscale beside its twin: the case that looks the same, and needs the opposite answer.

Each module in `subjects` has its `PAIRS`, and `table` collects them. A `scene` draws its parameters from a seed,
plays on a `stage` with whichever piriscale is on the path, and returns what a user would see.

To see one pair under the last two releases and this code, run `python -m tests.releases.twins PAIR [SEED ...]`.
"""
