"""Forwards to `components.tools.cli.main`. Console scripts of the first release import `main` from here."""

from schemas.moved import forwarded

__getattr__ = forwarded(__name__)
