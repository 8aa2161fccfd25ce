"""A model that takes the advice of `recommend` keeps the maxima that `max_factor` gave its containers."""

import re
import tomllib
from contextlib import closing

import pytest
import yaml

from components.cli.advice.fit import Nodes
from components.cli.advice.pasting import print_to_paste
from components.cli.advice.spelling import Format
from components.config.labels.merging import policy_for
from components.config.pullpiri.policies import with_models
from components.config.settings import Settings
from schemas.limits import Amount, Limits
from schemas.messages.node import MODEL_LABEL, Deployment
from schemas.messages.sizing import Recommendation
from tests.integration.queues import QueueVehicle

SIZES = {"map": (400, 256), "db": (600, 512)}
BEFORE = {name: Limits(cpu_limit=3 * cpu, memory_limit=3 * mib) for name, (cpu, mib) in SIZES.items()}


@pytest.fixture
def advised(tmp_path, capsys):
    """Runs a model and applies the advice. Returns each container's maxima, and the labels that were added."""
    listed = {"models": [file := tmp_path / "nav.yaml"], "max_factor": 3}

    def write(sizes, labels):
        containers = [
            {"name": name, "resources": {"limits": {"cpu": str(cpu / 1000), "memory": f"{mib}Mi"}}}
            for name, (cpu, mib) in sizes.items()
        ]
        metadata = {"name": "nav", "labels": labels}
        file.write_text(
            yaml.safe_dump({"kind": "Model", "metadata": metadata, "spec": {"containers": containers}})
        )

    def run(labels, policy):
        write(SIZES, labels)
        with closing(QueueVehicle(pullpiri=listed, policy=policy)) as car:
            for name, (cpu, mib) in SIZES.items():
                car.runtime.add(
                    f"nav_{name}", Limits(cpu_limit=cpu, memory_limit=mib), labels={MODEL_LABEL: "nav"}
                )
                car.runtime.set_usage(f"nav_{name}", Amount(cpu=20, memory=20))
            car.changed()
            car.wait(10)
            return {name: car.all(Recommendation, f"nav_{name}")[-1] for name in SIZES}

    def apply(labels, **classes):
        policy = [{"workload": f"nav_{name}", "class": classes.get(name, "service")} for name in SIZES]
        told = run(labels, policy)
        assert told["map"].recommended.cpu_limit < SIZES["map"][0]
        chosen = [
            one.model_copy(update={"deployment": Deployment(tool="pullpiri", name="nav", member=name)})
            for name, one in told.items()
        ]
        print_to_paste(Format.PULLPIRI, chosen, Nodes(chosen), ())
        text = capsys.readouterr().out
        added = yaml.safe_load(text).get("metadata", {}).get("labels", {})
        for entry in policy:
            if found := re.search(rf"of {entry['workload']} alone.*\n(?:#  .*\n)*?#   (max = .*)", text):
                entry.update(tomllib.loads(found[1]))
        write(
            {name: (one.recommended.cpu_limit, one.recommended.memory_limit) for name, one in told.items()},
            labels | added,
        )
        settings = with_models(Settings.model_validate({"pullpiri": listed, "policy": policy}))
        return {
            name: policy_for(settings, f"nav_{name}", settings.model_labels.get(f"nav_{name}")).max
            for name in SIZES
        }, added

    return apply


def test_the_labels_keep_the_maxima_of_cpu_and_memory(advised):
    maxima, labels = advised({})
    assert maxima == dict.fromkeys(SIZES, BEFORE["db"])
    assert labels.keys() == {"piriscale.cpu-max", "piriscale.memory-max"}


@pytest.mark.parametrize("named", SIZES)
def test_a_member_that_the_labels_do_not_mean_keeps_its_maxima_in_its_policy(advised, named):
    assert advised({"piriscale.container": named})[0] == BEFORE


def test_a_job_gets_no_written_cpu_maximum_with_which_it_would_borrow(advised):
    maxima, labels = advised({}, db="background")
    assert "piriscale.cpu-max" not in labels
    assert maxima["map"].cpu_limit == BEFORE["map"].cpu_limit
