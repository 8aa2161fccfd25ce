"""The recorded results are complete, and hold no failure."""

import pytest

from tests.vm import results, table
from tests.vm.columns import COLUMNS, Column
from tests.vm.guest.operations import OPERATIONS

KNOWN = [pytest.param(column, found, id=column.name) for column, found in results.known()]


def test_the_table_has_a_row_for_each_operation_and_a_column_for_each_machine() -> None:
    rows = table.markdown().splitlines()[2:]
    assert [row.count(" | ") for row in rows] == [len(COLUMNS)] * len(OPERATIONS)


@pytest.mark.parametrize(("column", "found"), KNOWN)
def test_a_column_has_every_operation(column: Column, found: dict[str, dict[str, str]]) -> None:
    assert list(found["cells"]) == list(OPERATIONS), f"record {column.name} anew: see test_operations.py"


@pytest.mark.parametrize(("column", "found"), KNOWN)
def test_no_cell_hides_a_failure(column: Column, found: dict[str, dict[str, str]]) -> None:
    assert "ERROR" not in found["cells"].values(), f"{column.name}: an operation that goes wrong is a defect"
