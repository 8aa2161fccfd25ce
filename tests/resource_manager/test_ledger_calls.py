"""`Ledger.shares` and `Ledger.taken` take priorities or ranks, in each way that a release took them."""

from contextlib import closing

import pytest

from components.resource_manager import Ledger
from components.resource_manager.capacity import Rank, Share, together
from schemas.limits import Amount

TRIAL = {"limited": Share((500, 64)), "unlimited": Share((700, 32), unlimited=True, cpu_by_use=True)}


@pytest.mark.parametrize(("priority", "cpu"), [(0, 1200), (50, 500)])
@pytest.mark.parametrize("by_name", [False, True])
@pytest.mark.parametrize(("argument", "kind"), [("priority_of", int), ("rank_of", Rank)])
def test_the_usage_of_an_outranked_container_does_not_count(argument, kind, by_name, priority, cpu):
    given = {"limited": kind(priority), "unlimited": kind(0)}.get
    places, names = ((), {argument: given}) if by_name else ((given,), {})
    with closing((ledger := Ledger(None, 0)).database):
        assert ledger.taken("n", TRIAL, *places, **names) == (Amount(cpu=cpu, memory=96), ("unlimited",))
        assert together(ledger.shares("n", TRIAL, *places, **names).values()).cpu == cpu
