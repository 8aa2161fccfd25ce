"""Each case is told from its twins, and the releases show which answers are promised."""

import pytest

from tests.releases.release import OURS, VERSIONS
from tests.releases.twins.table import PAIRS, answers

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900), pytest.mark.parametrize("pair", PAIRS)]

EXTENDED = pytest.mark.extended
RELEASES = [pytest.param("eighth", marks=EXTENDED), pytest.param("ninth", marks=EXTENDED), "tenth", "eleventh"]


def numbers(version):
    return [int(part) for part in version.split(".")]


def assert_right(release, scenes, seeds):
    assert answers(release, scenes, seeds) == {one.name: [one.answer] * len(seeds) for one in scenes}


@pytest.mark.parametrize("seeds", [range(2), pytest.param(range(2, 12), marks=EXTENDED)], ids=["first", "further"])
def test_this_code_gives_the_right_answer_for_a_case_and_for_its_twins(pair, seeds):
    assert_right(OURS, PAIRS[pair].scenes, seeds)


@pytest.mark.parametrize("name", RELEASES)
def test_a_release_gives_the_same_answers_except_for_its_known_faults(request, pair, name):
    release = request.getfixturevalue(name)
    version = VERSIONS[release.name]
    scenes = [one for one in PAIRS[pair].scenes if numbers(one.since) <= numbers(version)]
    found = answers(release, scenes, [0])
    wrong = {one.name for one in scenes if found[one.name] != [one.answer]}
    assert wrong == {one.name for one in scenes if version in one.wrong_in}, found
