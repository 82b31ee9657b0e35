"""``dnet-tui why``: explains why services do not start or update."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from dataclasses import replace

from backends.diagnosis.why.report import WhyEntry, diagnosed, why_entries, worst_first
from backends.diagnosis.why.run import CONNECT_LIMIT
from backends.model import Key, Kind, Snapshot
from backends.model.api import Interest, Json
from backends.nodes.cluster_api import Cluster
from backends.state.data.problems import with_data
from backends.state.evaluation import services_health
from backends.util.errors import BackendError, TimedOut
from backends.util.wording import listing
from tui.config.options import UsageError
from tui.headless import plain
from tui.headless.commands.monitoring import WhyCommand
from tui.headless.settle import ConnectedCluster, RequiredData, settle, wait_for_change, watched_kinds
from tui.views.details.objects import find, services_shortened_to
from tui.views.details.why import WhySheet, all_fine
from tui.views.render import RenderContext

#: The width of output that does not go to a terminal.
_UNWRAPPED = 2000
#: Seconds between checks for a list that changes nothing, of which subscribers are not told.
_RECHECK_INTERVAL = 0.1
_FIELDS = {
    "kind id name state status": "Such as a `service` that is `failing`, and its replicas",
    "problem": "False if it is healthy, or only starting or updating",
    "cause stage": "The ID of the cause, and the stage of the task; empty without a diagnosis",
    "message confirmed": "The cause in one sentence, and whether it is more than probable",
    "evidence error log node": "What was checked; the task's error, last log lines and node",
    "fix fix_on warning": "A command, its node (empty for a manager) and its risk",
    "placeholders": "The words in `fix` that you must replace",
    "retry": "A command for a manager, to run after `fix`",
    "advice": "What to do besides or instead",
    "compose": "The fix as a diff of the stack's Compose file",
    "changes": "What changed in the spec",
    "unchecked": "What could not be read",
}
JSON = {"One object for the named service or node, and one per problem or rollout": _FIELDS}


async def run(connection: ConnectedCluster, args: WhyCommand) -> int:
    cluster, kinds = connection.cluster, watched_kinds(args)
    snapshot = (await settle(cluster, RequiredData(kinds), args.timeout)).snapshot
    # A lost quorum is itself an answer. Any other engine that cannot list the services raises an error here.
    if snapshot.manager_problem and (args.positionals or not why_entries(snapshot, None, cluster.clock())):
        snapshot = (await settle(cluster, RequiredData(kinds, required=kinds), args.timeout)).snapshot
    key = _resolve(snapshot, args.positionals[0]) if args.positionals else None
    limit = args.timeout if args.timeout_given else None
    if key is not None and key.id in snapshot.services and not snapshot.services[key.id].is_job:
        await _examine_exits(cluster, key.id, limit or CONNECT_LIMIT)
    if has_data := any(key is None or key.id in (one.id, one.stack) for one in with_data(cluster.snapshot)):
        # Even a healthy service may have left a copy on any node.
        await cluster.read_storage(cluster.snapshot.nodes, limit=limit or 3 * CONNECT_LIMIT)
    snapshot = cluster.snapshot
    diagnosing = diagnosed(cluster, why_entries(snapshot, key, cluster.clock()), limit, reads_data=not has_data)
    if key is None:
        entries, _ = await asyncio.gather(diagnosing, _read_containers(cluster, kinds, limit or CONNECT_LIMIT))
        checks = [each for each in why_entries(cluster.snapshot, None, cluster.clock()) if each.check]
        entries = worst_first([each for each in entries if not each.check] + checks)
    else:
        entries = await diagnosing
    if args.json:
        for entry in entries:
            plain.record(_record(entry))
    elif entries:
        _print(entries, RenderContext(snapshot, cluster.clock()), connection.style)
    else:
        plain.line(all_fine(snapshot, key), connection.style)
    names = sorted({name for entry in entries if entry.diagnosis for name in entry.diagnosis.inaccessible})
    if names:
        plain.flush()
        how = "allow more time with --timeout 10, or use --via-swarm" if connection.settings.ssh else "turn on SSH"
        plain.print_message(plain.access_hint(cluster, names) or f"For access to {listing(names)}, {how}.")
    if any(entry.is_problem for entry in entries):
        return 1
    return 0 if key is None or all(entry.is_fine for entry in entries) else 3


async def _examine_exits(cluster: Cluster, id: str, limit: float) -> None:
    """Connects to the nodes of a service that seems complete, so that the feed can see what ended its tasks."""
    health = services_health(cluster.snapshot, cluster.snapshot.taken).get(id)
    if health is None or health.state != "complete":
        return
    with contextlib.suppress(TimeoutError, BackendError):
        async with asyncio.timeout(limit):
            await asyncio.gather(*(cluster.engine_at(s.completed.node_id) for s in health.slots if s.completed))
            listed = cluster.snapshot.listed.get(Kind.TASK)
            cluster.refresh()
            while cluster.snapshot.listed.get(Kind.TASK) == listed:
                await wait_for_change(cluster, _RECHECK_INTERVAL)


async def _read_containers(cluster: Cluster, kinds: frozenset[Kind], limit: float) -> None:
    """Standalone containers use addresses and ports too, and may be unhealthy."""
    kinds |= {Kind.CONTAINER}
    cluster.watch(Interest(kinds))
    with contextlib.suppress(TimedOut):
        await settle(cluster, RequiredData(kinds, everywhere=True), limit)


def _resolve(snapshot: Snapshot, name: str) -> Key:
    key = find(snapshot, name, (Kind.SERVICE, Kind.STACK, Kind.NODE))
    if isinstance(key, Key):
        return key
    services = services_shortened_to(snapshot, name)
    if len(services) != 1:
        raise UsageError(f"{name} is in several stacks: {listing(sorted(services))}." if services else key)
    return services.popitem()[1]


def _print(entries: Sequence[WhyEntry], ctx: RenderContext, style: plain.Style) -> None:
    sheet = WhySheet(ctx, style.width or _UNWRAPPED, wraps_commands=False)
    first: dict[str, WhyEntry] = {}
    for entry in entries:
        if entry.sentence and (same := first.setdefault(entry.sentence, entry)) is not entry:
            sheet.summary(replace(entry, sentence=f"the same as for {same.name}"))
            sheet.fix(entry)
        else:
            sheet.entry(entry, is_brief=len(entries) > 1)
    for row in sheet.rows:
        plain.line(row, replace(style, width=0))


def _record(entry: WhyEntry) -> dict[str, Json]:
    diagnosis, fix = entry.diagnosis, entry.fix
    return {
        "kind": entry.key.kind.value,
        "id": entry.key.id,
        "name": entry.name,
        "state": entry.state,
        "status": entry.status,
        "problem": entry.is_problem,
        "cause": str(diagnosis.explanation.cause) if diagnosis else "",
        "stage": str(diagnosis.stage) if diagnosis else "",
        "message": entry.sentence or entry.status,
        "confirmed": diagnosis.explanation.confirmed if diagnosis else bool(entry.check),
        "evidence": [*diagnosis.explanation.evidence] if diagnosis else [],
        "error": entry.error,
        "log": [*diagnosis.log] if diagnosis else [],
        "node": diagnosis.node if diagnosis else "",
        "fix": str(fix),
        "fix_on": fix.node,
        "warning": fix.warning,
        "placeholders": [*fix.placeholders],
        "retry": str(diagnosis.retry) if diagnosis else "",
        "advice": diagnosis.explanation.advice if diagnosis else "",
        "compose": [*entry.compose],
        "changes": [*diagnosis.changes] if diagnosis else [],
        "unchecked": [*diagnosis.unchecked] if diagnosis else [],
    }
