"""Reads and writes the kernel's files."""
