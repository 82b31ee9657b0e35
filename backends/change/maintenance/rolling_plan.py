"""Checks and describes a rolling maintenance."""

from __future__ import annotations

import asyncio
import textwrap
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import refuse
from backends.change.cli.flags import Source
from backends.change.effects import Action, PredictedEffect, RiskLevel
from backends.change.guarding.planning import guard_facts, volumes_to_drain
from backends.change.maintenance import planning, rolling, standalone
from backends.change.maintenance.handling import Handling, Method, handlings, with_surge_reason
from backends.change.maintenance.overlays import check_overlays
from backends.change.maintenance.request_signs import read_signs
from backends.change.maintenance.requests import Maintain
from backends.change.maintenance.rolling_state import MaintainState, NodeStep, QueuedNode, Reboot
from backends.change.names import node_named
from backends.change.plan_summary import PlanRefusal, PlanSummary, ServiceRow
from backends.change.predict.inspector import Inspector
from backends.change.predict.quorum import is_manager, votes
from backends.change.run.procedure import ProcedureVerb, Remaining
from backends.change.run.reaching import RootNeeded, reach
from backends.change.steps import ApiCall, Compiled, segment
from backends.model import Kind, Node, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.nodes.host import Host, HostStatus
from backends.nodes.probe.probes import PrivilegeMethod
from backends.util.redaction import redacted_text
from backends.util.wording import listing, plural

#: The longest command, in bytes. Linux allows 128 KiB for one argument.
_MAX_COMMAND = 64 * 1024


def _reboot_of(request: Maintain) -> Reboot:
    if request.options.flag("reboot") and request.options.flag("reboot-if-required"):
        raise refuse("--reboot and --reboot-if-required exclude each other", "reboot", "use one of them")
    if request.options.flag("reboot-if-required"):
        return Reboot.IF_REQUIRED
    return Reboot.ALWAYS if request.options.flag("reboot") else Reboot.NEVER


def _nodes_of(request: Maintain, snapshot: Snapshot) -> list[Node]:
    """Workers go first and the leader last. The connected manager goes as late as it can."""
    if request.options.flag("all") == bool(request.names):
        raise refuse("Name the nodes to maintain, or use --all", "NODE", "use one of the two")
    named = {node_named(snapshot, name, "NODE") for name in request.names}
    if down := [snapshot.nodes[id] for id in named if snapshot.nodes[id].state != "ready"]:
        raise refuse(f"{down[0].name} is {down[0].state}", "NODE", "bring it back first, or leave it out")
    nodes = (node for node in snapshot.nodes.values() if node.state == "ready" and node.id in (named or snapshot.nodes))
    return sorted(nodes, key=lambda node: (is_manager(node), node.is_leader, node.id == snapshot.node_id, node.name))


async def _hosts(cluster: Cluster, nodes: Sequence[Node], spare_image: str) -> dict[str, tuple[Host, HostStatus]]:
    """Gets root on each node. Raises ``NodesNeeded`` or ``BadCommand``."""
    await reach(cluster, (node.id for node in nodes), spare_image)
    accesses, name_of = await cluster.inside.check_access(node.id for node in nodes), cluster.snapshot.node_name
    if ids := tuple(access.node_id for access in accesses if access.needs_helper):
        hint = "Log in as root, set ssh_sudo = true, or use --allow-helper, which is equivalent to root access."
        why = next(access.problem for access in accesses if access.needs_helper)
        needed = RootNeeded(f"Maintenance needs root on {listing(sorted(map(name_of, ids)))}: {why}.", hint=hint)
        needed.ids = ids
        raise needed
    for access in (access for access in accesses if access.method is None):
        raise refuse(f"{name_of(access.node_id)} cannot be maintained: {access.problem}", "NODE", access.hint)
    hosts = [Host(cluster.inside, access.node_id, access.method) for access in accesses if access.method]
    facts = await asyncio.gather(*(host.facts() for host in hosts))
    return {host.node_id: (host, each) for host, each in zip(hosts, facts, strict=True)}


