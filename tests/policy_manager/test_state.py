"""What PolicyManager knows of its open actions."""

from components.common.component import Instant
from components.common.repeater import Repeater
from components.common.settings import Settings
from components.policy_manager.decision import Scale
from components.policy_manager.journal import Change, Journal
from components.policy_manager.state import State
from schemas.enums import CauseType
from schemas.limits import Limits


def test_a_workload_stays_blocked_when_a_return_ends_before_its_older_action() -> None:
    state, key, now = State(Settings(), Journal(None), str, Repeater()), ("n1", "w1"), Instant(0.0, 0)
    scale = Scale(Limits(cpu_limit=1000), Limits(cpu_limit=500), None)
    older, back = (state.own_action(key, cause, scale, now) for cause in (CauseType.RESTORE, CauseType.RETURN))
    state.commit(Change(begins=(older, back)), now)

    state.commit(Change(ends=back), now)
    assert state.blocked(key)

    state.commit(Change(ends=older), now)
    assert not state.blocked(key)
