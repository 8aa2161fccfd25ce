"""The SQLite `journal`, in which each decision is stored before it is published, and its `migrations`.

`control` has the stored mode and pauses.
"""
