"""Takes the lock on the shared state from the agent, which may get no processor while it has that lock.

The lock belongs to the state's file. So the watcher puts a locked copy in that file's place, and works on the
copy. If it saves nothing, it puts the agent's file back. Otherwise the copy stays, and the agent finds at the end
of its turn that it has lost the lock.
"""

import fcntl
import os
from contextlib import suppress


class Takeover:
    """One replacement of a file that another process has locked. It ends with `keep` or with `give_back`."""

    def __init__(self, path: str, original: int, text: bytes) -> None:
        """Replace the open file `original`, which has this text. After an OSError, nothing has changed."""
        self._path = path
        self._original = original
        self._original_path = f"{path}.original"
        copy_path = f"{path}.copy"
        with suppress(FileNotFoundError):  # A watcher that was killed may have left it.
            os.unlink(self._original_path)

        self.copy = os.open(copy_path, os.O_RDWR | os.O_CREAT | os.O_TRUNC, 0o600)
        try:
            fcntl.flock(self.copy, fcntl.LOCK_EX | fcntl.LOCK_NB)
            with open(self.copy, "wb", closefd=False) as file:
                file.write(text)
            os.link(path, self._original_path)
            os.rename(copy_path, path)
        except OSError:
            os.close(self.copy)
            raise

    def keep(self) -> None:
        """Make the copy the shared file for good. Call this before the copy is changed."""
        with suppress(FileNotFoundError):
            os.unlink(self._original_path)
        os.close(self._original)

    def give_back(self) -> int:
        """Put the original back, and return its descriptor."""
        with suppress(OSError):  # Both processes then follow whatever file is at the path.
            os.rename(self._original_path, self._path)
        os.close(self.copy)
        return self._original