def _check_host(node: Node, facts: HostStatus, reboot: Reboot, is_relayed: bool) -> None:
    if facts.name.lower().partition(".")[0] != node.hostname.lower().partition(".")[0]:
        message = f"Commands for {node.name} would run on a machine named {facts.name}"
        raise refuse(message, "NODE", "if it was renamed, restart its engine; otherwise check its SSH settings")
    if reboot is not Reboot.NEVER and not (facts.can_reboot and (facts.has_docker or not is_relayed)):
        lacks = "docker command" if facts.can_reboot else "systemd or reboot command"
        raise refuse(f"{node.name} cannot be rebooted: it has no {lacks}", "reboot", "leave that node out")


async def draft(request: Maintain, inspector: Inspector, cluster: Cluster, env: CommandEnvironment) -> Compiled:
    reboot, command = _reboot_of(request), request.options.text("run")
    if ("run" in request.options and not command.strip()) or len(command.encode(errors="replace")) > _MAX_COMMAND:
        raise refuse("The command is empty, or longer than 64 KiB", "run", "for a long script, call it by its path")
    snapshot = await planning.read_for_plan(inspector, cluster)
    nodes, choices = _nodes_of(request, snapshot), planning.choices_of(request, snapshot)
    planning.require_none_out(snapshot)
    images = sorted(snapshot.services.values(), key=lambda service: (-service.running, service.name))
    spare_image = images[0].image if images else ""
    hosts = await _hosts(cluster, nodes, spare_image)
    relayed = cluster.nodes.relay_service.served if cluster.nodes is not None else frozenset()
    if reboot is Reboot.IF_REQUIRED and not command:
        nodes = [node for node in nodes if hosts[node.id][1].needs_reboot]
    for node in nodes:
        _check_host(node, hosts[node.id][1], reboot, node.id in relayed)
    if not nodes:
        return Compiled(request, ())
    has_secret, own_node = redacted_text(command) != command, rolling.runs_on(cluster)
    if has_secret and reboot is not Reboot.NEVER and own_node in (node.id for node in nodes[:-1]):
        message = f"The command has a sensitive value, which the reboot of {snapshot.node_name(own_node)} would erase"
        raise refuse(message, "run", "maintain that node by itself, or read the value from a file on each node")
    signs = await read_signs({node.id for node in nodes}, choices, inspector, cluster)
    plans = {node.id: handlings(node, snapshot, choices, signs) for node in nodes}
    everything = [plan for own in plans.values() for plan in own]
    linked = replace(snapshot, links=cluster.snapshot.links)
    checks = await asyncio.gather(*(check_overlays(cluster, linked, node.id) for node in nodes))
    failing, restarts = planning.failing_services(snapshot), bool(command) or reboot is not Reboot.NEVER
    state = MaintainState(
        queue=tuple(
            QueuedNode(
                id=node.id,
                name=node.name,
                availability=node.availability,
                is_relayed=node.id in relayed,
                may_break_quorum=restarts and is_manager(node) and votes(snapshot).fault_tolerance < 1,
            )
            for node in nodes
        ),
        nodes=tuple(node.id for node in nodes),
        restarts=tuple(node.id for node in nodes if restarts),
        spare_image=spare_image,
        command=redacted_text(command),
        has_secret=has_secret,
        reboot=reboot,
        uses_helpers=any(hosts[node.id][0].method is PrivilegeMethod.HELPER for node in nodes),
        choices=choices,
        signs=signs,
        may_stop=tuple(plan.service.id for plan in everything if _may_gather(plan, plans)),
        failing=failing,
        ready=tuple(node.id for node in snapshot.nodes.values() if node.state == "ready"),
        known_faults=tuple({fault.key for check in checks for fault in check.faults}),
        rows=tuple(_rows(everything, choices, plans)),
    ).allowing(everything)
    state = replace(state, healthy=tuple(snapshot.services.keys() - {*failing, *state.may_lose}))
    calls = [call for node in nodes for call in await _steps(request, state, node, plans[node.id], inspector)]
    surgeable = (plan for plan in everything if nodes[1:] and plan.surges_if_needed)
    written = [plan.service for plan in (*surgeable, *(plan for plan in everything if plan.changes_spec))]
    calls = await planning.with_lost_rollbacks(calls, written, inspector)
    warnings = [*_warnings(state, snapshot, own_node), *await _standalone_warnings(state, cluster)]
    warnings += await planning.emptying_warnings(everything, inspector)
    faults = [*{fault.key: fault.text for check in checks for fault in check.faults}.values()]
    known = f"That and {len(faults) - 1} more are" if faults[1:] else "That is"
    warnings += [f"{text} {known} so already, and will not stop this; see dnet-tui doctor." for text in faults[:1]]
    return Compiled(request, tuple(calls), tuple(warnings), procedure=state)


