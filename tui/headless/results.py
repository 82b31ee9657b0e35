"""Results of running a command in several places: grouping, and the overall exit code."""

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
    """Result of the command in a replica or on a node."""

    name: str
    node: str
    container_id: str
    node_id: str = ""
    code: int | None = None
    """``None`` if it could not be started or waited for; ``problem`` then says why, and ``worst`` is used instead."""
    stdout: bytes = b""
    stderr: bytes = b""
    skipped: int = 0
    """Bytes beyond the limit."""
    problem: str = ""
    worst: int = 0

    @property
    def group_key(self) -> tuple[object, ...]:
        """Key by which equal results are grouped."""
        return (self.code, self.stdout, self.stderr, self.skipped, self.problem)

    @property
    def label(self) -> str:
        """``web.2 on worker1``."""
        return f"{self.name} on {self.node}" if self.node else self.name


@dataclass(frozen=True, slots=True)
class ResultGroup:
    """Replicas with the same result."""

    results: tuple[ExecResult, ...]
    differs: bool
    """True unless it is the largest (or first) group."""

    @property
    def result(self) -> ExecResult:
        """The common result."""
        return self.results[0]


def grouped(results: Sequence[ExecResult]) -> list[ResultGroup]:
    """Groups identical results, largest group first, then in replica order."""
    by_key: dict[tuple[object, ...], list[ExecResult]] = {}
    for result in results:
        by_key.setdefault(result.group_key, []).append(result)
    ordered = sorted(by_key.values(), key=lambda members: -len(members))
    return [ResultGroup(tuple(members), number > 0) for number, members in enumerate(ordered)]


def worst(results: Sequence[ExecResult], any_skipped: bool) -> int:
    """Returns the highest exit code, or 3 if all succeeded but some targets were unreachable."""
    code = max((result.worst for result in results), default=0)
    return code or (_EXIT_INCOMPLETE if any_skipped else 0)
