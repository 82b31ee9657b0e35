"""How to recognize the configs that hold a stack's revisions and its lock. Lists and counts leave them out."""

from __future__ import annotations

import re

from backends.model.base import LOCK_LABEL, REVISION_LABEL
from backends.model.storage import Config

#: Label of a revision that says how its rollout ended.
STATUS_LABEL = f"{REVISION_LABEL}.status"
#: Seconds without a renewal after which a lock counts as abandoned.
LOCK_EXPIRY = 60.0
_NAME = r"dnet-tui\.(.+)\.(?:lock|revision-([0-9]{1,9}))"


def parse_own_name(name: str) -> tuple[str, str] | None:
    """Returns the stack and the revision number (empty for a lock) in a config's name; ``None`` for other names."""
    match = re.fullmatch(_NAME, name) if name.startswith("dnet-tui.") else None
    return (match[1], match[2] or "") if match else None


def is_own_config(config: Config) -> bool:
    """Returns whether a config is a revision or a lock."""
    parsed = parse_own_name(config.name)
    if parsed is None:
        return False
    return config.labels.get(REVISION_LABEL) == parsed[1] if parsed[1] else LOCK_LABEL in config.labels
