"""The shared modules that had another path up to 0.5.0. The old paths can still be imported."""

from typing import Final

MOVED_MODULES: Final = {
    "aliases": "components.common.messaging.aliases",
    "broker_settings": "components.common.settings.broker",
    "by_hand": "components.common.messaging.manual_action",
    "history_settings": "components.common.settings.history",
    "http_settings": "components.common.settings.http",
    "label_scope": "components.common.labels.scope",
    "labelled": "components.common.labels.merging",
    "lifted": "components.common.labels.overridden",
    "memory_forecast": "components.common.measurement.memory_forecast",
    "merged_metric": "components.common.measurement.merged_metric",
    "monitoring_settings": "components.common.settings.monitoring",
    "pauses": "components.common.messaging.pauses",
    "peaks": "components.common.measurement.peaks",
    "policy_settings": "components.common.settings.policy",
    "presence": "components.common.messaging.presence",
    "quantities": "components.common.settings.quantities",
    "readonly": "components.common.database.readonly",
    "repeater": "components.common.messaging.repeater",
    "settings_file": "components.common.settings.file",
    "settings_fingerprint": "components.common.settings.fingerprint",
    "settings_lookup": "components.common.settings.lookup",
    "settings_unreachable": "components.common.settings.unreachable",
    "signs": "components.common.measurement.signs",
    "source_settings": "components.common.settings.sources",
    "stated_latency": "components.common.measurement.stated_latency",
    "storage": "components.common.database.storage",
}
"""Each old path within this package, and the module that it is today."""
