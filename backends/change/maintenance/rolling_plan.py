"""Checks and describes a rolling maintenance."""

from __future__ import annotations

import asyncio
import textwrap
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import refuse
from backends.change.cli.flags import Source
from backends.change.effects import Action, PredictedEffect, RiskLevel
from backends.change.guarding.planning import guard_facts, volumes_to_drain
from backends.change.maintenance import methods, planning, rolling
from backends.change.maintenance.consequences import container_rows, container_warnings, read_consequences
from backends.change.maintenance.handling import Handling, Method
from backends.change.maintenance.node_mark import require_none_out
from backends.change.maintenance.overlays import check_overlays
from backends.change.maintenance.plan_warnings import emptying_warnings
from backends.change.maintenance.rebooting import runs_on
from backends.change.maintenance.request_signs import read_signs
from backends.change.maintenance.requests import Maintain
from backends.change.maintenance.rolling_state import MaintainState, NodeStep, QueuedNode, Reboot
from backends.change.maintenance.rows import no_downtime_note
from backends.change.maintenance.wording import with_surge_reason
from backends.change.names import node_named
from backends.change.plan_summary import PlanRefusal, PlanSummary, ServiceRow
from backends.change.predict.inspector import Inspector
from backends.change.predict.quorum import is_manager, votes
from backends.change.predict.request_paths import route_warnings
from backends.change.run.procedure import ProcedureVerb, Remaining
from backends.change.run.reaching import RootNeeded, reach
from backends.change.steps import ApiCall, Compiled, segment
from backends.model import Kind, Node, Service, Snapshot
from backends.model.surroundings import Surroundings
from backends.nodes.cluster_api import Cluster
from backends.nodes.host import Host, HostStatus
from backends.nodes.probe.probes import PrivilegeMethod
from backends.util.redaction import redacted_text
from backends.util.wording import listing, plural

#: The longest command, in bytes. Linux allows 128 KiB for one argument.
_MAX_COMMAND = 64 * 1024


@dataclass(frozen=True, slots=True, kw_only=True)
class _NodeWork:
    """What is done on each node while it is drained."""

    command: str
    reboot: Reboot

    @property
    def may_reboot(self) -> bool:
        return self.reboot is not Reboot.NEVER

    @property
    def may_restart_engine(self) -> bool:
        return bool(self.command) or self.may_reboot

    @property
    def has_secret(self) -> bool:
        return redacted_text(self.command) != self.command


@dataclass(frozen=True, slots=True, kw_only=True)
class _ReachedNode:
    node: Node
    status: HostStatus
    uses_helper: bool
    is_relayed: bool


async def draft(request: Maintain, inspector: Inspector, cluster: Cluster, env: CommandEnvironment) -> Compiled:
    work = _NodeWork(reboot=_reboot_of(request), command=_command_of(request))
    snapshot = await planning.read_for_plan(inspector, cluster)
    requested = _nodes_of(request, snapshot)
    choices = planning.choices_of(request, snapshot)
    require_none_out(snapshot)
    spare_image = _spare_image(snapshot)
    targets = [each for each in await _reach_as_root(cluster, requested, spare_image) if _has_work(each, work)]
    if not targets:
        return Compiled(request, ())
    for target in targets:
        _require_same_machine(target)
        _require_can_reboot(target, work)
    nodes = [target.node for target in targets]
    node_ids = tuple(node.id for node in nodes)
    own_node = runs_on(cluster)
    _require_secret_survives(work, node_ids, own_node, snapshot)

    consequences = await read_consequences(node_ids, inspector)
    signs = consequences.with_routes(await read_signs(node_ids, choices, inspector, cluster))
    chosen = consequences.with_waiting(choices, snapshot)
    by_node = {node.id: methods.handlings(node, snapshot, chosen, signs) for node in nodes}
    stoppages = [
        consequences.stoppage(id, on_node, restarts=work.may_restart_engine, reboots=work.may_reboot)
        for id, on_node in by_node.items()
    ]
    by_node = {id: consequences.applied(on_node, stoppages, inspector.snapshot) for id, on_node in by_node.items()}
    handlings = [handling for on_node in by_node.values() for handling in on_node]
    faults = await _overlay_faults(cluster, snapshot, node_ids)
    state = MaintainState(
        queue=tuple(_queued(target, work, snapshot) for target in targets),
        nodes=node_ids,
        restarts=node_ids if work.may_restart_engine else (),
        spare_image=spare_image,
        command=redacted_text(work.command),
        has_secret=work.has_secret,
        reboot=work.reboot,
        uses_helpers=any(target.uses_helper for target in targets),
        choices=chosen,
        signs=signs,
        may_stop=tuple(handling.service.id for handling in handlings if _may_gather(handling, node_ids)),
        failing=planning.failing_services(snapshot),
        ready=planning.ready_nodes(snapshot),
        known_faults=tuple(faults),
        rows=_rows(handlings, choices, node_ids),
    ).allowing(handlings)
    state = replace(state, healthy=tuple(snapshot.services.keys() - {*state.failing, *state.may_lose}))

    calls = [call for node in nodes for call in await _steps(request, state, node, by_node[node.id], inspector)]
    calls = await planning.with_lost_rollbacks(calls, _may_be_written(handlings, node_ids), inspector)
    warnings = (
        *route_warnings(consequences.surroundings.routing, stoppages, inspector.snapshot),
        *_node_warnings(state, snapshot, own_node),
        *_standalone_warnings(work, consequences.surroundings),
        *consequences.image_warnings(handlings),
        *await emptying_warnings(handlings, inspector),
        *_fault_warnings([*faults.values()]),
    )
    return Compiled(request, tuple(calls), warnings, procedure=state, surroundings=consequences.surroundings)


