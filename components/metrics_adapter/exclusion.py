"""Which series `exclude` leaves out. Pure."""

from collections.abc import Mapping
from fnmatch import fnmatchcase

Label = tuple[str, str]


def excluded(labels: set[Label], exclude: Mapping[str, tuple[str, ...]]) -> set[Label]:
    """Those among the labels of all series that `exclude` names, by value or by pattern.

    Frameworks have routes such as `/static/*`, `/**` and `/users/[id]`. Such a value means only that route.
    """
    named = {(key, value) for key, values in exclude.items() for value in values}
    found = named & labels
    for key, pattern in named - labels:
        if pattern.strip("/*") and ("*" in pattern or "?" in pattern):
            found |= {label for label in labels if label[0] == key and fnmatchcase(label[1], pattern)}
    return found
