"""The components of the scaling chain, their common shell, the settings and the command line."""

__version__ = "0.13.0"
