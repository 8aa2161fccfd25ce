"""Turn the kernel's counters into readings, such as a container's usage or its shortage."""
