"""What a ledger knows about its own past survives a restart."""

from contextlib import closing
from pathlib import Path

from components.resource_manager.store.ledger import Ledger


def flags(path: Path) -> tuple[bool, bool]:
    ledger = Ledger(path, 2)
    with closing(ledger.database):
        return ledger.replaces_lost, ledger.takes_over


def test_the_recovery_flags_are_read_from_the_file_again(tmp_path: Path) -> None:
    """Else a restart would end the wait in which a rebuilt ledger grants nothing."""
    path = tmp_path / "ledger.sqlite3"
    for doubts in (True, False):
        ledger = Ledger(path, 1)
        with closing(ledger.database):
            ledger.begin_recovery(("hpc-1", "cam"), 9)
            if not doubts:
                ledger.end_recovery()
            ledger.commit()
        assert flags(path) == (doubts, doubts)