def _may_gather(plan: Handling, node_ids: Collection[str]) -> bool:
    """Whether all replicas may have moved to one node by its turn, without a surge to keep the service up then."""
    is_plain = plan.method is Method.DRAIN and plan.is_replaced and not plan.surges_if_needed
    return is_plain and {*plan.homes} <= {*node_ids}


def _rows(
    everything: Sequence[Handling], choices: Mapping[str, str], node_ids: Collection[str]
) -> Iterator[ServiceRow]:
    """Yields the worst row of each service. Its replicas gather on fewer nodes, so it may need a surge later on."""
    for name in sorted({plan.service.name for plan in everything}):
        own = [
            (planning.checked_row(plan, choices, can_move=False), plan)
            for plan in everything
            if plan.service.name == name
        ]
        row, worst = max(own, key=lambda pair: (pair[0].risk, pair[1].extra))
        row = replace(row, now=f"{sum(home in node_ids for home in worst.homes)} of {len(worst.homes)} here")
        if row.risk is RiskLevel.NONE and _may_gather(worst, node_ids):
            note = with_surge_reason("down if its tasks gather on one node", worst)
            row = replace(row, note=note, risk=RiskLevel.STOPS)
        if len(node_ids) > 1 and Method.SURGE not in worst.obstacles:
            if worst.method is Method.DRAIN and worst.surges_if_needed:
                note = row.note if worst.needs else with_surge_reason("no downtime", worst)
                row = replace(row, after="extra if needed", note=note, choices=(planning.AUTO, *row.choices))
            else:
                row = replace(row, choices=(*row.choices, planning.AUTO))
        yield row


async def _steps(
    request: Maintain, state: MaintainState, node: Node, plans: Sequence[Handling], inspector: Inspector
) -> list[ApiCall]:
    """Tasks may have moved by the time a node's turn comes, and the specs are restored afterwards."""
    calls = await planning.emptying_steps(request, node, plans, inspector) if node.availability != "drain" else []
    effects = [
        PredictedEffect(Action.START, "task", owner=plan.service.name, count=len(plan.homes), certain=False)
        for plan in plans
    ]
    if state.command:
        note = f"each node runs as root: {textwrap.shorten(state.command, 200, placeholder=' …')}"
        effects.append(PredictedEffect(Action.UNKNOWN, "node", node.name, node.id, note=note))
    if state.reboot is not Reboot.NEVER:
        certain = state.reboot is Reboot.ALWAYS or not state.command
        effects.append(PredictedEffect(Action.RESTART, "node", node.name, node.id, certain=certain))
    spec = (await inspector.read(f"/nodes/{segment(node.id)}"))["Spec"]
    lasting = (replace(call, effects=tuple(_lasting(call.effects))) for call in calls)
    return [*lasting, planning.node_step(node, spec, node.availability, *effects)]


def _lasting(effects: Iterable[PredictedEffect]) -> Iterator[PredictedEffect]:
    for effect in effects:
        if effect.action is Action.EVICT:  # its replacement starts once the node is back
            yield replace(effect, action=Action.STOP)
        elif effect.action is not Action.CHANGE:
            yield replace(effect, certain=False)


def _warnings(state: MaintainState, snapshot: Snapshot, own_node: str) -> Iterator[str]:
    nodes, reboots = [snapshot.nodes[node.id] for node in state.queue], state.reboot is not Reboot.NEVER
    managers = [node.name for node in nodes if is_manager(node) and state.restarts]
    if managers and votes(snapshot).managers == 1:
        yield f"{managers[0]} is the only manager: while it restarts, tasks keep running, but nothing can be changed."
    if managers and snapshot.swarm is not None and snapshot.swarm.autolock:
        yield f"Autolock is on: after each restart of {listing(managers)}, run docker swarm unlock there to go on."
    if reboots and own_node in state.nodes:
        yield f"dnet-tui runs on {snapshot.node_name(own_node)}: after its reboot, run dnet-tui recover finish."
    if relayed := [node for node in state.queue if node.is_relayed and state.restarts]:
        yield (
            f"Without SSH, the services that wait for {listing([n.name for n in relayed])} run during the command, "
            f"as do global ones{'; they stop again for the reboot' * reboots}."
        )
    if down := sorted(node.name for node in snapshot.nodes.values() if node.state != "ready"):
        yield f"Already down, and left out: {listing(down)}."


