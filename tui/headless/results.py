"""Groups identical results of a command run in several replicas or nodes, and picks the exit code."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

#: Commands that run at once.
AT_ONCE = 16
#: Bytes kept per stream and replica.
MAX_OUTPUT = 1024 * 1024
_EXIT_INCOMPLETE = 3


@dataclass(frozen=True, slots=True)
class ExecResult:
    """Result of running a command in one replica or on one node."""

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
        """A label such as ``web.2 on worker1``."""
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
    """Returns the overall exit code of a command that ran in several replicas or on several nodes.

    This is the highest of their exit codes. If that is 0 but unreachable replicas or nodes were skipped
    (``any_skipped``), returns 3.
    """
    code = max((result.effective_code for result in results), default=0)
    return code or (_EXIT_INCOMPLETE if any_skipped else 0)
