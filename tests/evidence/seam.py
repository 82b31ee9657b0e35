"""The part of a cluster that diagnoses use, with all its requests passing through one method."""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from types import SimpleNamespace
from typing import Any

from backends.model import Key, Network
from backends.model.api import LogBatch, LogOptions, PathStat
from backends.model.ip_routes import KnownRoutes
from backends.nodes.probe.probes import NodeAccess

#: Sends a request to the real cluster that it is given.
Send = Callable[[Any], Awaitable[Any]]


class Seam(ABC):
    def __init__(self) -> None:
        self.inside = SimpleNamespace(one_shots=None, request=self._request, check_access=self._check_access)
        self.routes = SimpleNamespace(cached=KnownRoutes(), fetch=self._fetch_routes)

    @abstractmethod
    async def exchange(
        self, name: str, values: dict[str, Any], kind: Any, send: Send, started: asyncio.Event | None = None
    ) -> Any:
        """Returns the response, of type ``kind``, to the request that ``name`` and ``values`` identify."""

    def set_findings(self, findings: object) -> None:  # noqa: B027
        """Only the UI reads them."""

    async def read_storage(self, nodes: Iterable[str], **options: Any) -> None:
        await self.exchange("storage", {}, None, lambda real: real.read_storage(nodes, **options))

    async def inspect(self, key: Key) -> Any:
        return await self.exchange("inspect", {"key": key}, Any, lambda real: real.inspect(key))

    async def engine_at(self, node: str) -> SimpleNamespace:
        def method(name: str, kind: Any) -> Callable[..., Awaitable[Any]]:
            async def call(*arguments: Any) -> Any:
                async def send(real: Any) -> Any:
                    return await getattr(await real.engine_at(node), name)(*arguments)

                values = {"node": node, "arguments": [one for one in arguments if not callable(one)]}
                return await self.exchange(f"engine {name}", values, kind, send)

            return call

        kinds = {"network": Network, "call": Any, "path_stat": PathStat | None, "read_files": str}
        return SimpleNamespace(**{name: method(name, kind) for name, kind in kinds.items()})

    @asynccontextmanager
    async def logs(self, key: Key, options: LogOptions) -> AsyncIterator[AsyncIterator[LogBatch]]:
        async def send(real: Any) -> list[LogBatch]:
            async with real.logs(key, options) as batches:
                return [one async for one in batches]

        async def read() -> AsyncIterator[LogBatch]:
            for one in await self.exchange("logs", {"key": key, "all": options.tail is None}, list[LogBatch], send):
                yield one

        yield read()

    async def _request(self, node: str, kind: Any, do: str, **values: Any) -> Any:
        asked = {name: value for name, value in values.items() if name not in ("started", "timeout", "limit")}
        return await self.exchange(
            f"probe {do}",
            {"node": node, **asked},
            kind | None,
            lambda real: real.inside.request(node, kind, do, **values),
            values.get("started"),
        )

    async def _check_access(self, node_ids: Iterable[str]) -> tuple[NodeAccess, ...]:
        nodes, kind = list(node_ids), tuple[NodeAccess, ...]
        return await self.exchange("access", {"nodes": nodes}, kind, lambda real: real.inside.check_access(nodes))

    async def _fetch_routes(self, *, force: bool = False) -> KnownRoutes:
        self.routes.cached = await self.exchange("routes", {}, KnownRoutes, lambda real: real.routes.fetch(force=force))
        return self.routes.cached
