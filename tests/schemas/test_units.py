"""Quantities as people write them."""

import pytest

from schemas.limits import CPU, MEMORY
from schemas.units import parse_cpu, parse_duration, parse_memory


@pytest.mark.parametrize(
    ("text", "millicores"),
    [
        ("2", 2000),
        ("2000m", 2000),
        ("0.5", 500),
        (" 1.25 ", 1250),
        ("0", 0),
        ("0.001", 1),
        (".5", 500),
        ("2.", 2000),
        ("0.5 CPU", 500),
        ("2 cores", 2000),
        ("500 m", 500),
    ],
)
def test_cpu_quantity(text: str, millicores: int) -> None:
    assert parse_cpu(text) == millicores


@pytest.mark.parametrize(
    ("text", "mib"),
    [
        ("512Mi", 512),
        ("2Gi", 2048),
        ("1.5Gi", 1536),
        ("1Ti", 1024 * 1024),
        ("2048Ki", 2),
        ("500M", 476),
        ("1G", 953),
        ("1048576", 1),
        ("2000k", 1),
        *((podmans, 512) for podmans in ("512m", "512mb", "512MB", "512MiB", "512 MiB", "512\u00a0MiB", ".5g")),
        ("2g", 2048),
        ("2gi", 2048),
        ("1.5 GiB", 1536),
        ("2048K", 2),
        ("1048576b", 1),
    ],
)
def test_memory_quantity_rounded_down_to_the_mib(text: str, mib: int) -> None:
    assert parse_memory(text) == mib


@pytest.mark.parametrize(
    "text", ["", "two", "-1", "1e3", "0,5", ".", "2M", "0.0005", "9" * 400, "1..2", "nan", "inf"]
)
def test_what_is_no_cpu_quantity_is_refused_with_an_example_or_the_reason(text: str) -> None:
    with pytest.raises(ValueError, match=r"write CPUs \(2, 0\.5\) or millicores|finer than a millicore"):
        parse_cpu(text)


@pytest.mark.parametrize("text", ["", "lots", "-1Gi", "1e3", "1,5g", "2i", "2 mega", "512", "1023Ki", "9" * 400])
def test_what_is_no_memory_quantity_is_refused_with_examples(text: str) -> None:
    with pytest.raises(ValueError, match="write 512Mi, 2Gi"):
        parse_memory(text)


def test_quantities_are_written_with_their_units() -> None:
    assert (CPU.show(1500), MEMORY.show(512)) == ("1500m", "512Mi")


@pytest.mark.parametrize(
    ("text", "unit", "value"),
    [
        ("30", "s", 30),
        ("30s", "s", 30),
        (" 5 min ", "s", 300),
        ("1m30s", "s", 90),
        ("180ms", "s", 0.18),
        ("180", "ms", 180),
        ("180ms", "ms", 180),
        (".2s", "ms", 200),
        ("1h", "s", 3600),
        ("2 minutes 5 Seconds", "s", 125),
        ("180 MS", "ms", 180),
    ],
)
def test_duration(text, unit, value) -> None:
    assert parse_duration(text, unit) == value


@pytest.mark.parametrize("text", ["", "s", "-1s", "1,5s", "1 500", "1m30", "1.2.3", "5M", "soon", "1e3", "9" * 40])
def test_what_is_no_duration_is_refused_with_examples(text) -> None:
    with pytest.raises(ValueError, match="write 180ms, 30s"):
        parse_duration(text)


@pytest.mark.parametrize(
    ("kind", "written", "warning"),
    [
        (MEMORY, "512M", "512M is 488 MiB; Podman's 512M is 512Mi"),
        (MEMORY, "2G", "2G is 1907 MiB; Podman's 2G is 2Gi"),
        (MEMORY, 2, '2 is 2 MiB; write "2Gi" or "2Mi"'),
        (CPU, 16, '16 is 16m; write "16" for CPUs, or "16m"'),
        (CPU, "500", "500 is 500 CPUs; millicores are written 500m"),
        *((MEMORY, plain, None) for plain in ("512m", "512Mi", "64Mi", 100)),
        *((CPU, plain, None) for plain in ("16", "16m", 0.5, 100, "128 CPUs")),
    ],
)
def test_what_was_probably_meant_otherwise_has_a_warning(kind, written, warning) -> None:
    assert kind.warning(written) == warning
