"""The modules of the command line that had another path up to 0.4.0. The old paths can still be imported."""

from typing import Final

MOVED_MODULES: Final = {
    "certs": "components.tools.cli.commands.certs",
    "control": "components.tools.cli.commands.control",
    "generated": "components.tools.cli.commands.generated",
    "history": "components.tools.cli.commands.history",
    "recommend": "components.tools.cli.commands.recommend",
    "scale": "components.tools.cli.commands.scale",
    "sources": "components.tools.cli.commands.sources",
    "status": "components.tools.cli.commands.status",
    "tail": "components.tools.cli.commands.tail",
    "up": "components.tools.cli.commands.up",
    "why": "components.tools.cli.commands.why",
}
"""Each old path within this package, and the module that it is today."""
