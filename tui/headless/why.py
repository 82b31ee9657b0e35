"""``dnet-tui why``: explains why services and containers do not start, update or work."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from dataclasses import replace

from backends.diagnosis.why.report import MAX_EXAMINED, WhyEntry, diagnosed, running_entries, why_entries, worst_first
from backends.diagnosis.why.run import CONNECT_LIMIT
from backends.model import Key, Kind, Snapshot
from backends.model.api import Interest, Json
from backends.nodes.cluster_api import Cluster
from backends.state.data.problems import with_data
from backends.state.evaluation import services_health
from backends.state.projects import by_project, is_standalone, service_of
from backends.util.errors import BackendError, TimedOut
from backends.util.wording import listing
from tui.config.options import UsageError
from tui.headless import plain
from tui.headless.commands.monitoring import WhyCommand
from tui.headless.settle import ConnectedCluster, RequiredData, settle, wait_for_change, watched_kinds
from tui.views.details.objects import find, resolved, services_shortened_to
from tui.views.details.why import WhySheet
from tui.views.render import RenderContext

#: The width of output that does not go to a terminal.
_UNWRAPPED = 2000
#: Seconds between checks for a list that changes nothing, of which subscribers are not told.
_RECHECK_INTERVAL = 0.1
_OF_SWARM = (Kind.SERVICE, Kind.STACK, Kind.NODE)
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
    "checked noticed": "For what runs: what was found in order, and what may be a problem",
}
JSON = {"One object for the named service, container or node, and one per problem or rollout": _FIELDS}


async def run(connection: ConnectedCluster, args: WhyCommand) -> int:
    cluster, kinds = connection.cluster, watched_kinds(args)
    snapshot = (await settle(cluster, RequiredData(kinds), args.timeout)).snapshot
    limit = args.timeout if args.timeout_given else None
    key = await _resolve(cluster, args.positionals[0], kinds, args.timeout, limit) if args.positionals else None
    # A lost quorum is itself an answer. Any other engine that cannot list the services raises an error here.
    if key is None and snapshot.manager_problem and not why_entries(snapshot, None, cluster.clock()):
        required = frozenset({Kind.CONTAINER}) if is_standalone(snapshot) else kinds
        cluster.watch(Interest(kinds | required))
        await settle(cluster, RequiredData(kinds | required, required=required), args.timeout)
    snapshot = cluster.snapshot
    if key is not None and key.id in snapshot.services and not snapshot.services[key.id].is_job:
        await _examine_exits(cluster, key.id, limit or CONNECT_LIMIT)
    if has_data := any(key is None or key.id in (one.id, one.stack) for one in with_data(cluster.snapshot)):
        # Even a healthy service may have left a copy on any node.
        await cluster.read_storage(cluster.snapshot.nodes, limit=limit or 3 * CONNECT_LIMIT)
    snapshot = cluster.snapshot
    members: list[WhyEntry] = []
    entries = why_entries(snapshot, key, cluster.clock())
    if key is None or key.kind is Kind.NODE:
        entries = await _with_containers(cluster, key, entries, kinds, limit, reads_data=not has_data)
    elif key.kind in (Kind.STACK, Kind.PROJECT):
        members = running_entries(snapshot, key, cluster.clock())
        results = await diagnosed(cluster, [*entries, *members[:MAX_EXAMINED]], limit, reads_data=not has_data)
        members[:MAX_EXAMINED] = results[len(entries) :]
        entries = worst_first(results[: len(entries)] + [each for each in members if each.is_problem])
    else:
        entries = await diagnosed(cluster, entries, limit, reads_data=not has_data)
    if args.json:
        for entry in entries:
            plain.record(_record(entry))
    else:
        _print(entries, key, members, RenderContext(cluster.snapshot, cluster.clock()), connection.style)
    names = sorted({name for entry in (*entries, *members) if entry.findings for name in entry.findings.inaccessible})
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


async def _with_containers(
    cluster: Cluster,
    key: Key | None,
    entries: list[WhyEntry],
    kinds: frozenset[Kind],
    limit: float | None,
    *,
    reads_data: bool,
) -> list[WhyEntry]:
    """Diagnoses the entries, and then adds what the lists of containers show."""

    def is_late(entry: WhyEntry) -> bool:
        return bool(entry.check) or entry.key.kind is Kind.CONTAINER

    early = diagnosed(cluster, [each for each in entries if not is_late(each)], limit, reads_data=reads_data)
    results, _ = await asyncio.gather(early, _read_containers(cluster, kinds, limit or CONNECT_LIMIT))
    results += await diagnosed(cluster, [*filter(is_late, why_entries(cluster.snapshot, key, cluster.clock()))], limit)
    return [each for each in results if each.key == key] + worst_first([each for each in results if each.key != key])


async def _read_containers(cluster: Cluster, kinds: frozenset[Kind], limit: float) -> None:
    """Standalone containers use addresses and ports too, and may be unhealthy."""
    kinds |= {Kind.CONTAINER}
    cluster.watch(Interest(kinds))
    with contextlib.suppress(TimedOut):
        await settle(cluster, RequiredData(kinds, everywhere=True), limit)


async def _resolve(cluster: Cluster, name: str, kinds: frozenset[Kind], timeout: float, limit: float | None) -> Key:
    """Lists the containers only if the swarm has nothing of that name."""
    if not cluster.snapshot.manager_problem and (key := _in_swarm(cluster.snapshot, name)):
        return key
    cluster.watch(Interest(kinds | {Kind.CONTAINER}))
    await settle(cluster, RequiredData(kinds | {Kind.CONTAINER}), timeout)
    await _read_containers(cluster, kinds, limit or CONNECT_LIMIT)
    if key := _of_containers(cluster.snapshot, name):
        return key
    if is_standalone(cluster.snapshot):
        raise UsageError(str(find(cluster.snapshot, name, (Kind.CONTAINER, Kind.PROJECT))))
    snapshot = (await settle(cluster, RequiredData(kinds, required=kinds), timeout)).snapshot
    if key := _in_swarm(snapshot, name):
        return key
    raise UsageError(str(find(snapshot, name, (*_OF_SWARM, Kind.CONTAINER))))


def _in_swarm(snapshot: Snapshot, name: str) -> Key | None:
    if isinstance(key := resolved(snapshot, name, _OF_SWARM), Key):
        return key
    services = services_shortened_to(snapshot, name)
    if len(services) > 1:
        raise UsageError(f"{name} is in several stacks: {listing(sorted(services))}.")
    return next(iter(services.values()), None)


def _of_containers(snapshot: Snapshot, name: str) -> Key | None:
    """Also takes a Compose project, or one of its services. A task's container stands for its service."""
    key = resolved(snapshot, name, (Kind.CONTAINER,))
    if isinstance(key, Key):
        container = snapshot.containers[key.id]
        if not container.task_id:
            return key
        return Key(Kind.SERVICE, container.service_id) if container.service_id in snapshot.services else None
    if project := by_project(snapshot.containers.values()).get(name):
        return project.key
    named = [each for each in snapshot.containers.values() if each.project and service_of(each) == name]
    if named[1:]:
        raise UsageError(f"{name} has several containers: {listing(sorted(each.name for each in named))}.")
    return named[0].key if named else None


def _print(
    entries: Sequence[WhyEntry], key: Key | None, members: Sequence[WhyEntry], ctx: RenderContext, style: plain.Style
) -> None:
    sheet = WhySheet(ctx, style.width or _UNWRAPPED, wraps_commands=False)
    if not entries:
        sheet.all_fine(key, members)
    first: dict[str, WhyEntry] = {}
    for entry in entries:
        if entry.sentence and (same := first.setdefault(entry.sentence, entry)) is not entry:
            sheet.summary(replace(entry, sentence=f"the same as for {same.name}"))
            sheet.fix(entry)
        else:
            sheet.entry(entry, is_brief=len(entries) > 1)
    if entries and members:
        sheet.gap()
        sheet.examined_note(members)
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
        "unchecked": [*entry.findings.unchecked] if entry.findings else [],
        "checked": [*entry.examination.checked] if entry.examination else [],
        "noticed": [*entry.examination.doubts] if entry.examination else [],
    }
