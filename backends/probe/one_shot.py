"""Lets the doctor examine nodes to which the relay service finds no route, by one-shot tasks.

The requests for a node that are made within a moment share one task, which runs the probe just for them.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterable
from dataclasses import replace
from typing import Any, TypeVar

from backends.errors import BackendError
from backends.node_program import PROBE, NodeProgram, RequestFailed
from backends.probe.probes import NodeAccess, NodeProbePool, PrivilegeMethod

_Response = TypeVar("_Response")
#: Seconds that a task may take to respond at all, and seconds after which it ends by itself. A task that listens for
#: packets must outlast two starts: that of the last task to listen, and then that of the last task to send.
START_TIMEOUT, LIFETIME = 30, 90
#: Seconds for which a task waits for more requests.
_BATCH_DELAY = 0.05


class _TaskStreams:
    """The ``ProgramStreams`` of one task. It collects what is written, and starts the task with that input."""

    def __init__(self, run: Callable[[bytes], AsyncGenerator[bytes, None]], name: str) -> None:
        self._run, self._input = run, PROBE.source()
        self._output: AsyncGenerator[bytes, None] | None = None
        self.error: BackendError | None = None
        self.requests = 0
        """The number of requests that wait for their response."""
        self.program = NodeProgram(self, name, PROBE, delay=START_TIMEOUT)

    @property
    def is_open(self) -> bool:
        return self._output is None and self.requests > 0

    async def write(self, data: bytes) -> None:
        self._input += data

    async def read(self) -> bytes:
        if self._output is None:
            await asyncio.sleep(_BATCH_DELAY)
            self._output = self._run(self._input)
        try:
            return await anext(self._output, b"")
        except BackendError as error:
            self.error = error
            raise

    async def close(self) -> None:
        """Has nothing to do: ``NodeProgram.close`` cancels ``read``, and that removes the task."""


class OneShotProbes:
    """Stands in for ``pool`` during one run of the doctor, and uses one-shot tasks where ``pool`` reaches nothing."""

    def __init__(self, pool: NodeProbePool, name_of: Callable[[str], str]) -> None:
        self._pool, self._name_of = pool, name_of
        self._nodes: set[str] = set()
        """The nodes that get one-shot tasks."""
        self._batches: dict[str, _TaskStreams] = {}
        self._problems: dict[str, str] = {}
        """Why a node's task failed. Such a node gets no further task."""

    async def check_access(self, node_ids: Iterable[str]) -> tuple[NodeAccess, ...]:
        """Like ``NodeProbePool.check_access``. It starts no one-shot task, so see ``outcome`` afterwards."""
        tasks = self._pool.one_shots

        async def check(id: str) -> NodeAccess:
            if id not in self._nodes and not (tasks and tasks.needs_one_shots(id)):
                (access,) = await self._pool.check_access((id,))
                if access.method is not None or not (tasks and tasks.needs_one_shots(id)):
                    return access
            self._nodes.add(id)
            return self.outcome(NodeAccess(id, PrivilegeMethod.ONE_SHOT))

        return tuple(await asyncio.gather(*map(check, dict.fromkeys(node_ids))))

    def outcome(self, access: NodeAccess) -> NodeAccess:
        """Returns ``access``, or the node's problem if one of its tasks has failed."""
        if (problem := self._problems.get(access.node_id)) is None:
            return access
        hint = "Allow 4789/udp and 7946 between the nodes, or use SSH."
        return replace(access, method=None, problem=f"the relay service finds no route, and {problem}", hint=hint)

    async def request(
        self, node_id: str, kind: type[_Response], do: str, *, timeout: float | None = None, **values: Any
    ) -> _Response | None:
        """Like ``NodeProbePool.request``. For a one-shot task, its own time limits replace ``timeout``."""
        tasks = self._pool.one_shots
        if tasks is None or node_id not in self._nodes:
            return await self._pool.request(node_id, kind, do, timeout=timeout, **values)
        # The response to "container" holds environment variables, which must not get into a log.
        if node_id in self._problems or do == "container":
            return None
        batch = self._batches.get(node_id)
        if batch is None or not batch.is_open:
            batch = self._batches[node_id] = _TaskStreams(
                lambda input: tasks.run_once(node_id, input), self._name_of(node_id)
            )
        batch.requests += 1
        try:
            return await batch.program.request(kind, do, **values)
        except BackendError as error:
            # Other requests fail routinely: a node is not on every network.
            if do == "node" or not isinstance(error, RequestFailed):
                self._problems.setdefault(node_id, str(batch.error or error).rstrip("."))
            return None
        finally:
            batch.requests -= 1
            if not batch.requests:
                await batch.program.close()
