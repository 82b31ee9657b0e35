"""Groups identical results of a command run in several replicas or nodes, and picks the exit code."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Protocol, runtime_checkable

from backends.engine.exec import NoShell
from backends.model import Key
from backends.model.api import ExecRequest, ExecSession
from backends.nodes.cluster_api import Cluster
from backends.util.errors import ApiError, BackendError

#: Maximum number of commands that run concurrently.
AT_ONCE = 16
#: Bytes kept per stream and replica.
MAX_OUTPUT = 1024 * 1024
_EXIT_INCOMPLETE = 3


@dataclass(frozen=True, slots=True)
class ExecResult:
    name: str
    node: str
    container_id: str
    node_id: str = ""
    code: int | None = None
    """The command's exit code, or ``None`` if it did not start or finish. In that case ``problem`` is the error and
    ``effective_code`` is the exit code to use.
    """
    stdout: bytes = b""
    stderr: bytes = b""
    skipped: int = 0
    """Number of output bytes dropped because of the size limit."""
    problem: str = ""
    effective_code: int = 0

    @property
    def group_key(self) -> tuple[object, ...]:
        return (self.code, self.stdout, self.stderr, self.skipped, self.problem)

    @property
    def label(self) -> str:
        """Where the command ran, for display, such as ``web.2 on worker1``."""
        return f"{self.name} on {self.node}" if self.node else self.name


@dataclass(frozen=True, slots=True)
class ResultGroup:
    """Replicas in which an executed command gave the same result."""

    results: tuple[ExecResult, ...]
    differs: bool
    """Whether this result differs from the most common one, which is that of the first group."""

    @property
    def result(self) -> ExecResult:
        return self.results[0]


def grouped(results: Sequence[ExecResult]) -> list[ResultGroup]:
    """Groups the replicas on which a command gave identical results, largest group first.

    Groups of equal size keep the order of ``results``.
    """
    by_key: dict[tuple[object, ...], list[ExecResult]] = {}
    for result in results:
        by_key.setdefault(result.group_key, []).append(result)
    ordered = sorted(by_key.values(), key=lambda members: -len(members))
    return [ResultGroup(tuple(members), number > 0) for number, members in enumerate(ordered)]


def worst(results: Sequence[ExecResult], any_skipped: bool) -> int:
    """Returns the highest exit code of a command that ran in several replicas or on several nodes.

    ``any_skipped`` is true if some replicas or nodes were unreachable. In that case, a result of 0 is replaced by 3,
    which means "incomplete".
    """
    code = max((result.effective_code for result in results), default=0)
    return code or (_EXIT_INCOMPLETE if any_skipped else 0)


#: Exit codes for a command that cannot be executed, or is not found, as in shells and docker exec.
NOT_EXECUTABLE, NOT_FOUND = 126, 127


_ABSENT = ("executable file not found", "no such file or directory")


_FORBIDDEN = ("permission denied", "exec format error", "is a directory")


@runtime_checkable
class DemuxedSession(Protocol):
    """An exec session with separate stdout and stderr, which Docker provides when no TTY is allocated."""

    async def read_stream(self) -> tuple[str, bytes]:
        """Reads the command's next output chunk. Returns (``stdout`` or ``stderr``, data); the data is empty at EOF."""
        ...


async def next_bytes(session: ExecSession) -> tuple[str, bytes]:
    """Reads a command's next output chunk. Returns (``stdout`` or ``stderr``, data); the data is empty at EOF."""
    if isinstance(session, DemuxedSession):
        return await session.read_stream()
    return "stdout", await session.read()


def exit_code_for(error: BackendError) -> int:
    """Returns the exit code for a command that failed to start: 127 if not found, 126 if not executable, else 1."""
    text = error.original.lower()
    if isinstance(error, NoShell):
        return NOT_FOUND
    if isinstance(error, ApiError):
        if any(phrase in text for phrase in _ABSENT):
            return NOT_FOUND
        if any(phrase in text for phrase in _FORBIDDEN):
            return NOT_EXECUTABLE
    return 1


async def run_one(
    cluster: Cluster, key: Key, blank: ExecResult, exec_request: ExecRequest, gate: asyncio.Semaphore
) -> ExecResult:
    """Runs a command in one container and returns its output and exit code.

    ``blank`` is a result with only the container and node filled in.
    """
    async with gate:
        try:
            session = await cluster.exec(key, exec_request)
        except BackendError as error:
            return replace(blank, problem=str(error), effective_code=exit_code_for(error))
        output = {"stdout": bytearray(), "stderr": bytearray()}
        skipped = 0
        problem, code = "", None
        try:
            while True:
                stream, data = await next_bytes(session)
                if not data:
                    break
                remaining = MAX_OUTPUT - len(output[stream])
                output[stream] += data[:remaining]
                skipped += max(0, len(data) - remaining)
            code = await session.wait()
        except BackendError as error:
            problem = str(error)
        finally:
            await session.close()
    return replace(
        blank,
        code=code,
        stdout=bytes(output["stdout"]),
        stderr=bytes(output["stderr"]),
        skipped=skipped,
        problem=problem,
        effective_code=1 if code is None else code,
    )