def _reboot_of(request: Maintain) -> Reboot:
    if request.options.flag("reboot") and request.options.flag("reboot-if-required"):
        raise refuse("--reboot and --reboot-if-required exclude each other", "reboot", "use one of them")
    if request.options.flag("reboot-if-required"):
        return Reboot.IF_REQUIRED
    return Reboot.ALWAYS if request.options.flag("reboot") else Reboot.NEVER


def _command_of(request: Maintain) -> str:
    command = request.options.text("run")
    is_empty = "run" in request.options and not command.strip()
    if is_empty or len(command.encode(errors="replace")) > _MAX_COMMAND:
        raise refuse("The command is empty, or longer than 64 KiB", "run", "for a long script, call it by its path")
    return command


def _nodes_of(request: Maintain, snapshot: Snapshot) -> list[Node]:
    """Workers go first and the leader last. The connected manager goes as late as it can."""
    if request.options.flag("all") == bool(request.names):
        raise refuse("Name the nodes to maintain, or use --all", "NODE", "use one of the two")
    named = {node_named(snapshot, name, "NODE") for name in request.names}
    for id in sorted(named, key=snapshot.node_name):
        node = snapshot.nodes[id]
        if node.state != "ready":
            raise refuse(f"{node.name} is {node.state}", "NODE", "bring it back first, or leave it out")
    nodes = [node for node in snapshot.nodes.values() if node.state == "ready"]
    if named:
        nodes = [node for node in nodes if node.id in named]
    return sorted(nodes, key=lambda node: (is_manager(node), node.is_leader, node.id == snapshot.node_id, node.name))


def _spare_image(snapshot: Snapshot) -> str:
    """Returns the image of the service with the most running tasks."""
    busiest = min(snapshot.services.values(), key=lambda service: (-service.running, service.name), default=None)
    return busiest.image if busiest else ""


async def _reach_as_root(cluster: Cluster, nodes: Sequence[Node], spare_image: str) -> list[_ReachedNode]:
    """Raises ``NodesNeeded`` or ``BadCommand``."""
    await reach(cluster, (node.id for node in nodes), spare_image)
    hosts = await _hosts(cluster, nodes)
    statuses = await asyncio.gather(*(hosts[node.id].facts() for node in nodes))
    relayed = cluster.nodes.relay_service.served if cluster.nodes is not None else frozenset()
    return [
        _ReachedNode(
            node=node,
            status=status,
            uses_helper=hosts[node.id].method is PrivilegeMethod.HELPER,
            is_relayed=node.id in relayed,
        )
        for node, status in zip(nodes, statuses, strict=True)
    ]


