"""Writes the files of the agent's state, so that a loss of power leaves either the old or the new content."""

import os
from pathlib import Path


def replace_file(path: Path, text: str) -> None:
    """Raises OSError. The new content is sure to stay only after `sync_directory`."""
    with (fresh := path.with_suffix(".new")).open("w", encoding="utf-8") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    fresh.replace(path)


def sync_directory(directory: Path) -> None:
    """Wait until the names in a directory are on disk. Raises OSError."""
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
