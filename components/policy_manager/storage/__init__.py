"""The SQLite `journal`, in which each decision is stored before it is published, and its `migrations`."""
