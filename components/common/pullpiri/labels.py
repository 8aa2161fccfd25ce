"""The labels of Pullpiri's models. Pullpiri drops them, so they never reach a container by themselves.

An agent that has the models reports their labels. For any other agent the control plane adds them.
"""

import logging

from components.common.label_scope import combine, protections, with_warning, without
from components.common.settings import Settings
from schemas.labels import OwnPolicy
from schemas.node import ContainerReport

_log = logging.getLogger(__name__)


def with_model_labels(settings: Settings) -> Settings:
    """The settings with the labels of the models that this machine has. What it lacks is logged."""
    labels: dict[str, OwnPolicy] = {}
    for path in settings.pullpiri.models:
        from components.common.pullpiri.models import ModelError, read_models  # noqa: PLC0415 - loads YAML

        try:
            labels |= {name: one.labels for name, one in read_models([path], lambda _warning: None).items()}
        except ModelError as error:
            _log.warning("the labels of these models are not read here: %s", error)
    return settings.labelled(labels)


def labels_of(settings: Settings, container: ContainerReport) -> OwnPolicy | None:
    """The labels of a reported container, with those of its model."""
    own, model = container.policy, settings.model_labels.get(container.workload_id)
    if model is None:
        return own
    if own is not None and own.from_model:
        return combine(own, protections(model))  # the agent's copy may be older
    for source in ("probe", "prometheus"):
        if getattr(model, source):
            text = "it is not read, since the node's agent lacks the model; add it to [pullpiri] models there"
            model = with_warning(model, source, text)
    if model.name and own is not None and own.name == container.model:  # the agent only derived that name
        own = without(own, ["name"])
    return combine(own, model)
