"""The wide board: eight emulated processors, services with many threads, and the package as installed."""
