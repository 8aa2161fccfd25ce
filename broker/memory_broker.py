"""Forwards to `broker.memory`, for programs written against the first release."""

from typing import Final

from broker.options import BrokerOptions
from schemas.moved import forwarded

__getattr__ = forwarded(__name__)

RECEIVE_MAXIMUM: Final = BrokerOptions.receive_maximum
