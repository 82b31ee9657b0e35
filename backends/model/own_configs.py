"""Identifies the swarm configs that dnet-tui creates for its own use, which are hidden from lists and counts.

A *revision* config records one deploy of a stack. A *lock* config prevents concurrent deploys of a stack.
"""

from __future__ import annotations

import re

from backends.model.base import LOCK_LABEL, REVISION_LABEL
from backends.model.storage import Config

#: Label on a revision config. Its value is the status of that deploy, such as ``deployed`` or ``failed``.
STATUS_LABEL = f"{REVISION_LABEL}.status"
#: A stack's deploy lock counts as abandoned if it has not been renewed for this many seconds.
LOCK_EXPIRY = 60.0
_NAME = r"dnet-tui\.(.+)\.(?:lock|revision-([0-9]{1,9}))"


def parse_own_name(name: str) -> tuple[str, str] | None:
    """Extracts (stack, revision number) from the name of one of dnet-tui's own swarm configs.

    ``dnet-tui.shop.revision-3`` gives ``("shop", "3")``. ``dnet-tui.shop.lock`` gives ``("shop", "")``. A name of any
    other form gives ``None``.
    """
    match = re.fullmatch(_NAME, name) if name.startswith("dnet-tui.") else None
    return (match[1], match[2] or "") if match else None


def is_own_config(config: Config) -> bool:
    """Returns whether ``config`` was created by dnet-tui for its own use.

    Such a config either stores a revision, or locks a stack during a deploy.
    """
    parsed = parse_own_name(config.name)
    if parsed is None:
        return False
    return config.labels.get(REVISION_LABEL) == parsed[1] if parsed[1] else LOCK_LABEL in config.labels


def object_name(stack: str, suffix: str) -> str:
    """Returns the name for a swarm config in which dnet-tui stores data about a stack.

    For example, ``dnet-tui.shop.revision-3`` holds a revision of the stack ``shop``.

    Docker limits config names to 64 characters from a restricted set. A stack name that does not fit is shortened, and
    a hash is appended.
    """
    from hashlib import blake2b  # not needed for the first paint

    if not re.fullmatch(r"[\w.-]{1,40}", stack, re.ASCII):
        digest = blake2b(stack.encode(errors="replace"), digest_size=6).hexdigest()
        stack = f"{re.sub(r'[^a-zA-Z0-9]', '-', stack)[:27]}-{digest}"
    return f"dnet-tui.{stack}.{suffix}"