async def _hosts(cluster: Cluster, nodes: Sequence[Node]) -> dict[str, Host]:
    accesses = await cluster.inside.check_access(node.id for node in nodes)
    name_of = cluster.snapshot.node_name
    if without_root := [access for access in accesses if access.needs_helper]:
        names = sorted(name_of(access.node_id) for access in without_root)
        hint = "Log in as root, set ssh_sudo = true, or use --allow-helper, which is equivalent to root access."
        needed = RootNeeded(f"Maintenance needs root on {listing(names)}: {without_root[0].problem}.", hint=hint)
        needed.ids = tuple(access.node_id for access in without_root)
        raise needed
    hosts = {}
    for access in accesses:
        if access.method is None:
            raise refuse(f"{name_of(access.node_id)} cannot be maintained: {access.problem}", "NODE", access.hint)
        hosts[access.node_id] = Host(cluster.inside, access.node_id, access.method)
    return hosts


def _has_work(target: _ReachedNode, work: _NodeWork) -> bool:
    only_reboots_if_required = work.reboot is Reboot.IF_REQUIRED and not work.command
    return target.status.needs_reboot or not only_reboots_if_required


def _require_same_machine(target: _ReachedNode) -> None:
    if _short_name(target.status.name) != _short_name(target.node.hostname):
        message = f"Commands for {target.node.name} would run on a machine named {target.status.name}"
        raise refuse(message, "NODE", "if it was renamed, restart its engine; otherwise check its SSH settings")


def _short_name(hostname: str) -> str:
    return hostname.lower().partition(".")[0]


def _require_can_reboot(target: _ReachedNode, work: _NodeWork) -> None:
    lacking = ""
    if not target.status.can_reboot:
        lacking = "systemd or reboot command"
    elif target.is_relayed and not target.status.has_docker:
        lacking = "docker command"
    if work.may_reboot and lacking:
        raise refuse(f"{target.node.name} cannot be rebooted: it has no {lacking}", "reboot", "leave that node out")


def _require_secret_survives(work: _NodeWork, node_ids: Sequence[str], own_node: str, snapshot: Snapshot) -> None:
    """A secret is never stored, so the node on which dnet-tui runs may reboot only as the last one."""
    if work.has_secret and work.may_reboot and own_node in node_ids[:-1]:
        message = f"The command has a sensitive value, which the reboot of {snapshot.node_name(own_node)} would erase"
        raise refuse(message, "run", "maintain that node by itself, or read the value from a file on each node")


async def _overlay_faults(cluster: Cluster, snapshot: Snapshot, node_ids: Iterable[str]) -> dict[str, str]:
    """Returns their texts by key."""
    linked = replace(snapshot, links=cluster.snapshot.links)
    checks = await asyncio.gather(*(check_overlays(cluster, linked, id) for id in node_ids))
    return {fault.key: fault.text for check in checks for fault in check.faults}


def _queued(target: _ReachedNode, work: _NodeWork, snapshot: Snapshot) -> QueuedNode:
    node = target.node
    return QueuedNode(
        id=node.id,
        name=node.name,
        availability=node.availability,
        is_relayed=target.is_relayed,
        may_break_quorum=work.may_restart_engine and is_manager(node) and votes(snapshot).fault_tolerance < 1,
    )


def _may_gather(handling: Handling, node_ids: Collection[str]) -> bool:
    """Whether all replicas may have moved to one node by its turn, without a surge to keep the service up then."""
    is_plain = handling.method is Method.DRAIN and handling.is_replaced and not handling.surges_if_needed
    return is_plain and all(home in node_ids for home in handling.homes)


def _may_be_written(handlings: Sequence[Handling], node_ids: Collection[str]) -> list[Service]:
    """With several nodes, a service that needs no surge now may need one by a later node's turn."""
    services = []
    if len(node_ids) > 1:
        services += [handling.service for handling in handlings if handling.surges_if_needed]
    services += [handling.service for handling in handlings if handling.changes_spec]
    return services


def _rows(
    handlings: Sequence[Handling], choices: Mapping[str, str], node_ids: Collection[str]
) -> tuple[ServiceRow, ...]:
    by_name: dict[str, list[Handling]] = {}
    for handling in handlings:
        by_name.setdefault(handling.service.name, []).append(handling)
    return tuple(_service_row(by_name[name], choices, node_ids) for name in sorted(by_name))


