"""The ledger on disk, the state that is kept only in memory, and the unit of work that changes both."""
