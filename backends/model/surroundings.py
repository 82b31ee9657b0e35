"""What depends on a node besides its tasks: its standalone containers, and the routes of reverse proxies."""

from __future__ import annotations

from collections.abc import Collection
from enum import Enum

from backends.model.base import Key, Value
from backends.model.container import Container


class RequestPath(Value, frozen=True, kw_only=True):
    place: str
    """The host and path, such as ``shop.example.com/api``."""
    proxy: Key
    backend: Key | None = None
    port: int = 0
    """The backend's port, if one of the proxy's files names it."""


class Routing(Value, frozen=True, kw_only=True):
    paths: tuple[RequestPath, ...] = ()
    incomplete: tuple[Key, ...] = ()
    """The proxies and web servers that may have other routes."""


class AfterReboot(Enum):
    """What Docker does with a running container when its engine starts again, and why."""

    RETURNS = "starts again", "it has a restart policy"
    MAY_RETURN = "may stay stopped", "on-failure ignores a clean exit"
    STAYS_STOPPED = "stays stopped", "no restart policy"
    LACKS_OVERLAY = "stays stopped", "only an active node can join an overlay; use docker start once it is active"
    IS_REMOVED = "is removed", "started with --rm"
    UNKNOWN = "unknown", "its restart policy was not read"

    def __init__(self, outcome: str, reason: str) -> None:
        self.outcome, self.reason = outcome, reason


class StandaloneContainer(Value, frozen=True):
    container: Container
    after_reboot: AfterReboot

    @property
    def would_return(self) -> bool:
        return self.after_reboot in (AfterReboot.RETURNS, AfterReboot.MAY_RETURN)


class Surroundings(Value, frozen=True, kw_only=True):
    containers: tuple[StandaloneContainer, ...] = ()
    """Those that run on the nodes in question."""
    unread: tuple[str, ...] = ()
    """Names of the nodes whose containers are unknown."""
    routing: Routing = Routing()

    def keys_on(self, node_ids: Collection[str]) -> set[Key]:
        return {each.container.key for each in self.containers if each.container.node_id in node_ids}
