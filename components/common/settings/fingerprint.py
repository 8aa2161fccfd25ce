"""The hash by which the components of a control plane see that they have the same rules."""

import hashlib
import json
from typing import Any, Final

from pydantic import BaseModel

_RULES: Final = {"monitoring", "policy", "resource_manager", "pullpiri", "mode"}
_OWN: Final[Any] = {"monitoring": {"partition"}, "resource_manager": {"database"}}
"""These may differ between instances."""


def fingerprint(settings: BaseModel) -> str:
    """Eight hex digits. Only written keys count, because some act differently even with their default value."""
    written = settings.model_dump(mode="json", include=_RULES, exclude=_OWN, exclude_unset=True)
    rules = {section: keys for section, keys in written.items() if keys}
    return hashlib.sha256(json.dumps(rules, sort_keys=True).encode()).hexdigest()[:8]
