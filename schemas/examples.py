"""The examples of the AsyncAPI document as messages, for whoever writes a client."""

from types import MappingProxyType
from typing import Final

from schemas.documents import document
from schemas.topics import TOPICS

_DOCUMENTED: Final = document()["components"]["messages"]

EXAMPLES: Final = MappingProxyType(
    {
        topic.message: topic.message.model_validate(_DOCUMENTED[topic.message.__name__]["examples"][0]["payload"])
        for topic in TOPICS
    }
)
"""By message type; every type of the registry has one."""
