"""Judges a figure of a board by its goal and by its bound.

The goal is what the product should reach. The bound is what it is known to keep, so only a figure above the bound
fails a test. They are the same wherever the goal is reached reliably.
"""


def judge(what, found, *, goal, bound, evidence):
    """Print a figure that misses its goal, and fail with the evidence if it also exceeds its bound."""
    if found > goal:
        print(f"\ngoal missed: {what} is {found:g}; the goal is {goal:g}, and the bound {bound:g}")
    assert found <= bound, f"{what} is {found:g}, above its bound of {bound:g}\n{evidence}"
