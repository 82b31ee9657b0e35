"""``dnet-tui check``: prints a status line and sets an exit code, for monitoring systems.

It reports the same problems as the Overview in the UI.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Mapping
from dataclasses import replace

from backends.model import Kind, KnownCause, Snapshot
from backends.model.api import Interest, Json
from backends.state.data.problems import data_problems, with_data
from backends.state.evaluation import services_health
from backends.state.findings import Finding, findings, held_services
from backends.util.wording import listing
from tui.config.options import UsageError
from tui.headless import plain
from tui.headless.commands.monitoring import CheckCommand
from tui.headless.settle import (
    ConnectedCluster,
    RequiredData,
    settle,
    starting_links,
    wait_for_change,
    wait_for_metrics,
)
from tui.text.ago import stamp
from tui.text.clean import clean
from tui.views.tables.interest import MAX_SERVICES

_PER_NODE = frozenset({Kind.CONTAINER})
#: Maps the name of a check (``Finding.check``) to the object kinds that it needs besides nodes and services.
CHECKS: dict[str, frozenset[Kind]] = {
    "replicas": frozenset(),
    "updates": frozenset(),
    "nodes": frozenset(),
    "quorum": frozenset(),
    "certificate": frozenset(),
    "networks": _PER_NODE | {Kind.NETWORK},
    "ports": _PER_NODE,
    "health": _PER_NODE,
    "disk": _PER_NODE,
    "load": _PER_NODE,
    "data": frozenset(),
}
#: Checks that also work on an engine without a swarm.
_LOCAL = frozenset(name for name, kinds in CHECKS.items() if kinds == _PER_NODE)
#: Checks that rely on node metrics.
_MEASURED = frozenset({"disk", "load"})
#: Checks that need a response from each node.
_ON_NODES = _MEASURED | {"health"}
_OF_SERVICES = frozenset({"replicas", "updates"})
#: Exit codes by status.
CODES = {"OK": 0, "WARNING": 1, "CRITICAL": 2, "UNKNOWN": 3}
#: Seconds subtracted from the timeout when waiting for other nodes, unless the user named a per-node check. The
#: managers have most of the data, and monitoring agents wait only ten seconds.
_RESERVE = 7.0
#: Seconds subtracted instead while the relay service is starting. They are needed to read the metrics and to remove
#: that service.
_LINK_RESERVE = 3.0
#: The diagnosis of services ends this many seconds before the timeout.
_DIAGNOSIS_RESERVE = 1.5
#: Maximum number of problems in the status line; JSON has all of them.
_MAX_PROBLEMS = 20
#: Maximum line length; monitoring agents truncate or reject longer lines.
_MAX_LINE_LENGTH = 1000


def unknown(why: str, as_json: bool) -> int:
    """Prints a Nagios-style ``UNKNOWN`` status with a reason. Returns 3, the exit code for that status."""
    return _write("UNKNOWN", why, as_json)


_FIELDS = {
    "status code": "`ok`, `warning`, `critical` or `unknown`, and the exit code",
    "text": "A summary, such as `shop_worker 1/4`",
    "checks": "The checks that ran",
    "problems[check status]": "Such as `disk`, and `warning` or `critical`",
    "problems[kind id name state]": "The affected object, such as a `service` that is `failing`",
    "problems[text error since]": "",
    "problems[why]": "For services among the first 20 problems: the cause as `why` states it",
    "skipped": "The names of the unchecked nodes, as strings",
    "unasked": "Older name of `skipped`",
}
JSON = {"One object; after a failure only `status`, `code` and `text`": _FIELDS}


async def run(connection: ConnectedCluster, args: CheckCommand) -> int:
    """Runs ``dnet-tui check``: prints the results of the cluster health checks and returns the exit code.

    Raises ``BackendError`` if the engine does not respond, or ``UsageError`` for an unknown check.
    """
    cluster = connection.cluster
    names = tuple(dict.fromkeys(args.positionals)) or tuple(CHECKS)
    if wrong := next((name for name in names if name not in CHECKS), ""):
        raise UsageError(f"unknown check {wrong}; available checks: {', '.join(CHECKS)}")
    kinds = frozenset({Kind.NODE, Kind.SERVICE}).union(*(CHECKS[name] for name in names))
    deadline, node_timeout = time.monotonic() + args.timeout, max(2.0, args.timeout - _RESERVE)
    # Collect metrics from the start, so that a hanging node does not use up the others' time.
    needs_metrics = not _MEASURED.isdisjoint(names)
    cluster.watch(Interest(kinds=kinds, load=needs_metrics, all_load=True, limits_only=True))
    # Query the managers first, so that a hanging node cannot delay their data.
    initial = (await settle(cluster, RequiredData(kinds), args.timeout)).snapshot
    # Only tasks show why replicas are missing, whether one is crash-looping, and how many addresses are in use. For
    # large swarms, address usage is estimated.
    services = frozenset(id for id, h in services_health(initial, time.time()).items() if h.running < h.desired)
    has_data = "data" in names and bool(with_data(initial))
    kinds |= {Kind.VOLUME} if has_data else set()
    kinds |= {Kind.CONFIG} if "replicas" in names and held_services(initial) else set()
    has_ports = "ports" in names and bool(initial.services)
    kinds |= {Kind.NETWORK} if has_ports else set()
    if (
        has_data
        or has_ports
        or _OF_SERVICES.intersection(names)
        or ("networks" in names and len(initial.services) <= MAX_SERVICES)
    ):
        kinds |= {Kind.TASK}
    cluster.watch(Interest(kinds=kinds, services=services, load=needs_metrics, all_load=True, limits_only=True))
    need = RequiredData(kinds, services=services)
    result = await settle(cluster, need, max(0.0, deadline - time.monotonic()))
    if Kind.CONTAINER in kinds or has_data:
        left = max(0.0, deadline - time.monotonic())
        limit = left if _ON_NODES.intersection(args.positionals) else min(left, node_timeout)
        result = await settle(cluster, replace(need, everywhere=True), limit)
        is_patient = starting_links(cluster) or "data" in args.positionals
        if is_patient and (left := deadline - _LINK_RESERVE - time.monotonic()) > 0:
            result = await settle(cluster, replace(need, everywhere=True), left)
    skipped = result.skipped
    suspected = (one for one in (data_problems(cluster.snapshot) if has_data else ()) if not one.is_certain)
    if nodes := {id for problem in suspected for id in problem.nodes_to_ask(cluster.snapshot)}:
        await cluster.read_storage(nodes, connects=False, limit=min(node_timeout, deadline - time.monotonic()))
    if needs_metrics:
        left = max(0.0, deadline - time.monotonic())
        limit = left if _MEASURED.intersection(args.positionals) else min(left, node_timeout)
        skipped = (*skipped, *await wait_for_metrics(cluster, limit))
        if names == ("disk",):  # this check needs no container list
            measured_nodes = {id for id, load in cluster.snapshot.load.items() if load.at}
            skipped = tuple(node for node in skipped if node.node_id not in measured_nodes)
    while (lacks := "certificate" in names and _lacks_settings(cluster.snapshot)) and deadline > time.monotonic():
        await wait_for_change(cluster, deadline - time.monotonic())
    snapshot, now = cluster.snapshot, time.time()
    relevant = [f for f in findings(snapshot, now) if _is_covered(f, names, snapshot) and f.severity in ("err", "warn")]
    ids = [f.key.id for f in relevant[:_MAX_PROBLEMS] if f.check in _OF_SERVICES]
    known: Mapping[str, KnownCause] = {}
    if ids and (left := deadline - _DIAGNOSIS_RESERVE - time.monotonic()) > 0:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(left):
                known = await cluster.explain(ids, connects=False)
    causes = [known[f.key.id].sentence if f.check in _OF_SERVICES and f.key.id in known else "" for f in relevant]
    missing = [*dict.fromkeys(node.node or "other nodes" for node in skipped)]
    caveat = f"not checked: {listing(missing)}" if missing else ""
    if "disk" in names:
        loads = snapshot.load.items()
        unmeasured = sorted(snapshot.node_name(id) for id, load in loads if load.at and not load.disk)
        if unmeasured:
            more = f"disk not measured (needs Python or awk on the node): {listing(unmeasured)}"
            missing, caveat = [*dict.fromkeys((*missing, *unmeasured))], "; ".join(filter(None, (caveat, more)))
    unknown_reason = "" if _LOCAL.issuperset(names) else _why_swarm_unknown(snapshot)
    unknown_reason = unknown_reason or ("the engine did not report when its certificate expires" if lacks else "")
    if any(_is_critical(f, snapshot, now) for f in relevant):
        status = "CRITICAL"
    elif relevant:
        status = "WARNING"
    else:
        # The managers know every node's tasks, so skipped nodes matter only if a per-node check was named.
        unknown_reason = unknown_reason or (caveat if _ON_NODES.intersection(args.positionals) else "")
        status = "UNKNOWN" if unknown_reason else "OK"
    summaries = [_brief(f, snapshot, now) for f in relevant[:_MAX_PROBLEMS]]
    summaries += [f"{len(relevant) - _MAX_PROBLEMS} more"] if len(relevant) > _MAX_PROBLEMS else []
    text = "; ".join(
        filter(
            None,
            (", ".join(summaries) or unknown_reason or ", ".join(names), "" if unknown_reason == caveat else caveat),
        )
    )
    # The causes come last, so that a truncated line still names every problem.
    text += "".join(
        f"; {f.name}: {cause}" for f, cause in zip(relevant, causes, strict=True) if cause and not args.json
    )
    problems: list[Json] = [
        {
            "check": f.check,
            "status": "critical" if _is_critical(f, snapshot, now) else "warning",
            "kind": f.kind.value,
            "id": f.key.id,
            "name": f.name,
            "state": f.state,
            "text": f.message,
            "error": f.error,
            "since": stamp(f.since),
            "why": cause,
        }
        for f, cause in zip(relevant, causes, strict=True)
    ]
    return _write(status, text, args.json, checks=[*names], problems=problems, unasked=[*missing], skipped=[*missing])


def _is_covered(finding: Finding, checks: tuple[str, ...], snapshot: Snapshot) -> bool:
    """Replicas that fail during an update concern ``updates`` too."""
    update = snapshot.services[finding.key.id].update if finding.check == "replicas" else None
    is_open = update is not None and not update.state.endswith("completed")
    return finding.check in checks or (is_open and "updates" in checks)


def _write(status: str, text: str, as_json: bool, **more: Json) -> int:
    if as_json:
        plain.record({"status": status.lower(), "code": CODES[status], "text": text, **more})
    else:
        # In Nagios output, "|" starts the performance data.
        plain.write(f"{status} {clean(text).replace('|', '/')[:_MAX_LINE_LENGTH]}\n")
    return CODES[status]


def _lacks_settings(snapshot: Snapshot) -> bool:
    return snapshot.swarm is None and snapshot.is_manager and not snapshot.manager_problem


def _why_swarm_unknown(snapshot: Snapshot) -> str:
    """Returns why the swarm's state is unknown; empty if it is known."""
    if not snapshot.in_swarm:
        return f"this engine is not in a swarm; available checks: {listing(sorted(_LOCAL))}"
    return snapshot.manager_problem


def _is_critical(finding: Finding, snapshot: Snapshot, now: float) -> bool:
    """Returns whether a cluster problem has the Nagios status CRITICAL.

    Every error is critical. Missing replicas are critical too if the service has no running replica.
    """
    service = services_health(snapshot, now).get(finding.key.id) if finding.check == "replicas" else None
    return finding.severity == "err" or (service is not None and not service.running)


def _brief(finding: Finding, snapshot: Snapshot, now: float) -> str:
    """Summarises a cluster problem, such as ``shop_worker 1/4`` or ``worker-5 down (heartbeat failure)``."""
    if finding.check in _OF_SERVICES:
        health = services_health(snapshot, now)[finding.key.id]
        return f"{finding.name} {health.replicas}" + (f" ({finding.brief})" if finding.brief else "")
    container = snapshot.containers.get(finding.key.id)
    node = snapshot.nodes.get(container.node_id) if container is not None else None
    where = f" on {node.name}" if node is not None else ""
    return f"{finding.name}{where} {finding.state} ({finding.brief or finding.message})"
