"""`python -m tests.vm.table` prints what the tests found."""

from typing import Any

from tests.vm import results
from tests.vm.guest.operations import OPERATIONS


def markdown() -> str:
    """The table, as far as it is known."""
    columns = [found for _, found in results.known()]
    lines = [row("", [head(found) for found in columns]), row("---", ["---"] * len(columns))]
    lines += [
        row(operation, [shown(found["cells"].get(operation, "")) for found in columns]) for operation in OPERATIONS
    ]
    return "\n".join(lines)


def head(found: dict[str, Any]) -> str:
    """A column's head."""
    version = ".".join(found["podman"].split(".")[:2])
    whose = "rootless" if found["rootless"] else "rootful"
    return f"Podman {version}, cgroup v{found['cgroup']}, {whose}, {found['manager']}, {found['runtime']}"


def shown(result: str) -> str:
    """A cell: a reason looks like code, all else like text."""
    return f"`{result}`" if result.isupper() else result


def row(first: str, cells: list[str]) -> str:
    """A line of the table."""
    return f"| {' | '.join([first, *cells])} |"


if __name__ == "__main__":
    print(markdown())
