"""``dnet-tui record``: saves the cluster's state, events and metrics to disk until stopped, for later replay.

It also sends the configured notifications. Lost connections to nodes are reported on stderr.
"""

from __future__ import annotations

import asyncio
import contextlib
from pathlib import Path

from backends.cluster.causes import CauseReader
from backends.cluster.storage import watch_data
from backends.history.recording.limits import RecordingLimits
from backends.history.recording.recorder import RECORDED, ClusterRecorder
from backends.model import Kind, LinkState
from backends.nodes.cluster_api import Cluster
from backends.util import folders
from backends.util.errors import PermissionRefused
from tui.config.options import UsageError
from tui.headless import plain
from tui.headless.commands.history import RecordCommand
from tui.headless.recording.notifying import notify, send_test
from tui.headless.settle import ConnectedCluster, RequiredData, skipped_nodes
from tui.text.ago import plural

#: Seconds between checks of the connections to the engine and the nodes.
_CHECK_INTERVAL = 1.0
_EVERYWHERE = RequiredData(frozenset({Kind.CONTAINER}), everywhere=True)


async def run(connection: ConnectedCluster, args: RecordCommand) -> int:
    if args.test_notify:
        return await send_test(connection)
    if connection.demo:
        raise UsageError("the demo has its own recording, and is not recorded; omit --demo")
    cluster, settings = connection.cluster, connection.settings
    limits = RecordingLimits(settings.record.max_age, settings.record.max_size)
    started, recordings = asyncio.Event(), asyncio.Queue[Path]()

    def on_start(path: Path) -> None:
        cluster.watch(RECORDED)
        started.set()
        hours = int(limits.seconds // 3600)
        age = plural(hours, "hour") if hours % 24 else plural(hours // 24, "day")
        _print_notice(
            f"recording the state, events, metrics, connections, alarms and last log lines of {connection.context} "
            f"to {folders.abbreviate(str(path))}; keeping {age}, in at most {limits.size // 10**6} MB"
        )
        recordings.put_nowait(path)

    recorder = ClusterRecorder(
        cluster,
        Path(folders.state()),
        connection.context,
        limits,
        rules=settings.alarms.rules,
        on_start=on_start,
        on_notice=_print_notice,
    )
    jobs = [recorder.run(), _report_links(cluster, started), CauseReader(cluster).run(), watch_data(cluster)]
    if not args.no_notify:
        jobs.append(notify(connection, recordings, _print_notice))
    tasks = [asyncio.create_task(job) for job in jobs]
    try:
        await asyncio.gather(*tasks)
    except asyncio.CancelledError:
        pass  # a signal is the normal way to end
    finally:
        for task in tasks:
            if not task.cancelling():
                task.cancel()
        await asyncio.wait(tasks)
    _print_notice("stopped recording")
    return 0


async def _report_links(cluster: Cluster, started: asyncio.Event) -> None:
    """Prints a message whenever the connection to the engine or to a node is lost or restored. Runs until cancelled.

    Raises ``PermissionRefused`` if the engine denies access before recording has started.
    """
    is_lost = False
    missing: dict[str, str] = {}
    while True:
        snapshot = cluster.snapshot
        link = snapshot.link
        if link.state is LinkState.DENIED and not started.is_set():
            raise PermissionRefused(link.problem, hint=link.hint)
        if link.state is not LinkState.LIVE:
            if link.problem and not is_lost:
                is_lost = True
                _print_notice(f"{link.problem} Nothing is recorded until the engine responds.")
        elif started.is_set():
            if is_lost:
                is_lost = False
                _print_notice("reconnected to the engine")
            skipped = skipped_nodes(snapshot, _EVERYWHERE, ssh=cluster.nodes is not None)
            if new := [node for node in skipped if node.node_id not in missing]:
                missing |= {node.node_id: node.node for node in new}
                with contextlib.suppress(OSError):
                    plain.print_skipped(new, False, cluster)
                if any(node.node_id for node in new):
                    _print_notice(
                        "tasks on unreachable nodes are recorded, but their containers, events and metrics are not"
                    )
            for node_id in missing.keys() - {node.node_id for node in skipped}:
                node_link = snapshot.links.get(node_id)
                if node_link is None:
                    del missing[node_id]
                elif node_link.state is LinkState.LIVE:
                    _print_notice(f"connected to {missing.pop(node_id)}")
        await asyncio.sleep(_CHECK_INTERVAL)


def _print_notice(text: str) -> None:
    with contextlib.suppress(OSError):  # stderr may be a file on the full disk
        plain.print_message(text)
