"""Forwards to `schemas.documents`, for programs written against the first release."""

from typing import Final

from schemas.documents import document
from schemas.moved import forwarded
from schemas.topics import TOPICS

__getattr__ = forwarded(__name__)

CONTRACT_VERSION: Final[str] = document()["info"]["version"]
JSON_TYPE: Final = "application/json"
MSGPACK_TYPE: Final = "application/vnd.msgpack"
REPLIES: Final = {
    request.message: reply.message
    for request in TOPICS
    for reply in TOPICS
    if reply.template == f"{request.template.removesuffix('/get')}/reply"
}
"""The answer of each request that has one."""
