"""The first member of a backup, which describes everything in it."""

from __future__ import annotations

import posixpath
import re
from typing import Annotated, Any, Literal

from msgspec import Meta, Struct

from backends.change.transfer.archive.members import Contents
from backends.model import MountSpec
from backends.nodes.volumes.measurement import Measurement
from backends.state.data.mounts import store_name
from backends.util.wording import listing, plural, size

FORMAT = 1


def as_file_name(name: str) -> str:
    """Returns the name of a stack, volume or host path without the characters that a file name should not have."""
    return re.sub(r"^\W|[^\w.@-]", "_", name.lstrip("/"), flags=re.ASCII)


class SavedNode(Struct, frozen=True):
    hostname: str
    role: str = ""


class BackupPart(Struct, frozen=True, kw_only=True):
    """One node's copy of a volume or of a bind mount's source."""

    path: Annotated[str, Meta(pattern=r"\A(volumes|binds)/[A-Za-z0-9_][A-Za-z0-9_.@-]*\Z")]
    """Its place in the archive."""
    kind: Literal["volume", "bind"]
    name: str
    node: str
    """A key of ``Manifest.nodes``."""
    shared: bool = False
    users: tuple[str, ...] = ()
    """The services that mount it."""
    size: Annotated[int, Meta(ge=0)] = 0
    entries: Annotated[int, Meta(ge=0)] = 0
    is_file: bool = False
    remap: str = ""
    driver: str = "local"
    options: dict[str, str] = {}
    labels: dict[str, str] = {}
    inner: tuple[BackupPart, ...] = ()
    """The bind sources that lie inside this one, and so have no place of their own in the archive."""

    def __post_init__(self) -> None:
        if self.kind == "bind":
            is_valid = self.name == posixpath.normpath(f"/{self.name.lstrip('/')}")
        else:
            is_valid = re.match(r"\w", self.name) is not None
        if not is_valid or not store_name(MountSpec(type=self.kind, source=self.name)):
            raise ValueError(f"{self.name} is neither a volume nor a path for data")

    @property
    def measurement(self) -> Measurement:
        return Measurement(exists=True, bytes=self.size, entries=self.entries, is_file=self.is_file, remap=self.remap)

    @property
    def contents(self) -> Contents:
        """As measured before the writers stopped."""
        return Contents(self.size, self.entries)

    @property
    def definition(self) -> dict[str, Any]:
        return {"Driver": self.driver, "DriverOpts": self.options, "Labels": self.labels}

    @property
    def is_external(self) -> bool:
        """Whether the volume's files may lie outside Docker's directory."""
        return bool(self.options) or self.driver != "local"


class Manifest(Struct, frozen=True, kw_only=True):
    format: int = FORMAT
    kind: Literal["stack", "service", "volume"]
    name: str
    created: str = ""
    user: str = ""
    live: bool = False
    paused: bool = False
    """True if its writers were paused, so that the data is as after a power cut."""
    omitted: tuple[str, ...] = ()
    """The mounts that it lacks, each with the reason."""
    nodes: dict[str, SavedNode] = {}
    parts: tuple[BackupPart, ...] = ()
    services: dict[str, dict[str, Any]] = {}
    """Specs by name, with network names in place of IDs."""
    finished: tuple[str, ...] = ()
    """The names of the services that had finished their work, such as migrations."""
    networks: dict[str, dict[str, Any]] = {}
    configs: dict[str, dict[str, Any]] = {}
    secrets: dict[str, dict[str, str]] = {}
    """The labels of each secret."""
    depends_on: dict[str, dict[str, str]] = {}
    declared: dict[str, str] = {}

    def __post_init__(self) -> None:
        if any(part.node not in self.nodes for outer in self.parts for part in (outer, *outer.inner)):
            raise ValueError("it does not list the node of each part")
        for name, spec in self.services.items():
            if spec.get("Name") != name or not isinstance(spec.get("TaskTemplate"), dict):
                raise ValueError(f"{name} has no service spec")

    def is_from_same_swarm(self, other: Manifest) -> bool:
        """Another swarm may have a stack of the same name, and save it to the same network mount."""
        return not set(self.nodes.items()).isdisjoint(other.nodes.items())

    @property
    def contents(self) -> str:
        total_bytes = sum(part.size for part in self.parts)
        text = f"{size(total_bytes)} of data" if self.parts else "no data"
        if self.services:
            text += f" and {plural(len(self.services), 'service')}"
        return text

    @property
    def cautions(self) -> tuple[str, ...]:
        cautions = []
        if self.live:
            cautions.append("A live backup: its writers are not stopped, so a database in it may be corrupt.")
        if self.omitted:
            cautions.append(f"Not in the backup: {listing(self.omitted, 12)}.")
        return tuple(cautions)
