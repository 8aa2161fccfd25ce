"""Each disputed setup of sources gives its right result, and the table knows which releases did not."""

import pytest

from tests.releases.disputed import CASES
from tests.releases.release import NAMES, OURS, VERSIONS

GIVEN = {name: case.given for name, case in CASES.items()}


@pytest.fixture(scope="module")
def ours():
    return OURS.probe("readings", GIVEN)


@pytest.mark.parametrize("name", CASES)
def test_a_disputed_setup_gives_its_right_result(ours, name):
    assert CASES[name].is_right(ours[name]), f"it gives {ours[name]}; right is {CASES[name].right}"


@pytest.mark.slow
@pytest.mark.parametrize("fixture", NAMES[2:])
def test_a_release_fails_exactly_the_setups_that_name_it(request, fixture):
    release = request.getfixturevalue(fixture)
    version, read = VERSIONS[release.name], release.probe("readings", GIVEN)
    surprises = [
        f"{name}: {version} gives {read[name]}; right is {case.right}"
        for name, case in CASES.items()
        if case.is_right(read[name]) == (version in case.wrong_in)
    ]
    assert not surprises, "\n".join(surprises)
