"""The entries `[[source]]` of the configuration: where an application already offers a metric."""

from components.common.broker_settings import Section
from schemas.message import Name


class SourceSettings(Section):
    """One metric of one workload."""

    workload: Name
    node: Name | None = None
    """None: the node on which the workload runs."""
