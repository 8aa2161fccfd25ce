"""Bundles, and one advice from many vehicles."""
