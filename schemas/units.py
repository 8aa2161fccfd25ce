"""Parses and formats quantities. CPU is in millicores, memory in MiB."""

import re
from typing import Any, Final

MILLICORES_PER_CPU: Final = 1000
BYTES_PER_MIB: Final = 1024 * 1024
MIB_PER_GIB: Final = 1024
LARGEST_QUANTITY: Final = 2**40
"""Far above any real machine, but small enough that a sum of thousands stays in range."""
CPU_LIMIT_MIN: Final = 10
"""Millicores. The kernel enforces no smaller quota, so a smaller number probably means CPUs."""
MEMORY_LIMIT_MAX: Final = 2**24
"""MiB. No machine has 16 TiB for one container, so a larger number probably means bytes."""

_CPU = re.compile(r"(?P<number>\d{1,18}(?:\.\d{1,18})?)(?P<unit>m?)")
_MEMORY = re.compile(r"(?P<number>\d{1,18}(?:\.\d{1,18})?)(?P<unit>Ki|Mi|Gi|Ti|k|M|G|T|)")
_BYTES_PER_UNIT: Final = {
    "": 1,
    "k": 10**3,
    "M": 10**6,
    "G": 10**9,
    "T": 10**12,
    "Ki": 2**10,
    "Mi": 2**20,
    "Gi": 2**30,
    "Ti": 2**40,
}


def parse_cpu(text: str) -> int:
    """Millicores of a CPU quantity as Kubernetes writes it: "2" and "2000m" are both 2000.

    Raises ValueError if the text is not a quantity or is finer than a millicore.
    """
    match = _CPU.fullmatch(text.strip())
    if match is None:
        raise ValueError(f"{text!r} is not a CPU quantity; write CPUs (2, 0.5) or millicores (500m)")
    scale = 1 if match["unit"] else MILLICORES_PER_CPU
    millicores = float(match["number"]) * scale
    if abs(millicores - round(millicores)) > 1e-6:
        raise ValueError(f"{text!r} is finer than a millicore")
    return round(millicores)


def parse_memory(text: str) -> int:
    """MiB of a memory quantity: "2Gi" is 2048, "512Mi" is 512; a bare number counts bytes, as in Kubernetes.

    Rounded down to the MiB. Raises ValueError if the text is not a quantity or is less than 1 MiB.
    """
    match = _MEMORY.fullmatch(text.strip())
    if match is None:
        raise ValueError(f"{text!r} is not a memory quantity; write 512Mi, 2Gi, 500M or bytes")
    mib = int(float(match["number"]) * _BYTES_PER_UNIT[match["unit"]]) // BYTES_PER_MIB
    if mib < 1:
        raise ValueError(f"{text!r} is less than 1 MiB; write 512Mi, 2Gi, 500M or bytes")
    return mib


def read_cpu(written: Any) -> int:
    """Millicores of a configured CPU limit, a number or a text. Raises ValueError if no kernel can enforce it."""
    millicores: int = parse_cpu(written) if isinstance(written, str) else written
    if isinstance(millicores, int) and millicores < CPU_LIMIT_MIN:
        raise ValueError(f'this is {millicores}m, at least {CPU_LIMIT_MIN}m are needed; "2" in quotes is 2 CPUs')
    if isinstance(millicores, int) and millicores > LARGEST_QUANTITY:
        raise ValueError(f"this is {millicores}m, at most {LARGEST_QUANTITY}m are allowed")
    return millicores


def read_memory(written: Any) -> int:
    """MiB of a configured memory limit, a number or a text. Raises ValueError if it is invalid."""
    mib: int = parse_memory(written) if isinstance(written, str) else written
    if isinstance(mib, int) and mib > MEMORY_LIMIT_MAX:
        raise ValueError(f"this is {mib} MiB, at most {MEMORY_LIMIT_MAX} are allowed; bytes are written in quotes")
    if mib == 0:
        raise ValueError("this is 0 MiB; a limit is greater than 0")
    return mib


def parse_number(text: str) -> int:
    """A whole number. Raises ValueError."""
    if re.fullmatch(r"\s*[0-9]{1,18}\s*", text) is None:
        raise ValueError(f"{text!r} is not a whole number")
    return int(text)


def cpus(millicores: int) -> str:
    """CPUs with two decimals at most: "0.25", "2", "12.5"."""
    return f"{millicores / MILLICORES_PER_CPU:.2f}".rstrip("0").rstrip(".")


def memory(mib: int) -> str:
    """Memory: "512 MiB", "1.5 GiB"."""
    return f"{memory_in_unit_of(mib, mib)} {'MiB' if mib < MIB_PER_GIB else 'GiB'}"


def memory_in_unit_of(mib: int, whole: int) -> str:
    """A bare number, in the unit in which `memory` writes the whole: "0.3" of 2 GiB."""
    return f"{mib}" if whole < MIB_PER_GIB else f"{mib / MIB_PER_GIB:.1f}".removesuffix(".0")
