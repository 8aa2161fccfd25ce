"""The simulation is worth something: take one rule of the protocol out of the code, and an invariant fails.

Only `.ci/run all` runs the simulations. Whoever changes a quoted line changes its rule here.
The scheduler's rules are not among these: `tests/node_agent/scheduler/` has them as tables of decisions.
"""

import ast
import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.simulation.doubt.cast import Cast
from tests.simulation.scenes import scene_of
from tests.simulation.services import has_services

ROOT = Path(__file__).parents[3]
SEEDS = 400
"""At most so many are tried; the run ends at the first violation."""


class Rule(NamedTuple):
    without_it: str
    file: str
    """In components/."""
    function: str
    old: str
    """Once in that function, as `ast.unparse` writes it: on one line, with single quotes."""
    new: str
    scene: str = ""
    """The scene that is likely to notice it. Its seeds are tried first."""
    needs_services: bool = False
    """Whether only the seeds with MonitoringServer can notice it."""
    story: str = ""
    """Only the seeds with this story in `doubt/cast.py` are tried."""
    invariant: str = ""
    """The number of the invariant that must notice it."""


RULES = {
    "owners-revision": Rule(
        "a limit returns to something else than ResourceManager's baseline",
        "policy_manager/inputs/marks.py",
        "baselines",
        "known.value if is_ours else limit",
        "mark.limit // 2 if mark else limit",
    ),
    "base-generation": Rule(
        "what was decided on an old generation is granted",
        "resource_manager/actions/admission.py",
        "_refuse_limits",
        "request.base_generation is not None and request.base_generation != generation",
        "False",
    ),
    "one-open-row": Rule(
        "an action is granted while another is under way",
        "resource_manager/actions/admission.py",
        "_refuse_limits",
        "other is not None and other.action_id != request.action_id",
        "False",
    ),
    "reservation-counts": Rule(
        "a grant holds no room until it is recorded",
        "resource_manager/records.py",
        "counts",
        "self.stage is not Stage.CLOSED",
        "self.stage in (Stage.RECORDED, Stage.ROLLING_BACK)",
    ),
    "rollback-counts": Rule(
        "the rollback of an action takes no room",
        "resource_manager/capacity.py",
        "_possible_amounts",
        "sources.append(_counted_amounts(row.rollback, record, row.rollback_unlimited))",
        "pass",
    ),
    "borrower-yields": Rule(
        "a background job borrows though its weight does not count",
        "resource_manager/reports/borrowing.py",
        "_why_not",
        "_is_promised(work, other)",
        "False",
    ),
    "lease-ends": Rule(
        "a reservation never ends",
        "resource_manager/completion.py",
        "_expire_lease",
        "now < until",
        "True",
    ),
    "lost-ledger-waits": Rule(
        "a ledger in place of a lost one grants at once",
        "resource_manager/actions/admission.py",
        "_refuse_limits",
        "work.ledger.replaces_lost",
        "False",
    ),
    "generations-stay": Rule(
        "a generation is forgotten with its container",
        "resource_manager/store/ledger.py",
        "save",
        "record.generation > self.last_generation(record.key)",
        "False",
    ),
    "rollback-to-synchronized": Rule(
        "a rollback goes to what is in force, not to what was synchronized last",
        "resource_manager/actions/recording.py",
        "rollback_of",
        "settled[name]",
        "present[name] if name in present else KINDS[name].none(total)",
    ),
    "only-newer-replaces": Rule(
        "an older observation replaces a newer one",
        "resource_manager/store/unit_of_work.py",
        "is_newer",
        "stamp > record.stamp",
        "True",
    ),
    "other-image-other-workload": Rule(
        "limits of one image are given to another",
        "resource_manager/ownership/creation.py",
        "release_if_recreated",
        "other_image and container.runtime_id != record.runtime_id",
        "False",
    ),
    "rebuilt-from-retained": Rule(
        "a lost ledger learns nothing from the retained states",
        "resource_manager/reports/retained.py",
        "take_over",
        "received.desired is None",
        "True",
    ),
    "one-action-at-a-time": Rule(
        "an action starts while another is under way",
        "action_controller/controller.py",
        "_admit",
        "lane.append(task)",
        "lane.insert(0, task)",
    ),
    "ended-stays-ended": Rule(
        "an action that ended begins anew when it comes again",
        "action_controller/controller.py",
        "_accept",
        "known is not None",
        "False",
    ),
    "accepted-written-first": Rule(
        "an action is accepted though it could not be written down",
        "action_controller/controller.py",
        "_accept",
        "self._journal.accept(action, now.epoch_ms, sent_name)",
        "pass",
    ),
    "fenced": Rule(
        "whatever comes is carried out, in the order it comes",
        "node_agent/updating/commands.py",
        "_check_fence",
        "known is None or fence.key > known.fence.key",
        "True",
    ),
    "boot-of-command": Rule(
        "a command for another boot is carried out",
        "node_agent/updating/commands.py",
        "request",
        "request.boot_id is not None and request.boot_id != self._boot_id",
        "False",
    ),
    "memory-not-below-use": Rule(
        "memory is lowered below what is in use",
        "node_agent/cgroup/kinds.py",
        "_below_use",
        "falls and wanted < needed + margin_mib",
        "False",
    ),
    "busy-waits": Rule(
        "a write begins while an earlier one may still take effect",
        "node_agent/updating/write_queue.py",
        "_must_wait",
        "(write.order.runtime_id or id_of(write.name)) in self._settling",
        "False",
    ),
    "overtaken-raise-is-refused": Rule(
        "an ordinary raise is written although an instant one has taken its capacity",
        "node_agent/permit/claims.py",
        "_lacks",
        "state['changed_at'] is None",
        "True",
        "peak_overtakes_a_raise",
    ),
    "instant-change-is-kept": Rule(
        "an update undoes an instant raise that it did not know of",
        "node_agent/permit/claims.py",
        "resolve",
        "max(target, instant)",
        "target",
        "peak_meets_a_write",
    ),
    "noted-before-written": Rule(
        "an instant change is written before it is noted",
        "node_agent/watcher/executor.py",
        "_note_and_write",
        "shared['changed_at'] = now",
        "shared['changed_at'] = now; pool.cgroups[container_id].set_limit(name, after)",
        "death_before_the_record",
    ),
    "call-waits-for-growth": Rule(
        "Podman is called while a container outgrows its limit",
        "node_agent/permit/claims.py",
        "could_outgrow",
        "growth is None",
        "True",
        "calls_meet_growth",
    ),
    "systemd-learns-of-raises": Rule(
        "systemd undoes a raise",
        "node_agent/permit/scopes.py",
        "changed",
        "self.protect({container_id}, now)",
        "[]",
        "systemd_reloads_during_peaks",
    ),
    "systemd-learns-of-decreases": Rule(
        "systemd undoes a decrease",
        "node_agent/permit/scopes.py",
        "_protect_lowered",
        "self.protect(lowered, now)",
        "[]",
        "systemd_reloads_during_peaks",
    ),
    "settled-claim-ends": Rule(
        "a container gives nothing long after a broken call",
        "node_agent/updating/write_queue.py",
        "over",
        "if self._pool is not None",
        "if False",
        "peaks_overlap",
    ),
    "calm-has-a-beginning": Rule(
        "a service stays late after a throttled start",
        "monitoring_server/ending.py",
        "late_until",
        "episode.calm_since or now",
        "now",
        needs_services=True,
    ),
    "only-jobs-stay-at-baseline": Rule(
        "a late service is kept at its baseline, like a job on a busy node",
        "policy_manager/rules/ranges.py",
        "_cpu_ceilings",
        "facts.starved and (not facts.service)",
        "True",
        needs_services=True,
    ),
    "unlabelled-usage-yields": Rule(
        "the usage of an unlabelled container keeps a late service at its limit",
        "config/ranking.py",
        "yields_to",
        "other.is_late or self.is_greedy",
        "self.is_greedy",
        story="peak",
    ),
    "slow-mean-keeps-its-raise": Rule(
        "a raise is taken back that has only stopped the fall of a long mean",
        "policy_manager/rules/verdict.py",
        "_judge",
        "is_shown or bool(open_doubt)",
        "reading.better_than(before)",
        story="slow mean",
        invariant="42",
    ),
    "overtaken-raise-is-judged": Rule(
        "only the weight is judged if the watcher has made the raise of an action for both",
        "policy_manager/rules/episodes.py",
        "overtaken",
        ".keys() - {WEIGHT}",
        ".keys()",
        story="slow mean",
        invariant="42",
    ),
    "silence-ends-no-series": Rule(
        "the series of a service without requests ends",
        "monitoring_server/exposition.py",
        "_workloads",
        "if workload.windows and workload.measured",
        "if workload.windows and workload.measured and not silent[key]",
        story="peak",
        invariant="43",
    ),
    "advice-covers-the-usage": Rule(
        "a guess of the threads lowers the advice below the usage",
        "sizing/run.py",
        "cpu_need",
        "threads.from_mean(span.work / span.seconds)",
        "1",
        story="peak",
        invariant="43",
    ),
    "synced-before-said": Rule(
        "what a turn says leaves before its changes are on disk",
        "runtime/shell/outbox.py",
        "send",
        "self._component.sync()",
        "pass",
    ),
    "acknowledged-after-effect": Rule(
        "a message is acknowledged before it is handled",
        "runtime/shell/dispatch.py",
        "_take",
        "self._route(self._decoded(delivery), delivery)",
        "self._outbox._bus.ack(delivery); self._route(self._decoded(delivery), delivery); return",
    ),
}


