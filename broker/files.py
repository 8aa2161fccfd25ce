"""Writes the files of certificates and brokers atomically, and keeps their owners."""

import os
import pwd
import tempfile
from pathlib import Path


def put(file: Path, content: bytes, mode: int, owner: str | None = None) -> None:
    """Replace the file atomically. Other users can never read a secret file, even while it is written.

    When root writes, the file keeps its owner, such as a container's user. A file that is new or was root's goes
    to `owner`. Raises OSError, and KeyError if that user does not exist.
    """
    descriptor, name = tempfile.mkstemp(dir=file.parent, prefix=f".{file.name}-")  # with mode 0600
    new = Path(name)
    try:
        with os.fdopen(descriptor, "wb") as opened:
            opened.write(content)
            os.fchmod(opened.fileno(), mode)
        if os.geteuid() == 0 and file.exists():
            os.chown(new, file.stat().st_uid, file.stat().st_gid)
        give(new, owner)
        new.replace(file)
    except BaseException:  # such as a full disk: leave no partial file, which may hold a secret
        new.unlink(missing_ok=True)
        raise


def give(path: Path, owner: str | None) -> None:
    """Give a file or folder to `owner` if it is root's, and we are root."""
    if owner is not None and os.geteuid() == 0 and path.stat().st_uid == 0:
        os.chown(path, pwd.getpwnam(owner).pw_uid, -1)
