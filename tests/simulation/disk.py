"""The databases as somebody finds them who opens them beside their components: only what was committed."""

import sqlite3
from collections.abc import Callable
from pathlib import Path
from typing import Any


class Disk:
    """Reads rows of actions. Its files stay open, so whoever replaces one closes this first."""

    def __init__(self, path: Callable[[str], Path]) -> None:
        self._path = path
        self._open: dict[str, sqlite3.Connection] = {}

    def action(self, component: str, action_id: str) -> Any:
        """The row of an action in a component's database, by the names of its columns; None: there is none."""
        if component not in self._open:
            self._open[component] = sqlite3.connect(f"file:{self._path(component)}?mode=ro", uri=True)
            self._open[component].row_factory = sqlite3.Row
        rows = self._open[component].execute("SELECT * FROM actions WHERE action_id = ?", (action_id,)).fetchall()
        return rows[0] if rows else None

    def close(self) -> None:
        """Let go of the files."""
        while self._open:
            self._open.popitem()[1].close()
