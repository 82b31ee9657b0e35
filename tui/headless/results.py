"""Results of one command in several places: equal ones grouped, the worst exit code. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

#: Commands that run at once.
AT_ONCE = 16
#: Bytes of each stream that are kept of each replica.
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
    """``None`` where it could not be started or waited for; ``problem`` says why, ``worst`` counts for it."""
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
    """Equal results together: those of most replicas first, then in the order of the replicas. Pure."""
    by_key: dict[tuple[object, ...], list[ExecResult]] = {}
    for result in results:
        by_key.setdefault(result.group_key, []).append(result)
    ordered = sorted(by_key.values(), key=lambda members: -len(members))
    return [ResultGroup(tuple(members), number > 0) for number, members in enumerate(ordered)]


def worst(results: Sequence[ExecResult], any_skipped: bool) -> int:
    """The exit code of all: the highest, and 3 where all went well but some could not be asked. Pure."""
    code = max((result.worst for result in results), default=0)
    return code or (_EXIT_INCOMPLETE if any_skipped else 0)
