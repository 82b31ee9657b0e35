"""Runs ``dnet-tui doctor`` on nodes to which dnet-tui has no connection.

dnet-tui normally reaches a node through SSH, or through the relay service, which connects back to the manager. This
module is the fallback when both fail.

The probe runs in a temporary swarm task, and writes its responses to the task's log. Requests that are made for the
same node at about the same time share one task.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterable
from dataclasses import replace
from typing import Any

from backends.nodes.node_program import PROBE, NodeProgram, RequestFailed
from backends.nodes.probe.probes import NodeAccess, NodeProbePool, PrivilegeMethod
from backends.util.errors import BackendError

#: Seconds that a task may take to respond at all, and seconds after which it exits. A task that listens for packets
#: must keep running while all other listening tasks start, and then while all sending tasks start.
START_TIMEOUT, LIFETIME = 30, 90
#: Seconds for which a task waits for more requests.
_BATCH_DELAY = 0.05


class _TaskStreams:
    """Emulates stdin and stdout for a probe that runs in a temporary diagnostic task.

    A running task cannot receive input, so ``write`` only buffers data. The first ``read`` starts the task, and passes
    it the buffered data.
    """

    def __init__(self, run: Callable[[bytes], AsyncGenerator[bytes]], name: str) -> None:
        self._run, self._input = run, PROBE.source()
        self._output: AsyncGenerator[bytes] | None = None
        self.error: BackendError | None = None
        self.requests = 0
        """The number of requests that are still waiting for a response."""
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
        """Does nothing. The swarm task is removed when ``NodeProgram.close`` cancels the pending ``read``."""


class OneShotProbes:
    """Sends requests to the probe on each node, during one run of the doctor.

    Requests normally use the existing connections to the nodes, which ``pool`` manages. If there is no way to connect
    to a node, the probe runs there in a temporary diagnostic task.
    """

    def __init__(self, pool: NodeProbePool, name_of: Callable[[str], str]) -> None:
        self._pool, self._name_of = pool, name_of
        self._nodes: set[str] = set()
        """IDs of the nodes that can be examined only with temporary diagnostic tasks."""
        self._batches: dict[str, _TaskStreams] = {}
        self._problems: dict[str, str] = {}
        """Error messages of failed diagnostic tasks, by node ID. No more tasks are started on these nodes."""

    async def check_access(self, node_ids: Iterable[str]) -> tuple[NodeAccess, ...]:
        """Returns, for each node, whether and how the probe can run there as root.

        On a node that dnet-tui cannot connect to, the probe will run in temporary diagnostic tasks. Such a node is
        reported as accessible without a test. Call ``outcome`` later to learn whether the tasks worked.
        """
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
        """Updates an earlier result of ``check_access`` for one node.

        If a temporary diagnostic task has failed on the node, the returned result reports the node as inaccessible.
        """
        if (problem := self._problems.get(access.node_id)) is None:
            return access
        hint = "Allow 4789/udp and 7946 between the nodes, or use SSH."
        problem = (
            "it cannot connect to dnet-tui's relay service on the manager, "
            f"and the fallback (a temporary diagnostic task) also failed: {problem}"
        )
        return replace(access, method=None, problem=problem, hint=hint)

    async def request[Response](
        self, node_id: str, kind: type[Response], do: str, *, timeout: float | None = None, **values: Any
    ) -> Response | None:
        """Sends a request to the probe on a node. Returns the response, or ``None`` on failure.

        The argument ``do`` names the operation, such as ``ping``. ``kind`` is the type of the response. ``timeout`` is
        ignored if the probe runs in a temporary diagnostic task, which has its own time limits.
        """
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
