"""What scripts and configurations rely on keeps its name. The lists beside this file have those names.

Add a line when a release has added a name. Remove one only together with a step on the upgrade page.
"""

from pathlib import Path


def listed(file):
    return set(Path(__file__).with_name(file).read_text(encoding="utf-8").splitlines())
