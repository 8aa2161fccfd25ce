"""Reads and writes the kernel's small text files, for the agent and its watcher."""

import os


def read_bytes(path: str, most: int = 8192) -> bytes:
    """A small file of the kernel, in one read. Some files of /proc take longer the more is asked for."""
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        return os.read(descriptor, most)
    finally:
        os.close(descriptor)


def read_text(path: str) -> str:
    """The same as text. The file may hold names that are not valid UTF-8."""
    return read_bytes(path, 65_536).decode(errors="replace")


def write_text(path: str, text: str) -> None:
    """Write a file of the kernel, in one write."""
    descriptor = os.open(path, os.O_WRONLY | os.O_TRUNC)
    try:
        os.write(descriptor, text.encode())
    finally:
        os.close(descriptor)
