"""Identifies the volumes in which a restore has kept the data that it replaced. The labels are released."""

from __future__ import annotations

import re
import time

from backends.model import Value, Volume

#: Its value is the name of the volume or host path. The other labels begin with it: see ``OldCopy.labels``.
OLD_COPY_LABEL = "dnet-tui.old-copy"
#: The owner of an old copy's guard, which only the removal of the volume ends.
OLD_COPY_GUARD = "old-copy"
_NAME = re.compile(r"[A-Za-z0-9][\w.-]*\.old-\d{8}-\d{6}", re.ASCII)


class OldCopy(Value, frozen=True, kw_only=True):
    original: str
    """The volume or host path."""
    replaced: int
    """When, in Unix seconds."""
    group: str
    """The name that stands for all old copies of one restore."""
    count: int = 1
    """How many those are."""
    path: str = ""
    """The only file or directory that it has, if not all data was replaced."""
    is_file: bool = False
    """True if the host path is a single file, which the volume has under its base name."""
    size: int = 0
    """As measured before the users stopped."""

    @property
    def name(self) -> str:
        return old_name(self.original, self.replaced)

    @property
    def subject(self) -> str:
        return f"{self.original}/{self.path}" if self.path else self.original

    @property
    def labels(self) -> dict[str, str]:
        details = {
            "replaced": self.replaced,
            "group": self.group,
            "count": self.count,
            "size": self.size,
            "path": self.path,
            "file": "true" * self.is_file,
        }
        labels = {f"{OLD_COPY_LABEL}.{key}": str(value) for key, value in details.items() if value}
        return {OLD_COPY_LABEL: self.original, **labels}


def old_name(original: str, replaced: int) -> str:
    legal = re.sub(r"[^A-Za-z0-9_.-]", "-", original).lstrip("_.-") or "data"
    return f"{legal[-200:]}.old-{time.strftime('%Y%m%d-%H%M%S', time.gmtime(replaced))}"


def is_old_name(text: str) -> bool:
    return _NAME.fullmatch(text) is not None


def old_copy(volume: Volume | None) -> OldCopy | None:
    """Returns ``None`` for any other volume."""
    labels = volume.labels if volume else {}
    if not labels.get(OLD_COPY_LABEL):
        return None

    def text(key: str) -> str:
        return labels.get(f"{OLD_COPY_LABEL}.{key}", "")

    def number(key: str) -> int:
        return int(text(key)[:18]) if text(key).isdecimal() else 0

    return OldCopy(
        original=labels[OLD_COPY_LABEL],
        replaced=min(number("replaced"), 1 << 34),
        group=text("group"),
        count=number("count"),
        path=text("path"),
        is_file=bool(text("file")),
        size=number("size"),
    )
