"""Decides which limits a container's owner has given it."""
