"""Generated setups give what they gave under the last two releases, apart from listed differences."""

import pytest

from tests.releases.generated.differences import ALLOWED, unexplained
from tests.releases.generated.lives import STORIES
from tests.releases.generated.setups import FIRST_LIFE, draw, played
from tests.releases.generated.sources import SOURCES
from tests.releases.release import OURS, ROOT

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

SETUPS = [draw(seed) for seed in range(30)]
LIVES = [draw(FIRST_LIFE + turn) for turn in range(len(STORIES))]
FURTHER_SEEDS = [range(30, 45), range(45, 60), range(FIRST_LIFE + len(LIVES), FIRST_LIFE + 30)]

BROKEN_BY_0_7_0 = [
    ("restore_after_s=never", ("memory", "raised", "not raised")),
    ("late before its peak", ("why.episode", True, False)),
    ("a short job", ("scaling/status COMPLETED with more memory", True, False)),
    ("a short job", ("piriscale_scaling_actions_total COMPLETED", True, False)),
    ("a tight preallocation", ("memory", "not raised", "raised")),
]
"""The regressions that 0.7.0 is known to have: a trait of the setup, and how it differs from 0.6.0."""

BROKEN_BY_0_4_0 = [
    ("on a full node", ("cpu", "raised", "raised too little")),
    ("a named metric beside a fast probe", ("cpu", "raised", "not raised")),
    ("a named metric beside a chosen one", ("cpu", "raised", "not raised")),
    ("a redirect to a stream", ("status", 0, 1)),
    ("a redirect to a large page", ("samples", True, False)),
    ("a redirect to a login", ("status", 0, 1)),
    ("a redirect to HTTPS", ("status", 0, 1)),
    ("a redirect to localhost", ("status", 0, 1)),
    ("an excluded route with a star and no series yet", ("samples", True, False)),
    ("an HTTPS probe whose first handshake stalls", ("samples", True, False)),
    ("a job", ("status", 0, 1)),
]
"""The regressions that 0.4.0 is known to have: a trait of the workload, and how it differs from 0.3.0."""


@pytest.fixture(scope="module")
def releases(eighth, ninth):
    return {"0.7.0": eighth, "0.8.0": ninth}


@pytest.fixture(scope="module")
def released(releases):
    return {version: played(release, SETUPS + LIVES, whole=True) for version, release in releases.items()}


@pytest.fixture(scope="module")
def under_0_6_0(seventh):
    return played(seventh, SETUPS + LIVES, whole=True)


@pytest.fixture(scope="module")
def under_0_3_0(fourth):
    return played(fourth, SETUPS)


@pytest.fixture(scope="module")
def under_0_4_0(fifth):
    return played(fifth, SETUPS)


def assert_only_allowed_differences(setups, released, *, whole=True):
    ours = played(OURS, setups, whole=whole)
    faults = [
        f"against {version}, {one}"
        for version, theirs in released.items()
        for one in unexplained(version, setups, theirs, ours)
    ]
    assert not faults, "\n".join([*faults, "To see a seed, run: python -m tests.releases.generated SEED"])


def test_this_code_differs_from_the_last_two_releases_only_as_listed(released):
    assert_only_allowed_differences(SETUPS + LIVES, released)


@pytest.mark.extended
@pytest.mark.parametrize("seeds", FURTHER_SEEDS, ids=lambda seeds: f"from-{seeds.start}")
def test_also_with_further_seeds(releases, seeds):
    setups = [draw(seed) for seed in seeds]
    released = {version: played(one, setups, whole=True) for version, one in releases.items()}
    assert_only_allowed_differences(setups, released)


@pytest.mark.extended
def test_also_from_the_first_release_with_a_watcher(under_0_6_0):
    assert_only_allowed_differences(SETUPS + LIVES, {"0.6.0": under_0_6_0})


@pytest.mark.extended
def test_also_from_earlier_releases(under_0_3_0, under_0_4_0, sixth):
    released = {"0.3.0": under_0_3_0, "0.4.0": under_0_4_0, "0.5.0": played(sixth, SETUPS)}
    assert_only_allowed_differences(SETUPS, released, whole=False)


@pytest.mark.extended
def test_the_comparison_finds_each_regression_of_0_4_0(under_0_3_0, under_0_4_0):
    found = unexplained("0.3.0", SETUPS, under_0_3_0, under_0_4_0)
    missed = [
        (trait, change)
        for trait, change in BROKEN_BY_0_4_0
        if not any(one.has(trait) and one.change == change for one in found)
    ]
    assert missed == []


@pytest.mark.extended
def test_the_comparison_finds_each_regression_of_0_7_0(under_0_6_0, eighth):
    found = unexplained("0.6.0", LIVES, under_0_6_0, played(eighth, LIVES, whole=True))
    missed = [
        (trait, change)
        for trait, change in BROKEN_BY_0_7_0
        if not any(one.anybody_has(trait) and one.change == change for one in found)
    ]
    assert missed == []


def test_each_kind_of_source_is_compared_with_both_releases(released):
    compared = [setup for setup in SETUPS if all(setup["seed"] in runs for runs in released.values())]
    assert {trait for setup in compared for one in setup["workloads"] for trait in one["traits"]} >= SOURCES.keys()


def test_each_changed_default_is_on_the_upgrade_page():
    page = "".join(file.read_text() for file in ROOT.glob("components/docs/upgrading*.md"))
    assert [one.key for one in ALLOWED if one.key not in page] == []
