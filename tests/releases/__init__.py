"""The two promises, held against the releases in git's history: programs keep working, and data opens whole."""