def _service_row(handlings: Sequence[Handling], choices: Mapping[str, str], node_ids: Collection[str]) -> ServiceRow:
    """Returns the row of the node that is worst for a service, with what its replicas risk by gathering later on."""

    def row_on_node(handling: Handling) -> ServiceRow:
        return planning.checked_row(handling, choices, can_move=False)

    worst = max(handlings, key=lambda handling: (row_on_node(handling).risk, handling.extra))
    affected = [home for home in worst.homes if home in node_ids]
    row = replace(row_on_node(worst), now=f"{len(affected)} of {len(worst.homes)} here")
    if row.risk is RiskLevel.NONE and _may_gather(worst, node_ids):
        note = with_surge_reason("down if its tasks gather on one node", worst)
        row = replace(row, note=note, risk=RiskLevel.STOPS)
    if len(node_ids) > 1 and Method.SURGE not in worst.obstacles:
        row = _with_auto_choice(row, worst)
    return row


def _with_auto_choice(row: ServiceRow, handling: Handling) -> ServiceRow:
    """Offers to decide on a surge at each node's turn. That is the current choice if none is needed yet."""
    if handling.method is Method.DRAIN and handling.surges_if_needed:
        note = row.note if handling.needs else no_downtime_note(handling)
        return replace(row, after="extra if needed", note=note, choices=(planning.AUTO, *row.choices))
    return replace(row, choices=(*row.choices, planning.AUTO))


async def _steps(
    request: Maintain, state: MaintainState, node: Node, handlings: Sequence[Handling], inspector: Inspector
) -> list[ApiCall]:
    """Tasks may have moved by the time a node's turn comes, and the specs are restored afterwards."""
    calls = []
    if node.availability != "drain":
        for call in await planning.emptying_steps(request, node, handlings, inspector):
            calls.append(replace(call, effects=tuple(_lasting(call.effects))))
    starts = [
        PredictedEffect(Action.START, "task", owner=handling.service.name, count=len(handling.homes), certain=False)
        for handling in handlings
    ]
    spec = (await inspector.read(f"/nodes/{segment(node.id)}"))["Spec"]
    return [*calls, planning.node_step(node, spec, node.availability, *starts, *_work_effects(state, node))]


def _lasting(effects: Iterable[PredictedEffect]) -> Iterator[PredictedEffect]:
    for effect in effects:
        if effect.action is Action.EVICT:  # its replacement starts once the node is back
            yield replace(effect, action=Action.STOP)
        elif effect.action is not Action.CHANGE:
            yield replace(effect, certain=False)


def _work_effects(state: MaintainState, node: Node) -> Iterator[PredictedEffect]:
    if state.command:
        note = f"each node runs as root: {textwrap.shorten(state.command, 200, placeholder=' …')}"
        yield PredictedEffect(Action.UNKNOWN, "node", node.name, node.id, note=note)
    if state.reboot is not Reboot.NEVER:
        certain = state.reboot is Reboot.ALWAYS or not state.command
        yield PredictedEffect(Action.RESTART, "node", node.name, node.id, certain=certain)


def _node_warnings(state: MaintainState, snapshot: Snapshot, own_node: str) -> Iterator[str]:
    reboots = state.reboot is not Reboot.NEVER
    restarting = [node for node in state.queue if node.id in state.restarts]
    managers = [node.name for node in restarting if is_manager(snapshot.nodes[node.id])]
    if managers and votes(snapshot).managers == 1:
        yield f"{managers[0]} is the only manager: while it restarts, tasks keep running, but nothing can be changed."
    if managers and snapshot.swarm is not None and snapshot.swarm.autolock:
        yield f"Autolock is on: after each restart of {listing(managers)}, run docker swarm unlock there to go on."
    if reboots and own_node in state.nodes:
        yield f"dnet-tui runs on {snapshot.node_name(own_node)}: after its reboot, run dnet-tui recover finish."
    if relayed := [node.name for node in restarting if node.is_relayed]:
        text = f"Without SSH, the services that wait for {listing(relayed)} run during the command, as do global ones"
        yield f"{text}; they stop again for the reboot." if reboots else f"{text}."
    if down := sorted(node.name for node in snapshot.nodes.values() if node.state != "ready"):
        yield f"Already down, and left out: {listing(down)}."


def _standalone_warnings(work: _NodeWork, surroundings: Surroundings) -> Iterator[str]:
    if work.may_restart_engine:
        yield from container_warnings(surroundings, "A reboot" if work.may_reboot else "A restart of Docker")


