"""metrics_adapter: turns what applications already offer into `metrics/{node}/app/{workload}`. One on each node.

`adapter` is the component. `discovery` says which sources the node has, and `source` what all have in common.
Each kind has a module: `probe`, `prometheus`, `topic` (with `payloads` and `worst`) and `pullpiri`.
For `prometheus`, `scrape` parses, `selection` chooses by the `catalog`, and `histogram` computes.
`offers` tells people what an endpoint has. Only `http` does I/O.
"""

from collections.abc import Callable

from components.common.component import Component
from components.common.settings import Settings
from components.metrics_adapter.adapter import MetricsAdapter
from components.metrics_adapter.http import get


def build(settings: Settings, post: Callable[[object], None]) -> Component:
    """Make the adapter of this node. It has no threads of its own."""
    del post
    return MetricsAdapter(settings, get)
