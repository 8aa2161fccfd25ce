"""What else is started on the broker of a running `up`: it costs `up` one component at most, never the chain."""

import os
from pathlib import Path

from tests.cli.system import NODE, Configuration, configuration, get, running_system, status, until
from tests.requirements import require

MACHINE_ID = "/etc/machine-id"


def _component(settings: Configuration, name: str) -> dict[str, object]:
    return next(one for one in status(settings)["components"] if one["component"] == name)


def _scales(settings: Configuration, cpu: str) -> bool:
    return settings.cli("scale", "sim-1", "--node", NODE, "--cpu", cpu).exit_code == 0


def test_a_second_debug_tap_costs_up_its_own_and_the_chain_goes_on_and_says_so(
    tmp_path: Path, real_processes: None
) -> None:
    with running_system(tmp_path) as settings:
        with settings.child("run", "debug_tap") as second:
            until(lambda: "debug_tap" in str(_component(settings, "resource_manager").get("problem")), "told")
            assert second.running
            assert _scales(settings, "700m")
            assert (get(settings.metrics_port, "/healthz") or (200, ""))[0] == 503

        assert _scales(settings, "800m")


def test_an_agent_of_another_machine_is_refused_while_the_one_of_its_name_lives(
    tmp_path: Path, real_processes: None
) -> None:
    require(os.geteuid() == 0, "to be root, for a machine-id of one's own in a mount namespace")
    elsewhere = tmp_path / "elsewhere"
    elsewhere.mkdir()
    (elsewhere / "machine-id").write_text("9" * 32 + "\n", encoding="ascii")
    without_cards = "mount -t tmpfs none /sys/class/net"
    mounted = f'{without_cards} && mount --bind "{elsewhere}/machine-id" {MACHINE_ID} && exec "$@"'

    with running_system(tmp_path) as settings:
        first = _component(settings, "node_agent")
        other = configuration(elsewhere, url=f"mqtt://127.0.0.1:{settings.broker_port}")
        with other.child("run", "node_agent", within=("unshare", "-m", "sh", "-c", mounted, "-")) as second:
            code = second.finish()

        assert code == 1
        assert f"machine {first['machine']}" in second.err
        assert second.err.count("of machine ") >= 2
        until(lambda: _component(settings, "node_agent")["state"] == "ready", "the first says so again")
        assert _component(settings, "node_agent")["boot_id"] == first["boot_id"]
        assert _scales(settings, "900m")
        assert get(settings.metrics_port, "/healthz") == (200, "ok\n")
