"""Stores earlier results of the swarm network check (``dnet-tui doctor``), to show which problems are new.

Each swarm has its own history.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import msgspec

from backends.diagnosis.doctor.examine import DoctorReport
from backends.model import Snapshot, Value
from backends.util import folders

#: Runs stored per swarm.
_MAX_RUNS = 30


class Run(Value, frozen=True, kw_only=True):
    """Summary of one run of the swarm-wide network check."""

    at: float
    findings: tuple[str, ...] = ()
    """The message of each network problem that the run found."""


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
    return Run(at=report.at, findings=tuple(fault.message for fault in report.faults))


def _swarm(snapshot: Snapshot) -> str:
    """Returns the swarm's ID, or the engine's ID for a standalone engine."""
    engine = snapshot.engine
    return (engine.swarm.cluster_id or engine.id) if engine is not None else ""


def _read(path: Path | None) -> dict[str, list[Run]]:
    try:
        return msgspec.json.decode(path.read_bytes(), type=dict[str, list[Run]]) if path is not None else {}
    except (OSError, msgspec.MsgspecError):
        return {}


def first_seen(message: str, runs: Sequence[Run]) -> float | None:
    """Returns the time at which ``dnet-tui doctor`` began to report the problem ``message``.

    ``runs`` are its past runs, newest first. If the problem went away and came back, returns when it came back. Returns
    ``None`` if the latest run did not report it.
    """
    since = None
    for run in runs:
        if message not in run.findings:
            break
        since = run.at
    return since
