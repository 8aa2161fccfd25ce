"""Each way to deploy a service gets the same protection, under systemd on the emulated board."""

import pytest

from tests.fixtures.deployments import WAYS, expected
from tests.requirements import require
from tests.vm.board import booted
from tests.vm.fleet import can_build

pytestmark = [pytest.mark.slow, pytest.mark.timeout(2400)]

ROWS = [
    ("run", "root"),
    *((name, "root") for name, way in WAYS.items() if way.needs_systemd),
    *((name, "rootless") for name in ("limited-pod", "scale-unit")),
]
"""The rootless rows must stay last, because the user's piriscale replaces that of root."""


@pytest.fixture(scope="module")
def board(tmp_path_factory):
    require(can_build() is None, can_build() or "")
    with booted(tmp_path_factory.mktemp("board")) as running:
        yield running


@pytest.fixture(scope="module")
def rootless(board):
    board.play("deployments.hand_over_to_user")


@pytest.mark.parametrize(("way", "user"), ROWS)
def test_a_peak_that_fits_is_served_and_any_other_is_explained_by_its_bound(board, request, way, user):
    if user == "rootless":
        request.getfixturevalue("rootless")
    played = board.play("deployments.deploy", way=way, rootless=user == "rootless")
    assert played["found"] == expected(way), played["log"]