def seeds_for(rule):
    if rule.story:
        return [seed for seed in range(2, SEEDS + 1, 4) if Cast(seed).story == rule.story]
    seeds = [seed for seed in range(1, SEEDS + 1) if has_services(seed) or not rule.needs_services]
    likely = [seed for seed in seeds if (scene := scene_of(seed)) and scene.script.__name__ == rule.scene]
    assert likely or not rule.scene, f"there is no scene {rule.scene}"
    return [*likely, *(seed for seed in seeds if seed not in likely)]


def without(rule, source):
    """The source of a module without a rule."""
    tree = ast.parse(source)
    functions = [
        node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef) and node.name == rule.function
    ]
    found = sum(ast.unparse(function).count(rule.old) for function in functions)
    assert found == 1, f"{rule.old!r} is {found} times in {rule.function} of {rule.file}: quote it as it is now"
    for function in functions:
        function.body = ast.parse(ast.unparse(function).replace(rule.old, rule.new)).body[0].body
    return ast.unparse(tree)


@pytest.mark.parametrize("rule", RULES.values(), ids=RULES)
def test_a_rule_quotes_the_source_as_it_is(rule: Rule) -> None:
    without(rule, (ROOT / "components" / rule.file).read_text(encoding="utf-8"))


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("rule", RULES.values(), ids=RULES)
def test_the_simulation_notices_that_a_rule_is_gone(rule, tmp_path):
    components = shutil.copytree(ROOT / "components", tmp_path / "components")
    file = components / rule.file
    file.write_text(without(rule, file.read_text(encoding="utf-8")), encoding="utf-8")

    done = subprocess.run(
        [sys.executable, "-m", "tests.simulation", "--seed", *map(str, seeds_for(rule))],
        cwd=tmp_path,  # comes first in sys.path
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        check=False,
    )

    noticed = f"VIOLATED invariant {rule.invariant}" in done.stdout
    assert noticed, f"nothing noticed that {rule.without_it}\n{done.stdout[-500:]}{done.stderr}"
    assert done.returncode == 1
    assert "replay: " in done.stdout, "it says how to see it again"
    for error in ("NameError", "AttributeError", "TypeError"):
        assert error not in done.stdout, f"{rule.new!r} does not fit the code any more, so this proves nothing"
