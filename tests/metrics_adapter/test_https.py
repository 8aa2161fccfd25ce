"""An https endpoint is checked against the CA that its source names."""

import json
import ssl
import subprocess

import pytest

from components.metrics_adapter.http import _tls_context, get
from components.metrics_adapter.source import SourceError
from tests.cli.system import configuration
from tests.metrics_adapter.driver import AdapterDriver
from tests.metrics_adapter.endpoint import ok, serving


class OverHttp(AdapterDriver):
    _get = staticmethod(get)


def self_signed(file):
    request = "req -x509 -newkey ed25519 -nodes -subj /CN=app -addext subjectAltName=IP:127.0.0.1"
    subprocess.run(
        ["openssl", *request.split(), "-out", file, "-keyout", f"{file}.key"], check=True, capture_output=True
    )
    return file, f"{file}.key"


@pytest.fixture
def ca_file(tmp_path):
    return tmp_path / "ca.crt"


@pytest.fixture
def url(ca_file):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*self_signed(ca_file))
    with serving(ok(b"depth 7"), context) as (address, _):
        yield address


def test_sources_share_one_context_for_their_ca(url, ca_file):
    made = _tls_context.cache_info().misses
    assert OverHttp(prometheus=url, metric="depth", ca_file=ca_file).poll("") == [{"depth": 7}]
    assert OverHttp(probe=url, ca_file=ca_file).poll("")[0]["latency_ms"] > 0
    assert _tls_context.cache_info().misses == made + 1


def test_a_renewed_ca_file_counts_and_another_ca_is_refused(url, ca_file):
    assert get(url, 30, ca_file).status == 200
    self_signed(ca_file)
    for trusted in (ca_file, None):
        with pytest.raises(SourceError, match=r"certificate is refused.*ca_file"):
            get(url, 30, trusted)


@pytest.mark.parametrize("name", ["missing", "ca.crt.key"])
def test_a_ca_file_without_certificates_is_named(url, tmp_path, name):
    with pytest.raises(SourceError, match=f"{name} cannot be read"):
        get(url, 30, tmp_path / name)


def test_the_suggested_source_keeps_the_ca(url, ca_file, tmp_path):
    shown = configuration(tmp_path).cli("sources", url, "--ca-file", str(ca_file), "--json").stdout
    assert json.loads(shown)["source"]["ca_file"] == str(ca_file)
