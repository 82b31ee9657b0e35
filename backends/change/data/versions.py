"""Replaces a config or secret with a new version, since Docker cannot change its content.

Picks the new version's name, and builds the updates that switch services over to it.
"""

from __future__ import annotations

import re
from collections.abc import Container
from typing import Any

from backends.change.cli.flags import OptionSet
from backends.change.service.flags import UPDATE
from backends.change.service.parts import CONTAINER
from backends.change.service.references import CONFIGS, SECRETS
from backends.change.service.requests import ServiceUpdate
from backends.model.spec import Spec, nested

#: A name that ends in a version number, such as ``web_3`` or ``web_v3``.
_NUMBERED = re.compile(r"((?:.*[-_.])?v?)(\d+)")


def next_name(name: str, taken: Container[str]) -> str:
    """Returns the next unused name by incrementing a trailing number, or else appending ``_v2``.

    ``web_v3`` becomes ``web_v4``; ``nginx-2024-01`` becomes ``nginx-2024-02``.
    """
    while True:
        match = _NUMBERED.fullmatch(name)
        name = f"{match[1]}{int(match[2]) + 1:0{len(match[2])}}" if match is not None else f"{name}_v2"
        if name not in taken:
            return name


def references(spec: Spec, noun: str, name: str) -> list[dict[str, Any]]:
    """Returns the entries of a service spec that mount a given config or secret as a file.

    ``noun`` is ``config`` or ``secret``. Each entry includes the file's path, owner and mode.
    """
    part = CONFIGS if noun == "config" else SECRETS
    entries = nested(spec, *CONTAINER, f"{noun.capitalize()}s") or ()
    return [entry for entry in entries if entry.get(part.name) == name and entry.get("File") is not None]


def rotation_update(service: str, old_references: list[dict[str, Any]], noun: str, old: str, new: str) -> ServiceUpdate:
    """Returns the ``service update`` command that replaces the config or secret ``old`` with ``new``.

    Each mount keeps its path, owner and mode.
    """
    part = CONFIGS if noun == "config" else SECRETS
    added = [part.show({**reference, part.name: new}) for reference in old_references]
    return ServiceUpdate(name=service, options=OptionSet.of(UPDATE, {f"{noun}-rm": [old], f"{noun}-add": added}))
