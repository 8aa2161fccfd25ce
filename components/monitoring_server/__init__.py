"""MonitoringServer: watches metrics against thresholds, and raises performance events.

It decides nothing about scaling, allocates nothing, and touches no runtime.

`server` is the component. `fleet` holds the nodes and workloads. A `workload` is judged by its `rules`, with a
`window` for each metric; `pace` and `memory` tell bursts and growth, and `evidence` goes with an event.
`judgement` says which event is due, and `ending` how an episode ended. `episodes` and `health` keep the retained
topics, `unmatched` reports unusable input, and `exposition` serves Prometheus.
"""

import uuid
from collections.abc import Callable

from components.common.component import Component
from components.common.pullpiri.labels import with_model_labels
from components.common.settings import Settings
from components.monitoring_server.server import MonitoringServer


def build(settings: Settings, post: Callable[[object], None]) -> Component:
    """The component as it is configured. It has no threads of its own, so it posts nothing."""
    return MonitoringServer(with_model_labels(settings), new_id=lambda: uuid.uuid4().hex)
