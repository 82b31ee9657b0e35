"""Volumes, images, configs and secrets."""

from __future__ import annotations

import re
from collections.abc import Mapping

from backends.model.base import STACK_LABEL, Key, Kind, Value

#: Labels for data that may be lost, and for storage that is the same on every node. On a volume, the value is ``true``.
#: On a service, it is ``true`` or a comma-separated list of volume names and paths.
DISPOSABLE_LABEL, SHARED_LABEL = "dnet-tui.disposable", "dnet-tui.shared"
_NETWORK_FILESYSTEMS = (
    *("nfs", "nfs4", "cifs", "smb3", "ceph", "ceph-fuse", "glusterfs", "gfs2", "ocfs2", "lustre", "beegfs", "gpfs"),
    *("sshfs", "s3fs", "rclone", "juicefs", "seaweedfs", "mfs", "moosefs", "lizardfs", "gcsfuse", "virtiofs"),
)


def is_generated(name: str) -> bool:
    """Returns whether a volume name looks like one that Docker generates for anonymous volumes: 64 hex digits."""
    return re.fullmatch(r"[0-9a-f]{64}", name) is not None


def short_name(name: str) -> str:
    """Cuts a generated volume name to the length of a short ID."""
    return name[:12] if is_generated(name) else name


def is_shared(driver: str, filesystem: str) -> bool:
    """Returns whether a volume has the same data on every node, which is assumed for any plugin's volume.

    ``filesystem`` is the driver's ``type`` option.
    """
    return driver not in ("", "local") or filesystem.removeprefix("fuse.") in _NETWORK_FILESYSTEMS


def storage_labels(labels: Mapping[str, str]) -> tuple[str, ...]:
    """Returns which of ``DISPOSABLE_LABEL`` and ``SHARED_LABEL`` are set to true."""
    return tuple(name for name in (DISPOSABLE_LABEL, SHARED_LABEL) if is_set(labels, name))


def is_set(labels: Mapping[str, str], name: str) -> bool:
    return labels.get(name, "no").lower() in ("", "1", "true", "yes")


def bound_path(options: Mapping[str, str]) -> str:
    """Returns the host path to which the local driver's ``options`` bind a volume; empty if they do not."""
    return options.get("device", "") if {"bind", "rbind"} & {*options.get("o", "").split(",")} else ""


class Volume(Value, frozen=True, kw_only=True):
    """A volume on one node. ``size`` is -1 unless explicitly fetched, since computing it is expensive."""

    name: str
    node_id: str = ""
    driver: str = "local"
    mountpoint: str = ""
    scope: str = "local"
    labels: dict[str, str] = {}
    options: dict[str, str] = {}
    size: int = -1
    created: float | None = None

    @property
    def id(self) -> str:
        """Swarm-wide unique ID, composed of the node ID and the volume name."""
        return f"{self.node_id}/{self.name}"

    @property
    def key(self) -> Key:
        return Key(Kind.VOLUME, self.id)


class Image(Value, frozen=True, kw_only=True):
    """An image stored on one node."""

    image_id: str
    node_id: str = ""
    tags: tuple[str, ...] = ()
    """Image tags. With the containerd image store, these include references pulled by digest: ``app:1@sha256:…``."""
    digests: tuple[str, ...] = ()
    ancestors: tuple[str, ...] = ()
    """IDs of the ancestor images, parent first. Untagged ancestors do not appear in the image list themselves."""
    ancestor_missing: bool = False
    """True if the last image in ``ancestors`` has a parent image that was removed. The containerd image store allows
    removing a parent image.
    """
    size: int = 0
    labels: dict[str, str] = {}
    created: float | None = None
    platforms: tuple[str, ...] | None = None
    """Platforms for which the node stores this image, such as ``linux/arm/v7``. Usually ``None``, because they are
    fetched only to preview a change.
    """

    @property
    def id(self) -> str:
        """Swarm-wide unique ID, composed of the node ID and the image ID."""
        return f"{self.node_id}/{self.image_id}"

    @property
    def key(self) -> Key:
        return Key(Kind.IMAGE, self.id)

    @property
    def name(self) -> str:
        """The image's display name: its first tag, or else its first digest reference, or else its short ID."""
        return (self.tags or self.digests or (self.image_id.removeprefix("sha256:")[:12],))[0]

    @property
    def moving_tag(self) -> str:
        """The image's first ``name:tag``, without any digest; empty if the image is untagged.

        Used to check the registry for a newer image.
        """
        names = (tag.partition("@")[0] for tag in self.tags)
        return next((name for name in names if ":" in name.rpartition("/")[2]), "")


class Config(Value, frozen=True, kw_only=True):
    """A swarm config. Its data is fetched only on demand."""

    id: str
    version: int = 0
    name: str = ""
    labels: dict[str, str] = {}
    size: int = 0
    templating: str = ""
    created: float | None = None
    updated: float | None = None

    @property
    def key(self) -> Key:
        return Key(Kind.CONFIG, self.id)

    @property
    def stack(self) -> str:
        return self.labels.get(STACK_LABEL, "")


class Secret(Value, frozen=True, kw_only=True):
    """A swarm secret. The engine never returns its data."""

    id: str
    version: int = 0
    name: str = ""
    labels: dict[str, str] = {}
    driver: str = ""
    templating: str = ""
    created: float | None = None
    updated: float | None = None

    @property
    def key(self) -> Key:
        return Key(Kind.SECRET, self.id)

    @property
    def stack(self) -> str:
        return self.labels.get(STACK_LABEL, "")


class Stack(Value, frozen=True, kw_only=True):
    """A stack: the sorted IDs of the objects that share a ``com.docker.stack.namespace`` label."""

    name: str
    services: tuple[str, ...] = ()
    networks: tuple[str, ...] = ()
    configs: tuple[str, ...] = ()
    secrets: tuple[str, ...] = ()
    own_configs: tuple[str, ...] = ()
    """IDs of the swarm configs in which dnet-tui stores the stack's revisions."""
    created: float | None = None
    """Creation time of the stack's oldest service."""

    @property
    def id(self) -> str:
        return self.name

    @property
    def key(self) -> Key:
        return Key(Kind.STACK, self.name)
