"""Stores earlier results of ``dnet-tui doctor``, to show which problems are new.

Each swarm has its own history.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import msgspec

from backends.diagnosis.doctor.examine import DoctorReport
from backends.diagnosis.faults.fault import FaultIdentity, NetworkFault
from backends.model import Snapshot, Value
from backends.util import folders

#: Runs stored per swarm.
_MAX_RUNS = 30


class Run(Value, frozen=True, kw_only=True):
    """Summary of one run of the doctor."""

    version: int = 1
    at: float
    findings: tuple[str, ...] = ()
    """The message of each network problem that the run found."""
    identities: tuple[FaultIdentity, ...] = ()
    """One for each finding, since version 2."""

    def positions(self, identity: FaultIdentity, message: str) -> list[int]:
        """Returns the indexes of a fault in ``findings``. Version 1 stored nothing but the message to know it by."""
        if self.version == 1:
            return [at for at, text in enumerate(self.findings) if text == message]
        return [at for at, known in enumerate(self.identities[: len(self.findings)]) if known == identity]


def load_runs(path: Path | None, snapshot: Snapshot) -> tuple[Run, ...]:
    """Returns the saved results of this swarm's ``:doctor`` network checks, newest first.

    The result is empty if the file cannot be read.
    """
    return tuple(_read(path).get(_swarm(snapshot), ()))


def save_run(path: Path, snapshot: Snapshot, report: DoctorReport) -> None:
    """Adds a summary of a ``dnet-tui doctor`` report to the history file ``path``. Raises ``OSError``."""
    runs, swarm = _read(path), _swarm(snapshot)
    runs[swarm] = [summarize(report), *runs.get(swarm, ())][:_MAX_RUNS]
    folders.write_private(path, msgspec.json.encode(runs).decode())


def summarize(report: DoctorReport) -> Run:
    return Run(
        version=2,
        at=report.at,
        findings=tuple(fault.message for fault in report.faults),
        identities=tuple(fault.identity for fault in report.faults),
    )


def _swarm(snapshot: Snapshot) -> str:
    """Returns the swarm's ID, or the engine's ID for a standalone engine."""
    engine = snapshot.engine
    return (engine.swarm.cluster_id or engine.id) if engine is not None else ""


def _read(path: Path | None) -> dict[str, list[Run]]:
    try:
        return msgspec.json.decode(path.read_bytes(), type=dict[str, list[Run]]) if path is not None else {}
    except OSError, msgspec.MsgspecError:
        return {}


def changes_since(run: Run, faults: Sequence[NetworkFault]) -> tuple[int, int]:
    """Returns how many faults are new, and how many are resolved."""
    matches = [run.positions(fault.identity, fault.message) for fault in faults]
    return matches.count([]), len(run.findings) - len({at for positions in matches for at in positions})


def first_seen(fault: NetworkFault, runs: Sequence[Run]) -> float | None:
    """Returns the time at which ``dnet-tui doctor`` began to report a fault.

    ``runs`` are its past runs, newest first. If the problem went away and came back, returns when it came back. Returns
    ``None`` if the latest run did not report it.
    """
    since, message = None, fault.message
    for run in runs:
        if not (positions := run.positions(fault.identity, message)):
            break
        since, message = run.at, run.findings[positions[0]]
    return since
