"""The configuration of how the broker is reached."""

from pathlib import Path
from typing import Annotated, Final
from urllib.parse import SplitResult, urlsplit

from pydantic import BaseModel, ConfigDict, Field, model_validator

from broker.ejabberd import user_of
from schemas.message import Wire
from schemas.topics import RESERVED, reserved_text

IDENTITY: Final = "{identity}"
"""A placeholder in file names and `username` for the client: `resource_manager`, `node_agent/hpc-1`."""
USER: Final = "{user}"
"""The same placeholder in ejabberd's notation: `node_agent+hpc-1`."""


class Section(BaseModel):
    """A part of the configuration: unknown keys are mistakes."""

    model_config = ConfigDict(frozen=True, extra="forbid")


class TlsSettings(Section):
    """Files for TLS to the broker; cert_file and key_file make it mutual."""

    ca_file: Path
    cert_file: Path | None = None
    key_file: Path | None = None

    @model_validator(mode="after")
    def _certificate_has_key(self) -> "TlsSettings":
        if (self.cert_file is None) != (self.key_file is None):
            raise ValueError("cert_file and key_file come together")
        return self


class BrokerSettings(Section):
    """Where the broker is. Without `url` a managed Mosquitto runs on loopback."""

    url: str | tuple[str, ...] | None = None
    """Several are the members of one cluster; they are tried in turn."""
    port: Annotated[int, Field(ge=1, le=65_535)] = 1883
    data_dir: Path | None = None
    """Where the managed broker keeps its messages; by default a folder per port in the state directory."""
    tls: TlsSettings | None = None
    username: str | None = None
    password_file: Path | None = None
    topic_prefix: Annotated[str, Field(pattern=r"^([A-Za-z0-9._-]+(/[A-Za-z0-9._-]+)*)?$")] = ""
    wire: Wire = Wire.MSGPACK

    @model_validator(mode="after")
    def _url_is_usable(self) -> "BrokerSettings":
        if self.url == ():
            raise ValueError("url is an empty list; name a broker, or leave url out")
        for parts in self._urls:
            if parts.scheme not in ("mqtt", "mqtts") or not parts.hostname or parts.port == 0:
                raise ValueError("url must be mqtt://host:port or mqtts://host:port")
            if parts.username is not None or parts.path not in ("", "/"):
                raise ValueError("url has a host and a port only; use username, password_file and topic_prefix")
            if (parts.scheme == "mqtts") != (self.tls is not None):
                raise ValueError(
                    "mqtts:// needs a [broker.tls] section with ca_file, and that section needs mqtts://"
                )
        return self

    @model_validator(mode="after")
    def _prefix_is_no_reserved_word(self) -> "BrokerSettings":
        if self.topic_prefix.partition("/")[0] in RESERVED:
            raise ValueError(f"topic_prefix {self.topic_prefix!r} would be mistaken: {reserved_text()}")
        return self

    def of(self, identity: str) -> "BrokerSettings":
        """These settings for one identity: its name in the place of `{identity}`."""
        tls = self.tls and self.tls.model_copy(update=_filled(self.tls, identity))
        return self.model_copy(update={"tls": tls, **_filled(self, identity)})

    @property
    def names_identities(self) -> bool:
        """Whether each client connects under its own name, so that the broker's rules can enforce that name."""
        return self.of("anybody") != self

    @property
    def addresses(self) -> list[tuple[str, int]]:
        """Host and port of each broker; at least one."""
        return [(str(parts.hostname), parts.port or (8883 if self.tls else 1883)) for parts in self._urls]

    @property
    def _urls(self) -> list[SplitResult]:
        url = f"mqtt://127.0.0.1:{self.port}" if self.url is None else self.url
        return [urlsplit(one) for one in ([url] if isinstance(url, str) else url)]


def _filled(section: Section, identity: str) -> dict[str, str | Path]:
    """The values of a section that contain a placeholder, with the identity filled in."""
    return {
        name: type(value)(str(value).replace(IDENTITY, identity).replace(USER, user_of(identity)))
        for name, value in section
        if isinstance(value, str | Path) and (IDENTITY in str(value) or USER in str(value))
    }
