"""Describes what a backup holds, for ``dnet-tui verify`` and the UI's restore."""

from __future__ import annotations

import stat
from collections.abc import Iterator

from backends.change.transfer.archive.manifest import BackupPart, Manifest
from backends.change.transfer.archive.members import Contents, SavedFile
from backends.change.transfer.archive.verifying import VerifiedBackup
from backends.model.spec import image_of
from backends.model.wire import rfc3339
from tui.text.ago import date_time, number, size
from tui.text.fit import image_line
from tui.text.span import Line, line, muted
from tui.text.symbols import sym

HEADINGS = ("KIND", "NAME", "IMAGE OR NODE", "SIZE", "FILES")
ALIGNS = "lllrr"
_METHODS = {
    "stopped": "its writers were stopped",
    "paused": "its writers were paused",
    "live": "live, so a database in it may be corrupt",
}


def method_of(manifest: Manifest) -> str:
    return "live" if manifest.live else "paused" if manifest.paused else "stopped"


def origin(manifest: Manifest) -> Line:
    """Says when, by whom and how it was saved."""
    created = rfc3339.parse(manifest.created)
    when = f" {date_time(created)}" if created else ""
    who = f" by {manifest.user}" if manifest.user else ""
    return line(f"Saved{when}{who}; ", (_METHODS[method_of(manifest)], "warn" if manifest.live else ""), ".")


def contents_of(part: BackupPart, verified: VerifiedBackup | None) -> Contents:
    """Until it is verified, only the manifest's figures are known."""
    return verified.contents[part.path] if verified else part.contents


def service_row(name: str, manifest: Manifest) -> tuple[Line, ...]:
    return (muted("service"), line(name), image_line(image_of(manifest.services[name])), (), ())


def part_row(part: BackupPart, manifest: Manifest, verified: VerifiedBackup | None) -> tuple[Line, ...]:
    contents = contents_of(part, verified)
    kind = "host path" if part.kind == "bind" else "volume"
    node = manifest.nodes[part.node].hostname
    return (muted(kind), line(part.name), line(node), line(size(contents.size)), line(number(contents.entries)))


def gaps(manifest: Manifest) -> Iterator[Line]:
    """Yields what a restore needs from elsewhere."""
    if manifest.secrets:
        yield line(f"Needs these secrets, whose values it lacks: {', '.join(manifest.secrets)}.")
    if manifest.omitted:
        yield line((f"{sym('look')} Not in the backup: {', '.join(manifest.omitted)}.", "warn"))


def file_columns(file: SavedFile) -> tuple[str, str, str]:
    """Returns the mode, size and local time."""
    _, _, modified = date_time(file.modified).partition(" ")
    return stat.filemode(file.mode), size(file.size) if stat.S_ISREG(file.mode) else "", modified
