"""``dnet-tui snapshot``: exports part of the cluster's recorded history to a file that ``--replay`` can open.

If nothing was recorded in the requested period, the cluster's current state is exported instead.
"""

from __future__ import annotations

import asyncio
import os
import tempfile
import time
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from backends.history.recording.errors import RecordingError
from backends.history.recording.export import export_period
from backends.history.recording.location import find_recording, recording_path
from backends.history.recording.recorder import RECORDED
from backends.history.recording.writer import RecordingWriter
from backends.model import EMPTY
from backends.state.alarms import Alarms, advance
from backends.util import folders
from backends.util.quoting import command_line
from tui.config.options import UsageError
from tui.headless import arguments, plain
from tui.headless.commands.history import SnapshotCommand
from tui.headless.events import wait_for_replay
from tui.headless.plain import SkippedNode
from tui.headless.settle import ConnectedCluster, RequiredData, settle, wait_for_metrics
from tui.text.ago import moment, plural, size

#: The user is told that the export is partial if more than this many seconds are missing at its start or end.
_TOLERANCE = 30.0


async def run(connection: ConnectedCluster, args: SnapshotCommand) -> int:
    now, target = time.time(), Path(args.positionals[0])
    since = arguments.since(args.since or "1h", now)
    until = arguments.since(args.until, now, "--until") if args.until else now
    if since > min(until, now):
        raise UsageError(
            "--since must be before --until; --since defaults to 1h" if until < now else "--since must be before now"
        )
    _check_target(target, args)
    snapshot = (await settle(connection.cluster, RequiredData(frozenset()), args.timeout)).snapshot
    source = None if connection.demo else find_recording(Path(folders.state()), snapshot)
    if source and (spans := await asyncio.to_thread(export_period, source, target, since, until)):
        first, last = spans[0][0], spans[-1][1]
        gaps = f", with {plural(len(spans) - 1, 'gap')}" if len(spans) > 1 else ""
        is_partial = first - since > _TOLERANCE or min(until, now) - last > _TOLERANCE
        rest = "; the rest of the period was not recorded" if is_partial else ""
        _report(target, f"the recording from {moment(first, now)} to {moment(last, now)}{gaps}{rest}")
        return 0
    if until < now:
        raise RecordingError("Nothing was recorded in that period.", hint="Omit --until to write the present state.")
    skipped, events = await _write_present(connection, args, target, since)
    plain.print_message("nothing was recorded in that period; run `dnet-tui record` to start recording")
    _report(target, f"only the present state, and {plural(events, 'recent event')} that the engines still had")
    plain.print_skipped(skipped, False, connection.cluster)
    return 3 if skipped else 0


def _check_target(target: Path, args: SnapshotCommand) -> None:
    if args.positionals[0] == "-" or (os.path.exists(target) and not os.path.isfile(target)):
        raise UsageError(f"{target} is not a regular file; give a file name, such as night.dnet")
    if target.parent.resolve() == recording_path(Path(folders.state()), EMPTY).parent.resolve():
        raise UsageError(f"{target.parent} holds the recordings themselves; choose another directory")
    if os.path.lexists(target) and not args.force:
        raise UsageError(f"{target} exists; choose another name, or use --force to replace it")
    if not os.access(target.parent, os.W_OK | os.X_OK):
        raise RecordingError(f"{target} cannot be written: its directory is missing or read-only.")


async def _write_present(
    connection: ConnectedCluster, args: SnapshotCommand, target: Path, since: float
) -> tuple[Sequence[SkippedNode], int]:
    """Writes the cluster's current state and its recent events to a snapshot file.

    ``since`` is the earliest event time to include. Returns the nodes that did not respond, and the number of events
    written.
    """
    cluster = connection.cluster
    cluster.watch(replace(RECORDED, load=True, all_load=True))
    need = RequiredData(RECORDED.kinds, everywhere=True)
    skipped = (await settle(cluster, need, args.timeout)).skipped
    await asyncio.gather(wait_for_metrics(cluster, args.timeout), wait_for_replay(cluster))
    snapshot, now = cluster.snapshot, time.time()
    events = [event for event in cluster.events.tail(cluster.events.total) if event.at >= since]
    alarms = advance(Alarms(rules=connection.settings.alarms.rules), snapshot, events, now)
    with tempfile.TemporaryDirectory() as folder:
        with RecordingWriter(Path(folder, "present"), connection.context) as writer:
            writer.write(now, snapshot, events, alarms.listed)
            for by_task in (False, True):
                writer.write_traffic(cluster.traffic.traffic(snapshot, now, tasks=by_task), by_task=by_task)
        _check_target(target, args)
        export_period(writer.path, target, since, now)
    return skipped, len(events)


def _report(target: Path, content: str) -> None:
    plain.print_message(f"wrote {target} ({size(target.stat().st_size)}): {content}")
    plain.print_message(f"open it with: {command_line('dnet-tui --replay', str(target))}")
