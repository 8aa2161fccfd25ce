"""The exit code of a crashed run is reported with the next run, whatever the snapshots in between could see."""

from dataclasses import replace

import pytest

from components.node_agent.observing.endings import SHOWN_S, Endings
from components.node_agent.observing.observe import ContainerSample, Observation
from components.node_agent.runtime import Container, ContainerState
from schemas.limits import Amount

RUNNING = Container("app", "a1", ContainerState.RUNNING, restarts=True)
CRASHED = replace(RUNNING, state=ContainerState.STOPPED, exit_code=134)


def reported(endings, at, *listed, **more):
    seen = endings.added_to(Observation(1, at, tuple(map(ContainerSample, listed)), Amount(), **more))
    return [(one.container.alive, endings.explained(one, at).container.exit_code) for one in seen.samples]


def test_an_ending_outlasts_the_snapshots_for_which_the_runtime_did_not_answer():
    endings = Endings()
    reported(endings, 0, ended=[CRASHED], complete=False)
    assert reported(endings, SHOWN_S + 1, complete=False) == []
    assert reported(endings, SHOWN_S + 3, RUNNING) == [(True, 134)]


@pytest.mark.parametrize(("had_policy", "code"), [(True, 134), (False, None)])
def test_the_policy_of_the_ended_run_counts_if_the_list_shows_none(had_policy, code):
    ended, listed = replace(CRASHED, restarts=had_policy), replace(RUNNING, restarts=False)
    assert reported(Endings(), 0, listed, ended=[ended]) == [(True, code)]