def _fault_warnings(faults: Sequence[str]) -> Iterator[str]:
    if faults:
        subject = "That is" if len(faults) == 1 else f"That and {len(faults) - 1} more are"
        yield f"{faults[0]} {subject} so already, and will not stop this; see dnet-tui doctor."


def summary(request: Maintain, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    title = f"Maintain {listing(request.names, 3) or 'all nodes'}"
    if compiled is None:
        text = "One node at a time: drains it, runs the command, reboots it, activates it and checks its networks."
        return PlanSummary(title, (text,), action="Maintain")
    state = compiled.state(MaintainState)
    if state is None:
        return PlanSummary(title, ("No node requires a reboot; nothing changes.",), action="Maintain")
    stopping = compiled.surroundings if compiled.surroundings and state.restarts else Surroundings()
    return PlanSummary(
        title,
        (f"{plural(len(state.queue), 'node')}, one at a time: {listing([*_activities(state)], 5)}.",),
        _quorum_refusal(state, snapshot),
        action="Maintain",
        rows=(*state.rows, *container_rows(stopping, is_certain=state.reboot is Reboot.ALWAYS)),
        facts=tuple(_facts(state, snapshot)),
        script_flags=("--allow-helper",) if state.uses_helpers else (),
    )


def _activities(state: MaintainState) -> Iterator[str]:
    yield "drains"
    if state.command:
        yield "runs the command"
    if state.reboot is Reboot.ALWAYS:
        yield "reboots"
    if state.reboot is Reboot.IF_REQUIRED:
        yield "reboots if required"
    yield "activates"
    yield "checks"


def _facts(state: MaintainState, snapshot: Snapshot) -> Iterator[tuple[str, str]]:
    if state.command:
        yield "runs", state.command
    yield "order", ", ".join(state.left)
    if state.uses_helpers:
        yield "root", "from a helper container, where the login is not root"
    yield from guard_facts(volumes_to_drain(snapshot.tasks.values(), state.nodes, snapshot))
    yield from planning.waiting_facts(state.rows, snapshot)
    yield "on error", "stops at the first new problem"


def _quorum_refusal(state: MaintainState, snapshot: Snapshot) -> PlanRefusal | None:
    """The only manager may restart, with a warning."""
    fragile = [node.name for node in state.queue if node.may_break_quorum]
    counts = votes(snapshot)
    if fragile and counts.managers > 1:
        message = f"The swarm loses its quorum while {fragile[0]} restarts: {counts}."
        return PlanRefusal(message, ("bring back or promote a manager first",))
    return None


def remaining(state: MaintainState, undo: bool) -> Remaining | str:
    effects = (PredictedEffect(Action.STOP, "task", node=state.node.name, certain=False),)
    if undo:
        return Remaining((_undo_text(state), *_helper_lines(state)), effects)
    has_run_here = state.step in (NodeStep.REBOOTING, NodeStep.ACTIVATING, NodeStep.CHECKING)
    has_later_nodes = len(state.left) > 1
    if state.has_secret and (has_later_nodes or not has_run_here):
        return "The command has a sensitive value, which is never stored. Undo this, and maintain the other nodes anew."
    lines = [f"Goes on with {listing(state.left, 8)}.", *_helper_lines(state)]
    if state.command and state.left and not has_run_here:
        lines.append(f"Runs as root: {state.command}")
    elif state.command and has_later_nodes:
        lines.append(f"Runs as root, but not again on {state.node.name}: {state.command}")
    return Remaining(tuple(lines), effects)


def _undo_text(state: MaintainState) -> str:
    name = state.node.name
    text = f"Returns {name} to service, removes any extra replicas, and maintains no other node."
    if state.step in (NodeStep.RUNNING, NodeStep.REBOOTING):
        text = f"Lets the command or reboot on {name} end. {text}"
    return text


def _helper_lines(state: MaintainState) -> Iterator[str]:
    if state.uses_helpers:
        yield "Uses a helper container, which has root access, where the login is not root."


MAINTAIN = ProcedureVerb(
    Maintain,
    plan=summary,
    sources=(Source.NODE,),
    needs=frozenset({Kind.TASK}),
    state=MaintainState,
    draft=draft,
    procedure=rolling.procedure,
    remaining=remaining,
    finishes_after_undo=True,
    suspends=True,
)
