"""What real exporters answered while their requests took a known time. `record.py` makes the recordings."""

import json
import lzma
from pathlib import Path

RECORDED = Path(__file__).parent / "recorded"


def recording(name):
    """The exporter's version, the path of its metrics, and its scrapes, each with the delay that came before."""
    return json.loads(lzma.decompress((RECORDED / f"{name}.json.xz").read_bytes()))
