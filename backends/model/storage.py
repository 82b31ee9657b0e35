"""Volumes, images, configs and secrets."""

from __future__ import annotations

from backends.model.base import STACK_LABEL, Key, Kind, Value


class Volume(Value, frozen=True, kw_only=True):
    """Volume of one node. ``size`` is -1 unless it was requested, which is expensive."""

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
        """Unique in the swarm: node and name."""
        return f"{self.node_id}/{self.name}"

    @property
    def key(self) -> Key:
        return Key(Kind.VOLUME, self.id)


class Image(Value, frozen=True, kw_only=True):
    """Image of one node."""

    image_id: str
    node_id: str = ""
    tags: tuple[str, ...] = ()
    """The containerd image store also lists what was pulled by digest here: ``app:1@sha256:…``."""
    digests: tuple[str, ...] = ()
    ancestors: tuple[str, ...] = ()
    """IDs of the images that it was built on, its parent first. Those without a name are not listed themselves."""
    ancestor_missing: bool = False
    """True where the oldest of them has a parent that was removed, which the containerd store allows."""
    size: int = 0
    labels: dict[str, str] = {}
    created: float | None = None
    platforms: tuple[str, ...] | None = None
    """Platforms whose content is present, such as ``linux/arm/v7``; ``None`` unless a plan has read them."""

    @property
    def id(self) -> str:
        """Unique in the swarm: node and image ID."""
        return f"{self.node_id}/{self.image_id}"

    @property
    def key(self) -> Key:
        return Key(Kind.IMAGE, self.id)

    @property
    def name(self) -> str:
        """First tag, else first digest reference, else the short ID."""
        return (self.tags or self.digests or (self.image_id.removeprefix("sha256:")[:12],))[0]

    @property
    def moving_tag(self) -> str:
        """The first tag without its digest, under which a registry may have a newer image; empty without one."""
        names = (tag.partition("@")[0] for tag in self.tags)
        return next((name for name in names if ":" in name.rpartition("/")[2]), "")


class Config(Value, frozen=True, kw_only=True):
    """Config of the swarm (its data is read only on request)."""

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
    """Secret of the swarm; the engine never returns its data."""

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
    """Stack: the objects with the same ``com.docker.stack.namespace``; their IDs, sorted."""

    name: str
    services: tuple[str, ...] = ()
    networks: tuple[str, ...] = ()
    configs: tuple[str, ...] = ()
    secrets: tuple[str, ...] = ()
    created: float | None = None
    """Oldest creation time of its services."""

    @property
    def id(self) -> str:
        return self.name

    @property
    def key(self) -> Key:
        return Key(Kind.STACK, self.name)
