"""``dnet-tui trace``: diagnoses why a service or container cannot reach a target, such as ``db:5432`` or a URL."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from dataclasses import replace

from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.trace.ends import TraceEndpoint
from backends.diagnosis.trace.owners import named, owner_of
from backends.diagnosis.trace.report import TRACE_FIELDS, HopResult, TraceReport, TraceVerdict
from backends.model import Kind
from backends.model.access.names import is_address
from backends.model.api import Interest
from backends.nodes.cluster_api import Cluster
from backends.state.relations import relations
from backends.util.errors import BackendError, NotFound, TimedOut
from tui.actions.network.trace_endpoints import KINDS, is_url, parse_endpoint, problem_with, run_trace
from tui.config.options import UsageError
from tui.headless import plain
from tui.headless.commands.diagnosis import TraceCommand
from tui.headless.find_container import resolve_name
from tui.headless.probes import inaccessible_nodes
from tui.headless.settle import ConnectedCluster, RequiredData, Settled, settle, starts_links
from tui.text.clean import clean
from tui.views.details.objects import matches, name_of

CODES = {TraceVerdict.REACHED: 0, TraceVerdict.BLOCKED: 1, TraceVerdict.UNKNOWN: 3}
_NEED = RequiredData(frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.NETWORK}))
_SWARM_WIDE = (Kind.SERVICE, Kind.TASK, Kind.NODE)
#: Seconds to wait for the containers of other nodes, if the trace can do without them.
_OPTIONAL_WAIT = 4.0
_USAGE = "trace takes a source and a destination, or a URL: dnet-tui trace web db:5432"
JSON = {"One object": TRACE_FIELDS}
_SYMBOLS = {"pass": "ok", "fail": "FAILS", "unknown": "?"}


async def run(connection: ConnectedCluster, args: TraceCommand) -> int:
    """Traces the network path from a source to a destination, prints the report and returns the exit code.

    Raises ``UsageError``.
    """
    cluster = connection.cluster
    *first, to = args.positionals or ("",)
    if len(first) not in ((0, 1) if is_url(to) else (1,)) or not all(map(str.strip, args.positionals)):
        raise UsageError(_USAGE)
    if problem := _USAGE if any(map(is_url, first)) else problem_with(to):
        raise UsageError(problem)
    try:
        result = await _load(cluster, first, to, args.timeout)
        source = resolve_name(result.snapshot, first[0], KINDS, result.skipped) if first else None
        report = await run_trace(cluster, source, to)
    except IndexError, KeyError:
        raise  # a bug, not a message for the user
    except LookupError as error:
        raise UsageError(str(error.args[0])) from None
    except NotFound as error:
        error.hint = plain.access_hint(cluster, error.nodes) or error.hint
        plain.print_error(error)
        return 3 if error.hint else 2  # with a hint, the object may exist on a node that was not searched
    except BackendError as error:
        plain.print_error(error)
        return 3
    plain.print_skipped(inaccessible_nodes(report.nodes, cluster.snapshot), as_json=False, cluster=cluster)
    if args.json:
        plain.record(report.record())
    else:
        _print(report)
    return CODES[report.verdict]


async def _load(cluster: Cluster, sources: Sequence[str], to: str, limit: float) -> Settled:
    """Loads the cluster data needed to resolve a trace's source and destination.

    Containers are loaded from all nodes only if the source or destination is not a known service, task or node, since
    it may then be a standalone container.
    """
    result, parsed = await settle(cluster, _NEED, limit), parse_endpoint(to)
    snapshot, (name, port, protocol) = result.snapshot, ("", 0, "") if isinstance(parsed, str) else parsed
    has_source = all(matches(snapshot, source, _SWARM_WIDE) for source in sources)
    has_target = any(
        (published.port, published.protocol) == (port, protocol) for published in relations(snapshot).ports
    )
    keys = [key for key in matches(snapshot, name, _SWARM_WIDE) if name_of(snapshot, key) == name]
    keys += [owner.key] if name and (owner := owner_of(snapshot, name, TraceEndpoint("", ""))) else []
    if name and not (keys and port and keys[0].kind is Kind.NODE):  # a container may publish a node's port
        has_target = bool(keys)
    if has_source and has_target:
        return result
    everywhere = replace(_NEED, kinds=_NEED.kinds | {Kind.CONTAINER}, everywhere=True)
    cluster.watch(Interest(kinds=everywhere.kinds))
    if has_source and not starts_links(cluster) and (keys or is_url(to) or is_address(name) or named(snapshot, name)):
        # This destination can be traced without the container lists, so wait only briefly for an engine that hangs.
        with contextlib.suppress(TimedOut):
            return await settle(cluster, everywhere, min(limit, _OPTIONAL_WAIT))
    return await settle(cluster, everywhere, limit)


def _print(report: TraceReport) -> None:
    fault, first = report.fault, report.first
    rows = [(report.verdict.value, report.message)]
    if fault is not None:
        rows.append(("cause", fault.cause.value))
        rows += _evidence_and_fix(fault)
    if report.impact:
        rows.append(("also", report.impact))
    for remark in report.remarks:
        rows += [("remark", f"{remark.message} ({remark.cause.value})"), *_evidence_and_fix(remark)]
    rows.append(("path", f"{first.source} → {first.target}, {report.seconds:.1f} s"))
    for label, text in rows:
        plain.write(f"{label:<9}{clean(text)}\n")
    printed = {text for _, text in rows}
    for hop in first.hops:
        plain.write(f"  {_SYMBOLS[hop.result.value]:<6}{hop.name:<16}{clean(hop.evidence)}\n")
        for detail in hop.details if hop.result is not HopResult.PASS else ():
            if detail and detail != hop.evidence and detail not in printed:
                plain.write(f"{'':<24}{clean(detail)}\n")


def _evidence_and_fix(fault: NetworkFault) -> list[tuple[str, str]]:
    rows = [("", line) for line in fault.evidence]
    if fault.fix:
        rows.append(("fix", str(fault.fix) + (f"   on {fault.fix.node}" if fault.fix.node else "")))
    if fault.fix.warning not in ("", *fault.evidence):
        rows.append(("", fault.fix.warning))
    return rows
