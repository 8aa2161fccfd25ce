"""Policies made from models: a model's limits are the baseline of its containers, its requests their minimum."""

import logging
import math

from components.common.pullpiri.models import Described, read_models
from components.common.settings import PolicySettings, Settings
from schemas.limits import Limits

_log = logging.getLogger(__name__)


def with_models(settings: Settings) -> Settings:
    """The settings with a policy for every container that the configured models describe, before all others.

    A workload's `[[policy]]` takes precedence; the model fills in the missing values. Raises ModelError.
    """
    if not settings.pullpiri.models:
        return settings
    found = read_models(settings.pullpiri.models)
    _log.info("models of Pullpiri describe %d containers", len(found))
    own = tuple(_policy(one, settings) for one in found.values())
    return settings.model_copy(update={"policy": (*own, *settings.policy)})


def _policy(one: Described, settings: Settings) -> PolicySettings:
    given, factor = settings.policy_of(one.workload), settings.pullpiri.max_factor
    grown = {name: math.floor(value * factor) for name, value in one.limits.asked.items()} if factor else {}
    most = Limits(**grown).merged(given.max)
    return given.model_copy(
        update={
            "workload": one.workload,
            "baseline": one.limits.merged(given.baseline),
            "min": one.requests.merged(given.min).at_most(most),
            "max": most,
        }
    )
