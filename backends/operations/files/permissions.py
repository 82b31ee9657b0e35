"""Builds the message that tells the user when a copy changes the owner or mode of an existing file."""

from __future__ import annotations

import stat
from collections.abc import Iterable
from typing import NamedTuple

from backends.util.wording import listing, plural

#: Maximum number of distinct changes described; the remaining files are only counted.
_MAX_GROUPS = 3


class Permissions(NamedTuple):
    uid: int
    gid: int
    mode: int


def describe_changes(files: Iterable[tuple[str, Permissions | None, Permissions]], done: bool) -> str:
    """Returns a message about how a copy changes the owner and mode of files; empty if nothing changes.

    ``files`` yields (path, old permissions, new permissions). Set ``done`` if the files have already been copied. The
    message then says "now has" instead of "will have".
    """
    groups: dict[str, list[str]] = {}
    for path, old, new in files:
        if change := _change(old, new):
            groups.setdefault(change, []).append(path)
    messages = [
        f"{listing(paths, 3)} {_verb(len(paths), done)} {change}." for change, paths in [*groups.items()][:_MAX_GROUPS]
    ]
    if rest := sum(map(len, [*groups.values()][_MAX_GROUPS:])):
        messages.append(f"{plural(rest, 'more file')} {_verb(rest, done)} a different owner or mode.")
    return " ".join(messages)


def _verb(count: int, done: bool) -> str:
    return "will have" if not done else "now has" if count == 1 else "now have"


def _change(old: Permissions | None, new: Permissions) -> str:
    owner, mode = f"{new.uid}:{new.gid}", f"{stat.S_IMODE(new.mode):04o}"
    if old is None:
        return f"owner {owner} and mode {mode} (the old ones could not be read)"
    values = (("owner", owner, f"{old.uid}:{old.gid}"), ("mode", mode, f"{stat.S_IMODE(old.mode):04o}"))
    return " and ".join(f"{what} {after} (was {before})" for what, after, before in values if after != before)
