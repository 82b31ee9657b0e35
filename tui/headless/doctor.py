"""``dnet-tui doctor``: reports network problems across the swarm, most severe first."""

from __future__ import annotations

import contextlib
from pathlib import Path

from backends.diagnosis.doctor.examine import examine
from backends.diagnosis.doctor.history import save_run
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.trace.report import FAULT_FIELDS
from backends.model import Kind
from backends.model.api import Interest, Json
from backends.util import folders
from tui.headless import plain
from tui.headless.commands.diagnosis import DoctorCommand
from tui.headless.probes import inaccessible_nodes
from tui.headless.settle import ConnectedCluster, RequiredData, settle

_KINDS = frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.NETWORK})


async def run(connection: ConnectedCluster, args: DoctorCommand) -> int:
    """Diagnoses the swarm's networks, prints the problems found and returns the exit code.

    Raises ``BackendError`` if the engine does not respond.
    """
    cluster = connection.cluster
    cluster.watch(Interest(kinds=_KINDS))
    await settle(cluster, RequiredData(_KINDS, required=_KINDS), args.timeout)
    report = await examine(cluster)
    if not connection.demo:
        with contextlib.suppress(OSError):  # only the doctor view reads this file
            save_run(Path(folders.state(), "doctor.json"), cluster.snapshot, report)
    for fault in report.faults:
        if args.json:
            plain.record(record(fault))
        else:
            _print(fault, connection.style)
    if note := report.one_shot_note:
        plain.print_message(note)
    # Nodes that are down were already printed above as problems.
    reported = {fault.where.node for fault in report.faults if fault.cause is FaultCause.NODE_DOWN}
    missing = inaccessible_nodes(
        (access for name, access in report.nodes.items() if name not in reported), cluster.snapshot
    )
    plain.print_skipped(missing, args.json, cluster)
    if not report.faults and not missing and not args.json:
        plain.write(f"healthy: {len(report.passed)} checks in {report.seconds:.1f} s\n")
    return 1 if report.faults else 3 if missing else 0


JSON = {"One object per fault": {"evidence": "", **FAULT_FIELDS}}


def record(fault: NetworkFault) -> dict[str, Json]:
    return {
        "cause": fault.cause.value,
        "sentence": fault.message,
        "mend": str(fault.fix),
        "mend_on": fault.fix.node,
        "where": {**fault.where.record()},
        "evidence": list(fault.evidence),
        "message": fault.message,
        "fix": str(fault.fix),
        "fix_on": fault.fix.node,
    }


def _print(fault: NetworkFault, style: plain.Style) -> None:
    plain.line(((f"{fault.cause.value:<20} ", "warn" if fault.is_minor else "err"), (fault.message, "bold")), style)
    for text in fault.evidence:
        plain.line(((f"{'':<20} {text}", "muted"),), style)
    if fault.fix:
        on = f"on {fault.fix.node}: " if fault.fix.node else ""
        plain.line(((f"{'':<20} {on}", "muted"), (str(fault.fix), "")), style)
