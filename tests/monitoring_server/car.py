from tests.monitoring_server.driver import MonitorDriver as Car

__all__ = ["Car"]
