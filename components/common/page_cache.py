"""The sign that a memory limit is too low for the files that a container reads again and again. Pure."""

from typing import Final

from schemas.metrics import Strain

REFAULTS_MIN: Final = 64
"""Pages. One stray miss reads 32 with the kernel's default readahead."""
FULL_PERCENT: Final = 90.0
"""Below this share of its limit the cache still has room, as after a raise. Refaults then end by themselves."""


def memory_has_room(strain: Strain) -> bool:
    """Whether a container is known to be well below its memory limit, page cache included."""
    return strain.memory_fill_percent is not None and strain.memory_fill_percent < FULL_PERCENT


def cache_is_short(strain: Strain) -> bool:
    """Whether a container reads pages from disk again that its memory limit has pushed out."""
    return (strain.memory_refaults or 0) >= REFAULTS_MIN and not memory_has_room(strain)
