"""The shell commands that piriscale advises people to paste."""

import shlex


def command(*words: object) -> str:
    """The words as a shell reads them back. All but fixed text and a valid `Name` must pass through here."""
    return shlex.join(map(str, words))
