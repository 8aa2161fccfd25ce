"""Each way to deploy a service gets the same protection, under systemd on the emulated board."""

import pytest

from tests.fixtures.deployments import WAYS, expected

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]

AS_ROOT = ["run", *(name for name, way in WAYS.items() if way.needs_systemd)]
ROOTLESS = ["limited-pod", "scale-unit"]


@pytest.fixture(scope="module")
def root(board):
    return board.play("deployments.deploy", ways=AS_ROOT, rootless=False)


@pytest.fixture(scope="module")
def rootless(board):
    """It must come last, because the user's piriscale replaces that of root."""
    board.play("deployments.hand_over_to_user")
    return board.play("deployments.deploy", ways=ROOTLESS, rootless=True)


@pytest.mark.parametrize(
    ("user", "way"), [*(("root", way) for way in AS_ROOT), *(("rootless", way) for way in ROOTLESS)]
)
def test_a_peak_that_fits_is_served_and_any_other_is_explained_by_its_bound(request, user, way):
    played = request.getfixturevalue(user)
    assert played["found"][way] == expected(way), played["log"]
