"""The ``plan`` subcommand: shows a docker command's effects and API requests without running it.

The ``do`` subcommand, which runs the command, uses the same planning code.
"""

from __future__ import annotations

import json
import shlex
import sys
import time
from collections.abc import Sequence
from dataclasses import replace

from backends.change.cli.environment import MAX_INPUT_BYTES, CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FlagError
from backends.change.diagnostic import format_diagnostic, with_suggestion
from backends.change.effects import EFFECT_FIELDS
from backends.change.line import locate_in_words, parse_line, parse_words
from backends.change.pins.writes import pin_hint, pin_notes
from backends.change.plan import Plan
from backends.change.predict.summary import lost_volumes, mounted_at, when_deleted
from backends.change.request import Request
from backends.change.run.bound import Prepared, named_objects
from backends.change.run.changer import Changer
from backends.change.run.journal import Journal
from backends.change.steps import CALL_FIELDS, ApiCall
from backends.change.usage import help_target, usage_lines
from backends.change.verbs import verb_of
from backends.model import Kind, Snapshot
from backends.model.api import Interest
from backends.state.fold.inputs import LOCAL_KINDS
from backends.util import folders
from backends.util.errors import BackendError, TimedOut
from backends.util.redaction import redacted, redacted_error
from tui.headless import plain
from tui.headless.commands.data import ArchiveCommand
from tui.headless.commands.spec import PlannedCommand, WithConfirmation, WithNode, WithPin
from tui.headless.failure import record_error
from tui.headless.service_changes import service_rows
from tui.headless.settle import (
    ConnectedCluster,
    RequiredData,
    manager_snapshot,
    settle,
    settle_progress,
    starts_links,
    wait_for_change,
)
from tui.text.clean import clean
from tui.views.details.needed_nodes import node_of_container

#: Exit code for an invalid or unconfirmed command.
USAGE_ERROR = 2
JSON = {"One indented array of API requests; nothing after a failure": CALL_FIELDS, "Each effect": EFFECT_FIELDS}


async def run(connection: ConnectedCluster, args: PlannedCommand) -> int:
    """Runs ``dnet-tui plan``, which prints what a docker command would do. Returns the exit code.

    Raises ``UsageError`` or ``BackendError``.
    """
    if print_usage(args):
        return 0
    prepared = await prepare(connection, args, Journal(None))
    if prepared is None:
        return USAGE_ERROR
    plan = prepared[1].plan
    if args.json:
        remarks = (*file_report(plan), *plan.all_warnings) if is_for_stack(plan) else plan.warnings
        for text in (*map(format_diagnostic, plan.errors), *remarks, *pin_remarks(plan)):
            plain.print_message(text)
        plain.write(json.dumps(plan.requests, indent=2) + "\n")
    else:
        _show(plan, prepared[1].snapshot)
    return 0


def print_usage(args: PlannedCommand) -> bool:
    """If the docker command in ``args`` ends in ``--help``, prints its flags and returns ``True``."""
    verb = help_target(args.words)
    if verb is not None:
        plain.write("\n".join(usage_lines(verb)) + "\n")
    return verb is not None


async def prepare(
    connection: ConnectedCluster, args: PlannedCommand, journal: Journal
) -> tuple[Changer, Prepared] | None:
    """Parses the docker command in ``args`` and works out its API requests and effects, without applying it.

    If the command is invalid, prints the errors and returns ``None``. If it is refused, raises ``BackendError``.
    """
    await _wait_for_connection(connection, args.timeout)
    environment = replace(_environment(connection), has_pipe=isinstance(args, ArchiveCommand))
    request = _parse(args, environment)
    if request is None:
        return None
    request = await _with_known_node(connection, request, args.timeout)
    await _wait_for_target_node(connection, request, args.timeout)
    changer = connection.changer(journal)
    try:
        changer = await changer.for_request(request)
    except BadCommand as refused:
        _print_errors(refused.errors, args)
        if hint := plain.access_hint(connection.cluster, refused.nodes):
            plain.print_message(hint)
        return None
    prepared = await changer.prepare(request, environment, expected=())
    if not isinstance(prepared, Prepared) and (offer := await _accepted_takeover(prepared[0], args)):
        prepared = await changer.prepare(offer, environment, expected=())
    if not isinstance(prepared, Prepared):
        if prepared[0].is_refusal:
            raise BackendError(format_diagnostic(prepared[0]))
        _print_errors(prepared, args)
        return None
    return changer, prepared


