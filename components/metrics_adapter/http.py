"""One GET request, bounded in time and size. No redirect is followed, and no proxy is used."""

import socket
import ssl
import threading
import time
from contextlib import ExitStack, suppress
from functools import lru_cache
from pathlib import Path
from typing import Final
from urllib.parse import SplitResult, urlsplit

from components.common.settings.sources import DEFAULT_PORTS
from components.metrics_adapter.exchange import Exchange
from components.metrics_adapter.source import (
    Answer,
    NoAnswerError,
    OtherProtocolError,
    SourceError,
    UnfinishedError,
    refused,
)

_MAKING_CONTEXT: Final = threading.Lock()
_READ_BYTES: Final = 65_536
_HANG_UPS: Final = (ConnectionResetError, BrokenPipeError, ssl.SSLEOFError, ssl.SSLZeroReturnError)
_NAME_THE_HOST: Final = "write a [[source]] whose URL has a host name that the server knows"
_NO_CERTIFICATE: Final = "piriscale sends none, so use a port or a path that needs none"
_WHAT_TLS_SERVERS_WANT: Final = (
    f"If it wants a server name (SNI), {_NAME_THE_HOST}. If it wants a client certificate, {_NO_CERTIFICATE}"
)


def get(url: str, timeout_s: float, ca_file: Path | None = None, *, verify: bool = True) -> Answer:
    """Ask `url` on a new connection. Raises NoAnswerError after `timeout_s` in all, else SourceError.

    A kept connection would block a server that has one thread, and hide the wait of a new client.
    """
    parts = urlsplit(url)
    context = _context_for(ca_file, verify) if parts.scheme == "https" else None
    exchange, began = Exchange(parts), time.monotonic()
    deadline = began + timeout_s
    try:
        with ExitStack() as opened:
            address = (parts.hostname, parts.port or DEFAULT_PORTS[parts.scheme])
            connection = opened.enter_context(socket.create_connection(address, timeout_s))
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if context:
                connection = opened.enter_context(_shake_hands(_until(deadline, connection), context, parts))
            _converse(connection, exchange, deadline)
            return exchange.answer(time.monotonic() - began)
    except TimeoutError as error:
        kind = UnfinishedError if exchange.is_open_ended else NoAnswerError
        raise kind(f"no whole answer within {timeout_s:g} s") from error
    except _HANG_UPS as error:
        raise _hung_up(over_tls=context is not None) from error
    except (OSError, UnicodeError) as error:
        raise _in_words(error, parts.netloc) from error


def _until(deadline: float, connection: socket.socket) -> socket.socket:
    """Allow only the time that is left. A time-out for each read never ends an answer that trickles."""
    left_s = deadline - time.monotonic()
    if left_s <= 0:
        raise TimeoutError
    connection.settimeout(left_s)
    return connection


def _shake_hands(connection: socket.socket, context: ssl.SSLContext, parts: SplitResult) -> ssl.SSLSocket:
    try:
        return context.wrap_socket(connection, server_hostname=parts.hostname)
    except _HANG_UPS as error:
        raise OtherProtocolError(
            "the port hangs up during the TLS handshake. It may speak another protocol, or it is a TLS server "
            f"that refuses this client. {_WHAT_TLS_SERVERS_WANT}"
        ) from error


def _converse(connection: socket.socket, exchange: Exchange, deadline: float) -> None:
    with suppress(*_HANG_UPS):  # the server may have sent its reason before it hung up, so that is read first
        _until(deadline, connection).sendall(exchange.request)
    while not exchange.receive(_until(deadline, connection).recv(_READ_BYTES)):
        pass


def _hung_up(*, over_tls: bool) -> SourceError:
    if over_tls:
        return OtherProtocolError(
            "the port speaks TLS, but hangs up without an answer. It may speak another protocol than HTTP. "
            f"If it wants a client certificate, {_NO_CERTIFICATE}"
        )
    return OtherProtocolError("the port hangs up without an answer, as one that does not speak HTTP does")


def _in_words(error: Exception, address: str) -> SourceError:
    match error:
        case ConnectionRefusedError():
            return refused(address)
        case ssl.SSLCertVerificationError():
            remedy = "name its CA with ca_file, and a host that the certificate names; or set verify = false"
            return SourceError(f"the certificate is refused: {error.verify_message.rstrip('.')}; {remedy}")
        case ssl.SSLError():
            return _of_tls(error.reason or "")
    return SourceError(f"{address} cannot be read: {error}")


def _of_tls(reason: str) -> SourceError:
    """OpenSSL's name of a server's alert begins with a protocol version, as TLSV1_UNRECOGNIZED_NAME does."""
    if not reason.startswith(("TLSV1", "SSLV3")):
        if reason in ("UNSUPPORTED_PROTOCOL", "UNSAFE_LEGACY_RENEGOTIATION_DISABLED", "DH_KEY_TOO_SMALL"):
            return SourceError(f"the server's TLS is too old ({reason}); update it, or use a port without TLS")
        return OtherProtocolError("the port does not speak HTTPS")
    if reason.endswith("UNRECOGNIZED_NAME"):
        return SourceError(f"the TLS server wants another server name (SNI); {_NAME_THE_HOST}")
    if "CERTIFICATE" in reason:
        return SourceError(f"the TLS server wants a client certificate; {_NO_CERTIFICATE}")
    return SourceError(f"the TLS server refuses the handshake with {reason}. {_WHAT_TLS_SERVERS_WANT}")


def _context_for(ca_file: Path | None, verify: bool) -> ssl.SSLContext:
    try:
        with _MAKING_CONTEXT:
            return _tls_context(ca_file, ca_file.stat().st_ctime_ns if ca_file else 0, verify)
    except (OSError, ValueError) as error:
        raise SourceError(f"ca_file {ca_file} cannot be read: {error}; name a file of PEM certificates") from error


@lru_cache(maxsize=256)
def _tls_context(ca_file: Path | None, _changed_ns: int, verify: bool) -> ssl.SSLContext:
    """Loading certificates costs far more than a request. Only a renewed `ca_file` is loaded again."""
    if verify:
        return ssl.create_default_context(cafile=ca_file)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context
