"""A release's configuration and labels mean what they meant, and a changed default is on the upgrade page."""

import re

import pytest

from tests.releases.release import (
    EIGHTH,
    ELEVENTH,
    FIFTH,
    FIRST,
    FOURTH,
    NINTH,
    OURS,
    ROOT,
    SECOND,
    SEVENTH,
    SIXTH,
    TENTH,
    THIRD,
)

pytestmark = pytest.mark.slow

LABELS = {
    "enabled": "true",
    "latency-ms": "300",
    "cpu-min": "500m",
    "cpu-max": "2",
    "memory-min": "512M",
    "memory-max": "2Gi",
    "factor": "1.5",
    "priority": "80",
    "lend": "true",
    "startup-cpu": "1.5",
    "startup-s": "20",
}
LABELS_OF_THIRD = {
    "reclaim": "false",
    "observe": "true",
    "fps-min": "25",
    "throughput-min": "20",
    "probe": ":8080/health",
    "prometheus": ":9100/metrics",
    "metric": "request_seconds",
}
LABELS_OF_FOURTH = {"name": "nav", "container": "router", "depends-on": "tiles,db-*", "scale-unit": "true"}
LABELS_OF_FIFTH = {"class": "background", "probe": "grpc://:50051", "prometheus": "https://:9100/metrics"}
LABELS_OF_SIXTH = {"preallocate": "memory"}
KNOWN_LABELS = {
    SECOND: LABELS,
    THIRD: LABELS | LABELS_OF_THIRD,
    FOURTH: LABELS | LABELS_OF_THIRD | LABELS_OF_FOURTH,
    FIFTH: LABELS | LABELS_OF_THIRD | LABELS_OF_FOURTH | LABELS_OF_FIFTH,
    SIXTH: LABELS | LABELS_OF_THIRD | LABELS_OF_FOURTH | LABELS_OF_FIFTH | LABELS_OF_SIXTH,
}
KNOWN_LABELS[SEVENTH] = KNOWN_LABELS[EIGHTH] = KNOWN_LABELS[NINTH] = KNOWN_LABELS[SIXTH] | {"instant": "false"}
KNOWN_LABELS[TENTH] = KNOWN_LABELS[ELEVENTH] = KNOWN_LABELS[NINTH] | {"raise-on": "throttling"}
ENTRIES_OF_FIFTH = """
[[monitoring.thresholds]]
workload = "nav"
latency_ms = 300
throughput_min = 20
fps_min = 25
above = { lag_us = 5 }
below = { hits = 5 }

[[policy]]
workload = "nav"
class = "service"
observe = true
cpu_percent = 70
memory_percent = 75
throttled_percent = 20
pressure_percent = 25
factor = 1.5
min = { cpu = "100m" }
max = { cpu = "4", memory = "4Gi" }
baseline = { cpu = "500m" }
max_memory_factor = "off"
max_shares = 4096
restore_after_s = 60
cooldown_s = 5
patience = 2
undo = false
priority = 80
reclaim = false
lend = true
depends_on = ["tiles"]
scale_unit = true
startup = { cpu = "2", for_s = 30 }

[[source]]
workload = "nav"
probe = "https://127.0.0.1:8443/health"
verify = false
accept = [302]
interval_s = 2
"""
ENTRIES = {FIFTH: ENTRIES_OF_FIFTH, SIXTH: ENTRIES_OF_FIFTH.replace("lend =", 'preallocate = "cpu"\nlend =')}
"""Since 0.4.0 the example has no entries, and the page lists their keys in a table."""
ENTRIES[SEVENTH] = ENTRIES[EIGHTH] = ENTRIES[SIXTH].replace("lend =", "instant = false\nlend =")
ENTRIES[NINTH] = ENTRIES[EIGHTH]
ENTRIES[TENTH] = ENTRIES[ELEVENTH] = ENTRIES[NINTH].replace("lend =", 'raise_on = "throttling"\nlend =')


def differences(before, now, path=""):
    """The keys of `before` that have another value `now`. New keys do not count."""
    if isinstance(before, list) and isinstance(now, list) and len(before) == len(now):
        return [key for pair in zip(before, now, strict=True) for key in differences(*pair, path)]
    if isinstance(before, dict) and isinstance(now, dict):
        return [key for name in before for key in differences(before[name], now.get(name, ...), f"{path}.{name}")]
    return [] if before == now else [path]


def test_the_example_with_every_key_means_the_same(mixable, tmp_path):
    (page,) = (*mixable.folder.rglob("configuration.md"), *mixable.folder.rglob("reference.md"))
    example = page.read_text().split("```toml")[1].split("```")[0]
    example += ENTRIES.get(mixable.name, "")
    optional = r"(?m)^# (?=(mode|data_dir|podman_url|state_dir|node|database|restore_after_s|max_factor|names) = )"
    (file := tmp_path / "piriscale.toml").write_text(re.sub(optional, "", example))
    before = mixable.probe("settings", [str(file)])
    assert before["policy"][0]["restore_after_s"] == (600 if mixable.name == SECOND else 60)
    assert differences(before, OURS.probe("settings", [str(file), before])) == []


def test_each_changed_default_is_on_the_upgrade_page(release, tmp_path):
    (file := tmp_path / "piriscale.toml").write_text('[[policy]]\n[[monitoring.thresholds]]\nworkload = "*"\n')
    before = release.probe("settings", [str(file)])
    changed = differences(before, OURS.probe("settings", [str(file), before]))
    page = "".join(file.read_text() for file in ROOT.glob("components/docs/upgrading*.md"))
    assert release.name not in (FIRST, SECOND) or ".policy.restore_after_s" in changed
    assert [key for key in changed if f"{key.rpartition('.')[2]} = " not in page] == []


def test_labels_mean_the_same(mixable):
    labels = {f"piriscale.{name}": value for name, value in KNOWN_LABELS[mixable.name].items()}
    before = mixable.probe("labels", labels)
    before.pop("warnings", None)
    assert len(before) == len(labels)
    assert differences(before, OURS.probe("labels", labels)) == []
