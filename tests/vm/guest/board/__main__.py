"""Plays one scene: MODULE.FUNCTION, and its options as JSON. Prints the figures and a log as JSON."""

import importlib
import json
import sys

from tests.vm.guest.board.stage import Stage

module, function = sys.argv[1].split(".")
scene = getattr(importlib.import_module(f"{__package__}.{module}"), function)
with Stage() as stage:
    try:
        print(json.dumps(scene(stage, **json.loads(sys.argv[2])) | {"log": stage.log()}))
    except Exception:
        print(stage.log(), file=sys.stderr)
        raise
