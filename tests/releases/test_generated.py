"""Generated setups give what they gave under the last two releases, apart from listed differences."""

import pytest

from tests.releases.generated import lives, runs
from tests.releases.generated.differences import ALLOWED, Difference, unexplained
from tests.releases.generated.setups import FIRST_LIFE, FIRST_RUNS, draw, played
from tests.releases.generated.sources import SOURCES
from tests.releases.release import OURS, ROOT

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

SETUPS = [draw(seed) for seed in range(30)]
LIVES = [draw(FIRST_LIFE + turn) for turn in range(len(lives.STORIES))]
RUNS = [draw(FIRST_RUNS + turn) for turn in range(len(runs.STORIES))]
FURTHER_SEEDS = [range(30, 45), range(45, 60), range(FIRST_LIFE + len(LIVES), FIRST_LIFE + 30)]
FURTHER_SEEDS += [range(FIRST_RUNS + len(RUNS), FIRST_RUNS + 3 * len(RUNS))]

BROKEN_BY_0_8_0 = [
    ("it loads data and holds it", ("advised memory", 280, 64)),
    ("it is only observed, and killed", ("advised memory", 128, 64)),
    ("it needs what the others in its pod leave", ("failed runs", 1, 3)),
    ("its heap is a share of its limit", ("failed runs", 1, 3)),
    ("it keeps its raise beside a preallocation", ("memory", "raised", "not raised")),
    ("it streams a file at its own pace", ("memory", "not raised", "raised")),
    ("a leak that pauses", ("leak", True, False)),
]
"""The regressions that 0.8.0 is known to have: a trait of the workload, and how it differs from 0.7.0."""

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
def releases(tenth, eleventh):
    return {"0.9.0": tenth, "0.10.0": eleventh}


@pytest.fixture(scope="module")
def released(releases):
    return {version: played(release, SETUPS + LIVES + RUNS, whole=True) for version, release in releases.items()}


@pytest.fixture(scope="module")
def under_0_8_0(ninth):
    return played(ninth, SETUPS + LIVES + RUNS, whole=True)


@pytest.fixture(scope="module")
def under_0_7_0(eighth):
    return played(eighth, SETUPS + LIVES + RUNS, whole=True)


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


def missed(regressions, found, has=Difference.has):
    return [
        known for known in regressions if not any(has(one, known[0]) and one.change == known[1] for one in found)
    ]


def test_this_code_differs_from_the_last_two_releases_only_as_listed(released):
    assert_only_allowed_differences(SETUPS + LIVES + RUNS, released)


@pytest.mark.extended
@pytest.mark.parametrize("seeds", FURTHER_SEEDS, ids=lambda seeds: f"from-{seeds.start}")
def test_also_with_further_seeds(releases, seeds):
    setups = [draw(seed) for seed in seeds]
    released = {version: played(one, setups, whole=True) for version, one in releases.items()}
    assert_only_allowed_differences(setups, released)


@pytest.mark.extended
def test_also_from_the_first_releases_with_a_watcher(under_0_6_0, under_0_7_0, under_0_8_0):
    released = {"0.6.0": under_0_6_0, "0.7.0": under_0_7_0, "0.8.0": under_0_8_0}
    assert_only_allowed_differences(SETUPS + LIVES + RUNS, released)


@pytest.mark.extended
def test_also_from_earlier_releases(under_0_3_0, under_0_4_0, sixth):
    released = {"0.3.0": under_0_3_0, "0.4.0": under_0_4_0, "0.5.0": played(sixth, SETUPS)}
    assert_only_allowed_differences(SETUPS, released, whole=False)


@pytest.mark.extended
def test_the_comparison_finds_each_regression_of_0_4_0(under_0_3_0, under_0_4_0):
    assert missed(BROKEN_BY_0_4_0, unexplained("0.3.0", SETUPS, under_0_3_0, under_0_4_0)) == []


@pytest.mark.extended
def test_the_comparison_finds_each_regression_of_0_8_0(under_0_7_0, under_0_8_0):
    assert missed(BROKEN_BY_0_8_0, unexplained("0.7.0", RUNS, under_0_7_0, under_0_8_0)) == []


@pytest.mark.extended
def test_the_comparison_finds_each_regression_of_0_7_0(under_0_6_0, under_0_7_0):
    found = unexplained("0.6.0", LIVES, under_0_6_0, under_0_7_0)
    assert missed(BROKEN_BY_0_7_0, found, has=Difference.anybody_has) == []


def test_each_kind_of_source_is_compared_with_both_releases(released):
    compared = [setup for setup in SETUPS if all(setup["seed"] in theirs for theirs in released.values())]
    assert {trait for setup in compared for one in setup["workloads"] for trait in one["traits"]} >= SOURCES.keys()


def test_each_changed_default_is_on_the_upgrade_page():
    page = "".join(file.read_text() for file in ROOT.glob("components/docs/upgrading*.md"))
    assert [one.key for one in ALLOWED if one.key not in page] == []
