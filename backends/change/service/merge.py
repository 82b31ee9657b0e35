"""Three-way merge of service specs, for when two people have edited the same service.

List entries are matched by key: environment variables by name, ports by published port, mounts by target.
"""

from __future__ import annotations

import copy
from typing import Any

from backends.change.service.changes import keyed
from backends.change.service.parts import Path
from backends.change.spec import Spec

_ABSENT = object()


def merge(base: Spec, mine: Spec, theirs: Spec) -> Spec:
    """Merges two edited versions of the service spec ``base``. If they conflict, ``mine`` wins over ``theirs``.

    A merged list keeps the order that it has in ``theirs``. Entries that ``mine`` added go at the end.
    """
    merged: Spec = copy.deepcopy(_merged((), base, mine, theirs))
    return merged


def _merged(path: Path, base: Any, mine: Any, theirs: Any) -> Any:
    if mine == theirs or base == mine:
        return theirs
    if base == theirs:
        return mine
    if isinstance(mine, dict) and isinstance(theirs, dict) and (isinstance(base, dict) or base is _ABSENT):
        return _members(path, base if isinstance(base, dict) else {}, mine, theirs)
    lists = [keyed(path, [] if value is _ABSENT else value) for value in (base, mine, theirs)]
    if None in lists:
        return mine
    return list(_members(path, *(members or {} for members in lists)).values())


def _members(path: Path, *specs: dict[str, Any]) -> dict[str, Any]:
    _, mine, theirs = specs
    merged = {
        key: _merged((*path, key), *(members.get(key, _ABSENT) for members in specs))
        for key in dict.fromkeys((*theirs, *mine))
    }
    return {key: value for key, value in merged.items() if value is not _ABSENT}
