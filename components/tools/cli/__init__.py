"""The command `piriscale`: puts the components together, and speaks for people on the bus.

`main` finds the command in `commands`, `demo`, `doctor` or `watch`. The other modules are what several commands
share.
"""

from components.tools.cli.moved import MOVED_MODULES
from schemas.moved import forward_modules

forward_modules(__name__, MOVED_MODULES)
