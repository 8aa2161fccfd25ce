"""All components together on a node that is full, on one clock and without a broker."""
