"""Describes what each ``docker node`` command will do, such as which tasks a drain moves.

Also refuses changes that would make the swarm lose its quorum.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from types import MappingProxyType

import msgspec

from backends.change.cli.flags import OptionSet
from backends.change.effects import Action
from backends.change.names import find_node, found
from backends.change.node.requests import NodeDemote, NodePromote, NodeRemove, NodeUpdate
from backends.change.plan_summary import PlanRefusal, PlanSummary, Undo
from backends.change.predict.drain import drain
from backends.change.predict.quorum import QuorumChange, demoting, is_manager, promoting, votes
from backends.change.predict.summary import task_counts, task_summary
from backends.change.steps import Compiled
from backends.model import Node, Snapshot
from backends.model.spec import as_object
from backends.state.placement import matches
from backends.util.quoting import command_line
from backends.util.redaction import redacted_argument
from backends.util.wording import listing


def update(request: NodeUpdate, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    """Describes what ``docker node update`` will do to the node's role, availability and labels."""
    options, nodes = request.options, found(find_node, (request.name,), snapshot)
    name = nodes[0].name if nodes else request.name
    role, availability = options.text("role"), options.text("availability")
    description = PlanSummary(f"Update {name}", (), action="Update")
    if role and nodes and is_manager(nodes[0]) is not (role == "manager"):
        description = demote((request.name,), snapshot) if role == "worker" else promote((request.name,), snapshot)
    if availability:
        description = _merge(name, description, _availability(availability, name, nodes, snapshot, compiled))
        if availability == "active" and compiled is not None and (counts := task_counts(compiled.effects)):
            description = replace(description, main=(*description.main, f"{task_summary(counts)}."))
    added, removed = options.values("label-add"), options.values("label-rm")
    if added or removed:
        lines = [f"Sets label {redacted_argument(text)}." for text in added]
        lines += [f"Removes label {text}." for text in removed]
        labels = PlanSummary(f"Label {name}", (), action="Label", asides=tuple(lines))
        summary = task_summary(task_counts(compiled.effects)) if compiled is not None else ""
        if compiled is None:
            lines.append("Tasks whose constraints no longer match move to other nodes.")
        elif not availability:
            actions = {effect.action for effect in compiled.effects if effect.kind == "task"}
            outdated = " or because some tasks still use an older service spec" if Action.REPLACE in actions else ""
            unaffected = "Tasks may start or be replaced." if actions else "No task is affected."
            lines.append(f"Because of placement constraints{outdated}, {summary}." if summary else unaffected)
        description = _merge(name, description, replace(labels, main=tuple(lines)))
    return description


def _merge(name: str, first: PlanSummary, second: PlanSummary) -> PlanSummary:
    """Combines the descriptions of two changes to the same node, such as its role and its labels."""
    if not first.main:
        return second
    return replace(
        first,
        title=f"Update {name}",
        action="Update",
        main=(*first.main, *second.main),
        cautions=(*first.cautions, *second.cautions),
        facts=(*first.facts, *second.facts),
        drain=first.drain or second.drain,
        asides=(*first.asides, *second.asides),
    )


def _availability(
    availability: str, name: str, nodes: Sequence[Node], snapshot: Snapshot, compiled: Compiled | None
) -> PlanSummary:
    if availability == "pause":
        message = f"Schedules no new tasks on {name}; running tasks stay."
        return PlanSummary(f"Pause {name}", (message,), action="Pause")
    if availability != "drain":
        message = f"Allows new tasks on {name} again; running tasks are not rebalanced."
        confined = (each for each in snapshot.services.values() if each.is_confined)
        waiting = listing(sorted(each.name for each in confined if any(matches(each, node) for node in nodes)))
        caution = (
            f"The constraint that makes {waiting} wait stays; {command_line('dnet-tui activate', name)} removes it."
        )
        return PlanSummary(f"Activate {name}", (message,), action="Activate", cautions=(caution,) * bool(waiting))
    effects = drain(nodes, snapshot, compiled)
    kind = "a manager" if any(is_manager(node) for node in nodes) else "a worker"
    facts = (("quorum", f"unchanged: {name} stays {kind}; {votes(snapshot)}"), *effects.facts())
    return PlanSummary(
        f"Drain {name}",
        (effects.message if compiled else effects.forecast,),
        drain=effects,
        cautions=tuple(effects.warnings()),
        facts=facts,
        asides=(*effects.asides, *(text for _, text in facts)),
        action="Drain",
    )


def promote(names: Sequence[str], snapshot: Snapshot) -> PlanSummary:
    """Describes how ``node promote`` or ``node update --role manager`` will affect the managers' quorum."""
    nodes = [node for node in found(find_node, names, snapshot) if not is_manager(node)]
    change = promoting(nodes, snapshot)
    message = f"Makes {_display_names(names, snapshot)} {'a manager' if len(names) == 1 else 'managers'}."
    return _role_summary("Promote", _display_names(names, snapshot), message, change, ())


def demote(names: Sequence[str], snapshot: Snapshot) -> PlanSummary:
    """Describes how demoting managers will affect the quorum.

    Used for both ``docker node demote`` and ``docker node update --role worker``.
    """
    nodes = [node for node in found(find_node, names, snapshot) if is_manager(node)]
    change = demoting(nodes, snapshot)
    message = f"Makes {_display_names(names, snapshot)} {'a worker' if len(names) == 1 else 'workers'}."
    return _role_summary(
        "Demote", _display_names(names, snapshot), message, change, _demotion_warnings(nodes, change, snapshot)
    )


