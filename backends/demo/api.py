"""Routes one simulated engine's HTTP requests to their handlers, and holds the state that the handlers use."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any

from backends.demo.http import HttpError, HttpRequest, Reply
from backends.demo.make.node import LOCKED, NO_LEADER, NOT_IN_SWARM, NOT_MANAGER
from backends.demo.swarm.orchestrator import Orchestrator
from backends.demo.swarm.rollout import Rollouts
from backends.demo.world import FakeHost, World


@dataclass(eq=False)
class Api:
    """State of one simulated engine, passed to every HTTP request handler."""

    world: World
    host: FakeHost
    orchestrator: Orchestrator
    rollouts: Rollouts
    start_standalone: Callable[[str, str], Awaitable[str]]
    """Starts the engine of a host outside the swarm, given its name and address. Returns its socket path."""
    flood: Callable[..., Callable[[float], bytes | None]] | None = None
    """Hook through which benchmarks flood a ``docker logs --follow`` stream with output.

    It is called once per stream, with the log's format and containers, and returns a function. That function takes the
    current time and returns the next output, or ``None`` to send the regular log lines.
    """

    def require_manager(self) -> None:
        """Raises ``HttpError`` 503 or 500 unless this engine is a manager with quorum."""
        node = self.world.nodes.get(self.host.node_id)
        if self.host.info.get("Swarm", {}).get("LocalNodeState") == "locked":
            raise HttpError(503, LOCKED)
        if self.world.cluster is None or node is None:
            raise HttpError(503, NOT_IN_SWARM)
        if node["Spec"]["Role"] != "manager":
            raise HttpError(503, NOT_MANAGER)
        if not self.world.quorum:
            raise HttpError(500, f"rpc error: code = Unknown desc = {NO_LEADER}")


Handler = Callable[..., Any]
#: (pattern, handler, whether it needs a manager) by (method, path template).
_ROUTES: dict[tuple[str, str], tuple[re.Pattern[str], Handler, bool]] = {}


def route(method: str, path: str, *, manager: bool = False) -> Callable[[Handler], Handler]:
    """Returns a decorator that registers an HTTP request handler for ``method`` and ``path``.

    A placeholder such as ``{id}`` matches one path segment; ``{image}`` may also contain ``/``. With ``manager``,
    requests are rejected unless the engine is a manager with quorum. A later handler replaces an earlier one.
    """
    pattern = re.compile("^" + re.sub(r"\{image\}", "(.+)", re.sub(r"\{(?!image)\w+\}", "([^/]+)", path)) + "$")

    def register(handler: Handler) -> Handler:
        _ROUTES[method, path] = (pattern, handler, manager)
        return handler

    return register


def _bound(
    handler: Handler, request: HttpRequest, groups: tuple[str, ...], manager: bool
) -> Callable[[Api], Awaitable[Reply]]:
    async def call(api: Api) -> Reply:
        if manager:
            api.require_manager()
        result = handler(api, request, *groups)
        reply: Reply = await result if isinstance(result, Awaitable) else result
        return reply

    return call


def resolve(request: HttpRequest) -> tuple[str, Callable[[Api], Awaitable[Reply]]]:
    """Finds the handler for a request. Raises ``HttpError`` 404 or 405 if there is none.

    Returns (path template, handler). Request statistics are grouped by the template, such as ``/containers/{id}/json``.
    """
    path_exists = False
    for (method, path), (pattern, handler, manager) in _ROUTES.items():
        match = pattern.match(request.path)
        if not match:
            continue
        path_exists = True
        if method == request.method or (method == "GET" and request.method == "HEAD"):
            return path, _bound(handler, request, match.groups(), manager)
    raise HttpError(405 if path_exists else 404, "page not found")
