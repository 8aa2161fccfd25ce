"""`Ledger.shares` and `Ledger.taken` count by the ranks that they are given."""

from contextlib import closing

import pytest

from components.resource_manager import Ledger
from components.resource_manager.capacity import Rank, Share, together
from schemas.limits import Amount

TRIAL = {"limited": Share((500, 64)), "unlimited": Share((700, 32), unlimited=True, cpu_by_use=True)}


@pytest.mark.parametrize(("priority", "cpu"), [(0, 1200), (50, 500)])
def test_the_usage_of_an_outranked_container_does_not_count(priority, cpu):
    rank_of = {"limited": Rank(priority), "unlimited": Rank(0)}.get
    with closing((ledger := Ledger(None, 0)).database):
        assert ledger.taken("n", TRIAL, rank_of) == (Amount(cpu=cpu, memory=96), ("unlimited",))
        assert together(ledger.shares("n", TRIAL, rank_of).values()).cpu == cpu
