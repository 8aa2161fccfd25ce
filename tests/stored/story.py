"""What happens before a release's files are recorded. The tests expect exactly this in them."""

from pathlib import Path

from tests.fixtures.up import toml

NODE = "hpc-1"
CREATED = {"cpu_limit": 150, "memory_limit": 64}
"""The limits with which each container but `late` is created."""
LATE_CPU = 50
"""The CPU limit with which `late` is created. It is raised for a missed threshold, and keeps that raise."""
RESTORE_AFTER_S = 600
BY_HAND = {"cpu_limit": 250, "memory_limit": 96}
"""What the action `by-hand` gives to `manual`."""
TOO_MUCH = {"cpu_limit": 999_000}
"""What the action `too-much` asks for `manual`."""
INTERRUPTED = {"cpu_limit": 175}
"""What the action `interrupted` asks for `writing`. The agent is killed while Podman has that request."""
MODE, PARKED_CPU = "parking", 120
"""The mode of the vehicle, and the maximum of `media` in it."""
JOB_SHARES = 512
"""The weight with which the background job `job` is created, alone in its pod."""
UPDATED_CPU = 100
"""The CPU limit with which `updated` is created anew after its memory peak."""
SLOW_MS, FAST_MS = 900, 20


def sections(folder: Path) -> dict:
    """The configuration of a system that keeps its data in `folder`."""
    return {
        "node_agent": {
            "node": NODE,
            "state_dir": str(folder / "agent"),
            "call_timeout_s": 60,
        },
        "monitoring": {
            "repeat_s": 1,
            "thresholds": [
                {"workload": name, "latency_ms": 300, "cpu_percent": 1000} for name in ("late", "paused", "killed")
            ],
        },
        "policy": [
            {"workload": "late", "cooldown_s": 0, "restore_after_s": RESTORE_AFTER_S, "max": {"cpu": "100m"}},
            {"workload": "paused"},
            {"workload": "killed", "max": {"memory": "64Mi"}},
            {"workload": "media", "mode": MODE, "max": {"cpu": f"{PARKED_CPU}m"}},
        ],
        **{
            name: {"database": str(folder / f"{name}.sqlite3")}
            for name in ("policy_manager", "action_controller", "resource_manager")
        },
    }


def write_configuration(file: Path, content: dict) -> Path:
    file.write_text(toml(content))
    return file
