"""The same labels, files and endpoints under each release and under this code: what was read rightly still is."""

from itertools import combinations

import pytest

from tests.pullpiri.garage import NAVIGATION
from tests.releases.disputed import COUNTED, KNOWN, OWN, SCRAPED, histogram
from tests.releases.release import NAMES, OURS, VERSIONS
from tests.releases.test_configuration import LABELS, LABELS_OF_THIRD, differences

pytestmark = pytest.mark.slow


OFFERED = [
    KNOWN,
    OWN,
    histogram("nav_request_ms", 2),
    histogram("nav_server_rpc_us", 3000),
    histogram("lock_ns", 1e6),
    histogram("http_server_duration", 8),
    histogram("grpc_server_handling_seconds", 0.006),
    histogram("flask_http_request_duration_seconds", 0.009),
    "frame_latency_ms 4\n",
    "nav_requests_total 8/s\n",
]


@pytest.fixture(scope="module")
def releases(request):
    """Those that have sources."""
    found = map(request.getfixturevalue, NAMES[2:])
    return {VERSIONS[one.name]: one for one in found} | {"ours": OURS}


def test_files_labels_and_models_add_up_to_the_same_rules(releases, tmp_path):
    (tmp_path / "model.yaml").write_text(NAVIGATION)
    policy = '[[policy]]\nworkload = "nav*"\nobserve = false\npriority = 50\nmax = { cpu = "3" }\n'
    threshold = '[[monitoring.thresholds]]\nworkload = "*"\nlatency_ms = 90\n'
    models = f'[pullpiri]\nmodels = ["{tmp_path}"]\nmax_factor = 4\n'
    for number, text in enumerate(("", policy, threshold, models, policy + threshold + models)):
        (tmp_path / f"{number}.toml").write_text(text)
    every = {f"piriscale.{name}": value for name, value in (LABELS | LABELS_OF_THIRD).items()}
    given = [list(map(str, tmp_path.glob("*.toml"))), [every, *({name: every[name]} for name in every)]]
    *released, ours = (release.probe("rules", given) for release in releases.values())
    assert {one.get("priority") for one in ours if one} == {None, 50, 80}
    assert [differences(theirs, ours) for theirs in released] == [[]] * len(released)


def test_among_any_two_metrics_a_label_reads_what_the_newest_release_that_chose_one_read(releases):
    given = {
        f"{labels}\n{one}{other}": {"labels": labels, "file": "", "offered": one + other}
        for labels in (SCRAPED, COUNTED)
        for one, other in combinations(OFFERED, 2)
    }
    old, new, newest, ours = (
        {name: read["values"] for name, read in releases[version].probe("readings", given).items()}
        for version in ("0.2.0", "0.3.0", "0.10.0", "ours")
    )
    assert sum(bool(old[name]) and not new[name] for name in given) > 20
    assert ours == {name: newest[name] or new[name] or old[name] for name in given}