async def _accepted_takeover(error: FlagError, args: PlannedCommand) -> Request | None:
    """Offers to take over the Compose project that is in the way of a deploy. With ``--yes``, nothing is asked."""
    offer = parse_line(error.alternative) if error.flag == "take-over" and error.alternative else None
    if not isinstance(offer, Request) or not plain.can_ask() or (isinstance(args, WithConfirmation) and args.yes):
        return None
    return offer if await plain.agrees(f"{error.message}. Plan to take it over, with its volumes?") else None


async def _with_known_node(connection: ConnectedCluster, request: Request, limit: float) -> Request:
    """Fills in the node on which a container command must run, if the manager knows where the containers are.

    Without a node, dnet-tui would search all nodes for the containers. That search may start its relay service on each
    node that SSH cannot reach. If there is no such risk, ``request`` is returned unchanged.
    """
    verb, cluster = verb_of(request), connection.cluster
    on_containers = verb.needs_target_node_only and any(kind is Kind.CONTAINER for kind, _ in named_objects(request))
    if request.node or verb.node is None or not on_containers or not starts_links(cluster):
        return request
    snapshot = await manager_snapshot(cluster, limit)
    nodes = {node_of_container(snapshot, name) for name in request.subjects}
    return replace(request, node=nodes.pop()) if len(nodes) == 1 and nodes <= snapshot.nodes.keys() else request


async def _wait_for_target_node(connection: ConnectedCluster, request: Request, limit: float) -> None:
    """Waits for the data needed to decide which node a docker command runs on, such as where container ``web`` is."""
    verb, cluster = verb_of(request), connection.cluster
    need = RequiredData(frozenset({Kind.NODE}) if request.node else frozenset())
    snapshot = (await settle(cluster, need, limit)).snapshot
    if verb.node is None or request.node or not (verb.needs_target_node_only or verb.node(request, snapshot) is None):
        return
    # Another node may have an object with the same name.
    kinds = frozenset(
        {Kind.NODE, Kind.CONTAINER, *(kind for kind, _ in named_objects(request)), *(verb.needs & LOCAL_KINDS)}
    )
    cluster.watch(Interest(kinds=kinds))
    await settle(cluster, RequiredData(kinds, everywhere=True), limit)


def _environment(connection: ConnectedCluster) -> CommandEnvironment:
    return CommandEnvironment(
        api_version=connection.cluster.engine.api_version,
        read_input=lambda: sys.stdin.buffer.read(MAX_INPUT_BYTES),
        state="" if connection.demo else folders.state(),
        is_script=True,
    )


def _parse(args: PlannedCommand, environment: CommandEnvironment) -> Request | None:
    request = parse_words(args.words, environment)
    if isinstance(request, Request):
        if isinstance(args, WithPin) and args.pin_data:
            request = replace(request, pin_data=request.can_pin)
        return replace(request, node=args.node) if isinstance(args, WithNode) and args.node else request
    _print_errors(request, args)
    return None


async def _wait_for_connection(connection: ConnectedCluster, limit: float) -> None:
    """Waits until the engine's API version is known, which is all that is needed to build requests."""
    cluster = connection.cluster
    deadline = time.monotonic() + limit
    while not cluster.engine.api_version:
        if (error := settle_progress(cluster.snapshot, RequiredData(frozenset())).failed) is not None:
            raise error
        if time.monotonic() > deadline:
            raise TimedOut(
                f"The engine did not respond within {limit:g} s.", hint="Use --timeout SECONDS to wait longer."
            )
        await wait_for_change(cluster, 0.05)


def _print_errors(errors: Sequence[FlagError], args: PlannedCommand) -> None:
    line, texts = shlex.join(args.words), []
    for error in locate_in_words(errors, args.words):
        text = with_suggestion(redacted_error(error.message).rstrip("."), error.suggestion)
        texts.append(text if error.file is None else f"{error.file}: {text}")
        plain.print_message(text)
        if error.file is not None and error.file.line <= len(error.file.text):
            plain.note(clean(f"  {error.file}"))
            _point_at(error.file.text[error.file.line - 1], error.file.column, error.file.column + 1)
        elif error.start >= 0 and "\n" not in line:
            _point_at(line, error.start, error.end)
    record_error("\n".join(texts), as_json=args.errors_as_json and args.json and not args.is_preview)


