"""``dnet-tui trace``: diagnoses why a service or container cannot reach a target, such as ``db:5432``."""

from __future__ import annotations

from dataclasses import replace

from backends.access.names import is_address
from backends.api import Interest
from backends.errors import BackendError, NotFound
from backends.model import Kind
from backends.trace.report import TraceReport, TraceVerdict
from backends.trace.run import trace
from tui.actions.network.trace_endpoints import KINDS, parse_endpoint, target
from tui.headless import plain
from tui.headless.arguments import Arguments
from tui.headless.find_container import resolve_name
from tui.headless.probes import inaccessible_nodes
from tui.headless.settle import ConnectedCluster, RequiredData, settle
from tui.options import UsageError
from tui.text.clean import clean

CODES = {TraceVerdict.REACHED: 0, TraceVerdict.BLOCKED: 1, TraceVerdict.UNKNOWN: 3}
_NEED = RequiredData(frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.NETWORK}))
_SYMBOLS = {"pass": "ok", "fail": "FAILS", "unknown": "?"}


async def run(connection: ConnectedCluster, args: Arguments) -> int:
    """Traces the network path from a source to a destination, prints the report and returns the exit code.

    Raises ``UsageError``.
    """
    cluster = connection.cluster
    if len(args.positionals) != 2 or not all(map(str.strip, args.positionals)):
        raise UsageError("trace takes a source and a destination: dnet-tui trace web db:5432")
    a, b = args.positionals
    endpoint = parse_endpoint(b)
    if isinstance(endpoint, str):
        raise UsageError(endpoint)
    try:
        result = await settle(cluster, _NEED, args.timeout)
        try:
            source, to = resolve_name(result.snapshot, a, KINDS), target(result.snapshot, *endpoint)
            resolved = not isinstance(to, str) or not to or is_address(to)
        except (BackendError, LookupError):
            resolved = False
        if not resolved:
            # Wait for other nodes only now: standalone containers appear only in their own node's list.
            everywhere = replace(_NEED, kinds=_NEED.kinds | {Kind.CONTAINER}, everywhere=True)
            cluster.watch(Interest(kinds=everywhere.kinds))
            result = await settle(cluster, everywhere, args.timeout)
            source, to = resolve_name(result.snapshot, a, KINDS, result.skipped), target(result.snapshot, *endpoint)
        report = await trace(cluster, source, to, endpoint[1], endpoint[2])
    except LookupError as error:
        raise UsageError(str(error.args[0])) from None
    except NotFound as error:
        error.hint = plain.access_hint(cluster, error.hint) or error.hint
        plain.print_error(error)
        return 3 if error.hint else 2  # a hint means that it may exist on a node that was not searched
    except BackendError as error:
        plain.print_error(error)
        return 3
    plain.print_skipped(inaccessible_nodes(report.nodes, cluster.snapshot), as_json=False, cluster=cluster)
    if args.json:
        plain.record(report.record())
    else:
        _print(report)
    return CODES[report.verdict]


def _print(report: TraceReport) -> None:
    fault, first = report.fault, report.first
    rows = [(report.verdict.value, report.message)]
    if fault is not None:
        rows.append(("cause", fault.cause.value))
        rows += [("", line) for line in fault.evidence]
        if fault.fix:
            rows.append(("fix", fault.fix + (f"   on {fault.fix_on}" if fault.fix_on else "")))
    if report.impact:
        rows.append(("also", report.impact))
    rows.append(("path", f"{first.source} → {first.target}, {report.seconds:.1f} s"))
    for label, text in rows:
        plain.write(f"{label:<9}{clean(text)}\n")
    for hop in first.hops:
        plain.write(f"  {_SYMBOLS[hop.result.value]:<6}{hop.name:<16}{clean(hop.evidence)}\n")
