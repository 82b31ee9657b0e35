"""Earlier examinations, kept on this machine for each swarm: they tell what is new."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import msgspec

from backends import folders
from backends.doctor.examine import DoctorReport
from backends.model import Snapshot, Value

#: Examinations that are kept of each swarm.
_MAX_RUNS = 30


class Run(Value, frozen=True, kw_only=True):
    """Examination in brief."""

    at: float
    findings: tuple[str, ...] = ()
    """Sentences."""


def load_runs(path: Path | None, snapshot: Snapshot) -> tuple[Run, ...]:
    """Returns the kept examinations of a swarm, the newest first; none where the file cannot be read."""
    return tuple(_read(path).get(_swarm(snapshot), ()))


def save_run(path: Path, snapshot: Snapshot, report: DoctorReport) -> None:
    """Adds an examination to the file. Raises ``OSError``."""
    runs, swarm = _read(path), _swarm(snapshot)
    runs[swarm] = [summarize(report), *runs.get(swarm, ())][:_MAX_RUNS]
    folders.write_private(path, msgspec.json.encode(runs).decode())


def summarize(report: DoctorReport) -> Run:
    """Returns what is kept of an examination."""
    return Run(at=report.at, findings=tuple(fault.message for fault in report.faults))


def _swarm(snapshot: Snapshot) -> str:
    """Returns the ID of the swarm, of a plain engine its own."""
    engine = snapshot.engine
    return (engine.swarm.cluster_id or engine.id) if engine is not None else ""


def _read(path: Path | None) -> dict[str, list[Run]]:
    try:
        return msgspec.json.decode(path.read_bytes(), type=dict[str, list[Run]]) if path is not None else {}
    except (OSError, msgspec.MsgspecError):
        return {}


def first_seen(message: str, runs: Sequence[Run]) -> float | None:
    """Returns since when a finding was there in every examination; ``None`` for one that the last did not have."""
    since = None
    for run in runs:
        if message not in run.findings:
            break
        since = run.at
    return since