def _point_at(line: str, start: int, end: int) -> None:
    """Prints the command ``line`` and marks ``line[start:end]`` with ``^^^`` below it.

    Secrets are redacted. If that changes the text up to ``end``, the marks would be misplaced and are omitted.
    """
    shown = redacted({"Command": line})["Command"]
    plain.note(clean(f"  {shown}"))
    if shown[:end] == line[:end]:
        plain.note("  " + " " * start + "^" * max(1, end - start))


def _show(plan: Plan, snapshot: Snapshot) -> None:
    for row in plan_rows(plan):
        plain.write(clean(row) + "\n")
    writes = [step for step in plan.steps if not step.reads]
    for step in writes:
        plain.write(clean(f"  sends      {step.method} {step.path}{_purpose(step, snapshot)}") + "\n")
    if not writes:
        plain.write("  sends      nothing\n")


def _purpose(step: ApiCall, snapshot: Snapshot) -> str:
    """Returns a remark that names the node or service behind an ID, or the revision that is stored or removed."""
    if target := snapshot.nodes.get(step.parsed.name) or snapshot.services.get(step.parsed.name):
        return f"  ({target.name})"
    for effect in step.effects:
        if effect.housekeeping and step.method == "DELETE":
            return f"  (removes the old {effect.kind} {effect.name})"
        if effect.housekeeping:
            return f"  (stores a revision as {effect.kind} {effect.name})"
    return ""


def pin_remarks(plan: Plan) -> list[str]:
    """Says what the plan pins, or what it would pin with ``--pin-data``."""
    compiled = (plan.pinned or plan).compiled
    pins = compiled.pins if compiled is not None else ()
    return [pin_hint(pins)] if plan.pinned else [*pin_notes(pins)]


def is_for_stack(plan: Plan) -> bool:
    return plan.compiled is not None and plan.compiled.stack is not None


def file_report(plan: Plan) -> list[str]:
    """Returns lines of remarks about a stack's Compose file.

    The lines name the Compose keys that were converted for Swarm, and those that Swarm ignores. They also say where
    each variable was set. A command such as ``deploy`` prints these lines when it shows no full preview.
    """
    origins = ", ".join(f"{variable.name} ({variable.origin})" for variable in plan.variables)
    return [*plan.notes, *(note.text for note in plan.file_notes), *([f"variables: {origins}"] if origins else [])]


def plan_rows(plan: Plan) -> list[str]:
    """Formats the plan of a docker command as lines of text."""
    rows = list(plan.main) or [f"{plan.title}."]
    rows += [f"  error      {format_diagnostic(finding)}" for finding in plan.errors]
    rows += [f"  warning    {text}" for text in plan.all_warnings]
    rows += [f"  remedy     {text}" for text in pin_remarks(plan) if plan.pinned]
    rows += [f"  note       {text}" for text in plan.notes]
    rows += [f"  {'translated' if note.translated else 'no effect':<10} {note.text}" for note in plan.file_notes]
    rows += [f"  variable   {each.name}={each.value}  ({each.origin})" for each in plan.variables]
    for volume in lost_volumes(plan.effects):
        rows.append(f"  volume     {volume.name or 'name unknown'}  ({mounted_at(volume)}; {when_deleted(volume)})")
    rows += [f"  changes    {value.message.rstrip('.')}  ({value.effect.value})" for value in plan.values]
    rows += service_rows(plan.services)
    sizes = [max(map(len, column)) for column in zip(*((r.name, r.now, r.after) for r in plan.rows), strict=True)]
    for row in plan.rows:
        cells = (text.ljust(size) for text, size in zip((row.name, row.now, row.after), sizes, strict=True))
        rows.append(f"  {row.kind:<10} {'  '.join((*cells, row.note))}")
    for moved in plan.drain.moved if plan.drain is not None else ():
        where = ", ".join(moved.destinations) or "no other node"
        to = "stops" if moved.stop_only else f"{where}; downtime: {moved.downtime}"
        rows.append(f"  moves      {moved.service.name}  {len(moved.tasks)} → {to}")
    if plan.quorum is not None:
        rows.append(f"  quorum     {plan.quorum.message}")
    if plan.refusal is not None:
        rows += [f"  instead    {alternative}" for alternative in plan.refusal.alternatives]
    rows += [f"  {label:<10} {text}" for label, text in plan.facts]
    rows.append(f"  command    {plan.redacted_command}")
    return rows