def remove(request: NodeRemove, snapshot: Snapshot, compiled: Compiled | None = None) -> PlanSummary:
    """Describes what ``docker node rm`` will do to the nodes' tasks and to the quorum."""
    nodes = found(find_node, request.names, snapshot)
    names = _display_names(request.names, snapshot)
    lines = [f"Removes {names} from the swarm; it needs a join token to rejoin."]
    lines += [f"{node.name} is {node.state}." for node in nodes]
    ready = [node for node in nodes if node.state == "ready"]
    effects = drain(ready, snapshot, compiled, leave=True)
    managers = [node for node in nodes if is_manager(node)]
    change = demoting(managers, snapshot) if managers else None
    if effects.moved:
        lines.append(effects.message if compiled else effects.forecast)
    if change is not None:
        lines.append(change.message)
    refusal = quorum_refusal(change) if change is not None else None
    return PlanSummary(
        f"Remove {names}",
        tuple(lines),
        refusal=refusal,
        quorum=change,
        drain=effects if effects.moved else None,
        cautions=tuple(effects.warnings()) if effects.moved else effects.lost_routes,
        facts=tuple(effects.standalone_facts()),
        asides=(*effects.asides, change.message) if change else effects.asides,
        action="Remove",
    )


def _demotion_warnings(nodes: Sequence[Node], change: QuorumChange, snapshot: Snapshot) -> list[str]:
    warnings = []
    if any(node.id == snapshot.node_id for node in nodes):
        warnings.append("This session's node stops being a manager: you can no longer view or manage the swarm here.")
    return [*warnings, *leader_warning(nodes, change)]


def leader_warning(nodes: Sequence[Node], change: QuorumChange) -> list[str]:
    """Returns a warning if a change will cause the election of a new Raft leader.

    ``nodes`` are the managers that the change demotes or removes. There is no warning if the swarm loses its quorum,
    because no election is possible then.
    """
    elected = change.after.has_quorum and any(node.is_leader for node in nodes)
    return ["The leader steps down: another manager is elected."] if elected else []


def _role_summary(action: str, names: str, message: str, change: QuorumChange, cautions: Sequence[str]) -> PlanSummary:
    refusal = quorum_refusal(change)
    # A refusal already lists the safer alternatives.
    advice = [] if refusal is not None else [f"{step[:1].upper()}{step[1:]}." for step in change.alternatives]
    return PlanSummary(
        f"{action} {names}",
        (message, change.message),
        asides=(message, change.message),
        refusal=refusal,
        quorum=change,
        cautions=(*cautions, *advice),
        action=action,
    )


def quorum_refusal(change: QuorumChange) -> PlanRefusal | None:
    if change.lost or (change.before.managers and not change.after.managers):
        return PlanRefusal(change.message, change.alternatives)
    return None


def _display_names(names: Sequence[str], snapshot: Snapshot) -> str:
    """Returns the hostnames of nodes as text for a message, such as ``w1 and w2``.

    Each entry of ``names`` is a hostname, a node ID or the word ``self``, as typed in a ``docker node`` command.
    """
    nodes = [find_node(snapshot, name) for name in names]
    return listing([node.name if node is not None else name for node, name in zip(nodes, names, strict=True)])


def undo_update(request: NodeUpdate, compiled: Compiled, snapshot: Snapshot) -> Undo:
    """Returns the ``node update`` command that restores the node's previous role, availability and labels."""
    if not compiled.changed:
        return Undo()
    before, after = as_object(compiled.changed[0].before), as_object(compiled.changed[0].after)
    flags: dict[str, list[str]] = {}
    for flag, field in (("availability", "Availability"), ("role", "Role")):
        if before.get(field) != after.get(field):
            flags[flag] = [str(before.get(field, ""))]
    old_labels, new_labels = as_object(before.get("Labels")), as_object(after.get("Labels"))
    flags["label-add"] = [f"{key}={value}" for key, value in old_labels.items() if new_labels.get(key) != value]
    flags["label-rm"] = [key for key in new_labels if key not in old_labels]
    options = OptionSet.of(NodeUpdate.flags, flags)
    note = "tasks do not move back automatically" if after.get("Availability") == "drain" else ""
    return Undo(NodeUpdate(name=request.name, options=options), note)


def undo_role(inverse: type[NodePromote | NodeDemote], compiled: Compiled) -> Undo:
    """Returns the command that undoes a ``node promote`` or ``node demote``.

    ``inverse`` is the opposite command. It is applied only to the nodes whose role really changed.
    """
    names = tuple(target.name for target in compiled.changed)
    return Undo(inverse(names=names)) if names else Undo()


def after_update(request: NodeUpdate, snapshot: Snapshot) -> Snapshot:
    """Returns the cluster state as it would be after a ``docker node update``.

    Only draining and pausing the node are simulated. If the user enters several commands at once, the later commands
    are validated against this simulated state.
    """
    value, node = request.options.text("availability").lower(), find_node(snapshot, request.name)
    if node is None or value not in ("drain", "pause"):
        return snapshot
    nodes = {**snapshot.nodes, node.id: msgspec.structs.replace(node, availability=value)}
    return replace(snapshot, nodes=MappingProxyType(nodes))
