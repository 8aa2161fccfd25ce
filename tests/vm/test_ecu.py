"""The scene `ecu` on the emulated board. The tests assert states, and `-s` shows the late seconds."""

import pytest

from tests.vm.guest.board.pipelines import CONTENDERS

pytestmark = [pytest.mark.slow, pytest.mark.timeout(2400)]


@pytest.mark.parametrize(
    ("contender", "stopped"), [*((one, []) for one in CONTENDERS), ("label", [400, 300])], ids=str
)
def test_both_pipelines_catch_up(board, contender, stopped):
    found = board.play("pipelines.ecu", contender=contender, stopped=stopped)
    assert found["caught_up"], found["log"]