async def _standalone_warnings(state: MaintainState, cluster: Cluster) -> list[str]:
    containers = [each for id in state.restarts for each in await standalone.running(await cluster.engine_at(id))]
    cause = "A restart of Docker" if state.reboot is Reboot.NEVER else "A reboot"
    warnings = []
    if names := sorted({each.name for each in containers if each.has_policy}):
        warnings.append(f"{cause} stops the standalone {listing(names, 8)}, at most until the node is active again.")
    if names := sorted({each.name for each in containers if not each.has_policy}):
        warnings.append(f"{cause} stops the standalone {listing(names, 8)} for good: there is no restart policy.")
    return warnings


def summary(request: Maintain, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    title = f"Maintain {listing(request.names, 3) or 'all nodes'}"
    if compiled is None:
        text = "One node at a time: drains it, runs the command, reboots it, activates it and checks its networks."
        return PlanSummary(title, (text,), action="Maintain")
    if (state := compiled.procedure) is None:
        return PlanSummary(title, ("No node requires a reboot; nothing changes.",), action="Maintain")
    reboot = {Reboot.NEVER: [], Reboot.ALWAYS: ["reboots"], Reboot.IF_REQUIRED: ["reboots if required"]}[state.reboot]
    doing = listing(["drains", *["runs the command"] * bool(state.command), *reboot, "activates", "checks"], 5)
    main = (f"{plural(len(state.queue), 'node')}, one at a time: {doing}.",)
    facts = [("runs", state.command)] * bool(state.command) + [("order", ", ".join(state.left))]
    facts += [("root", "from a helper container, where the login is not root")] * state.uses_helpers
    facts += guard_facts(volumes_to_drain(snapshot.tasks.values(), state.nodes, snapshot))
    facts += planning.waiting_facts(state.rows, snapshot)
    facts.append(("on error", "stops at the first new problem"))
    fragile, counts = [node.name for node in state.queue if node.may_break_quorum], votes(snapshot)
    refusal = None
    if fragile and counts.managers > 1:
        message = f"The swarm loses its quorum while {fragile[0]} restarts: {counts}."
        refusal = PlanRefusal(message, ("bring back or promote a manager first",))
    flags = ("--allow-helper",) * state.uses_helpers
    return PlanSummary(title, main, refusal, action="Maintain", rows=state.rows, facts=tuple(facts), script_flags=flags)


def remaining(state: MaintainState, undo: bool) -> Remaining | str:
    name = state.node.name
    effects = (PredictedEffect(Action.STOP, "task", node=name, certain=False),)
    helpers = ("Uses a helper container, which has root access, where the login is not root.",) * state.uses_helpers
    if undo:
        waits = f"Lets the command or reboot on {name} end. " * (state.step in (NodeStep.RUNNING, NodeStep.REBOOTING))
        text = f"{waits}Returns {name} to service, removes any extra replicas, and maintains no other node."
        return Remaining((text, *helpers), effects)
    if state.has_secret and (state.left[1:] or state.step in (NodeStep.WAITING, NodeStep.DRAINING, NodeStep.RUNNING)):
        return "The command has a sensitive value, which is never stored. Undo this, and maintain the other nodes anew."
    has_run = state.step in (NodeStep.REBOOTING, NodeStep.ACTIVATING, NodeStep.CHECKING)
    runs = [f"Runs as root{f', but not again on {name}' * has_run}: {state.command}"]
    runs *= bool(state.command and state.left[has_run:])
    return Remaining((f"Goes on with {listing(state.left, 8)}.", *helpers, *runs), effects)


MAINTAIN = ProcedureVerb(
    Maintain,
    plan=summary,
    sources=(Source.NODE,),
    needs=frozenset({Kind.TASK}),
    state=MaintainState,
    draft=draft,
    forward=rolling.forward,
    back=rolling.back,
    remaining=remaining,
    suspends=True,
)
