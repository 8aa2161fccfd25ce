"""The pairs, by subject."""
