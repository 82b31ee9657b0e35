"""Reduces a plan to what the user needs for a decision: what is lost, what changes, and the downtime."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from backends.change.diagnostic import format_diagnostic
from backends.change.differences import json_changes
from backends.change.effects import Action, PredictedEffect, RiskLevel, danger_of
from backends.change.plan import Plan
from backends.change.plan_summary import AtomicSequence, ChangedValue, DeployAction, Effect
from backends.change.predict import summary
from backends.change.run.bound import Prepared
from backends.change.service.changes import changed_values, changes
from backends.change.service.edit import network_names
from backends.change.verbs import verb_of
from backends.model import Snapshot
from backends.model.spec import as_object, mount_path, nested
from backends.state.relations import relations
from backends.util.redaction import redacted
from backends.util.sequences import common_prefix_length
from backends.util.wording import listing, plural, size

_AFTER = {Action.REMOVE: "removed", Action.STOP: "stopped", Action.RESTART: "restarted", Action.PAUSE: "paused"}
_LOST = {"volume": "data is lost", "container": "logs and files are lost", "image": "may exist only here"}


@dataclass(frozen=True, slots=True)
class Row:
    label: str
    now: str = ""
    after: str = ""
    note: str = ""
    risk: RiskLevel = RiskLevel.NONE
    children: tuple[Row, ...] = ()
    chosen: bool | None = None
    """Whether the row is ticked; ``None`` if it offers no choice."""
    removes: PredictedEffect | None = None
    is_setting: bool = False


@dataclass(frozen=True, slots=True)
class Outline:
    losses: Sequence[str]
    warnings: Sequence[str]
    rows: Sequence[Row]
    """Removals, then the others, worst first."""
    sentences: Sequence[str] = ()
    """What the rows do not say."""
    leads: bool = False
    """Whether the sentences describe a loss or an opened port, and so come before the rows."""
    downtime: str = ""
    facts: Sequence[tuple[str, str]] = ()


def outline(plan: Plan, snapshot: Snapshot, *, full: bool = False) -> Outline:
    """With ``full``, the result keeps the text that repeats its rows."""
    losses = [*([plan.refusal.message] if plan.refusal else ()), *map(format_diagnostic, plan.errors)]
    losses += dict.fromkeys(plan.losses)
    warnings = [f"Instead, {step}" for step in plan.refusal.alternatives] if plan.refusal else []
    warnings += sorted(plan.lesser_warnings, key=plan.footnotes.__contains__)
    if plan.drain is not None and not full:
        losses += plan.drain.losses()
    omitted = set(() if full else plan.asides)
    rows = [*_quorum(plan), *_moves(plan, snapshot, full), *_settings(plan, snapshot), *_objects(plan, snapshot)]
    rows = sorted(rows, key=lambda row: (not row.removes, -row.risk))
    # These keep their order when the user changes one of them.
    rows = [Row(row.name, row.now, row.after, row.note, row.risk) for row in plan.rows] or rows
    removes = plan.compiled is not None and any(step.method == "DELETE" for step in plan.compiled.writes)
    return Outline(
        losses,
        [text for text in warnings if text not in omitted],
        rows,
        [text for text in (*plan.main, *plan.notes) if text not in omitted],
        any(effect.action is Action.EXPOSE for effect in plan.effects) if plan.services else removes,
        "" if plan.rows else _downtime(plan, snapshot),
        [(label, text) for label, text in plan.facts if text not in omitted],
    )


def removals(rows: Sequence[Row], names: int) -> Iterator[str]:
    """Counts what the rows remove, and lists about ``names`` objects of each kind."""
    effects = [row.removes for row in rows if row.removes]
    for kind in dict.fromkeys(effect.kind for effect in effects):
        own = [effect for effect in effects if effect.kind == kind]
        text = f"Removes {'up to ' * any(not effect.certain for effect in own)}{plural(len(own), kind)}"
        text += f" ({_LOST[kind]})" if kind in _LOST and danger_of(own) is RiskLevel.LOSES else ""
        yield f"{text}: {listing([effect.name for effect in own], names + 1)}." if names else f"{text}."


def prune_choice(part: Prepared, freed: Mapping[str, tuple[int, int]], *, names_node: bool) -> Row:
    """Sums up one command of a clean-up. ``freed`` is the node's ``DiskUse.freed``, if it was measured."""
    snapshot, kind = part.snapshot, verb_of(part.plan.request).words[0].replace("builder", "cache")
    removed = [effect for effect in part.plan.effects if (effect.action, effect.kind) == (Action.REMOVE, kind)]
    label = plural(len(removed), f"{'stopped' if kind == 'container' else 'unused'} {kind}")
    note, chosen = _LOST.get(kind, "") if part.plan.risk_level is RiskLevel.LOSES else "", bool(removed)
    if kind == "cache":
        label, note, chosen = "build cache", "builds are slower", freed.get(kind) != (0, 0)
    elif tagged := {image.image_id for image in snapshot.images.values() if image.tags} & {e.id for e in removed}:
        note, chosen = f"{len(tagged)} tagged{note and ', maybe only here'}", not note
    label += f" on {snapshot.node_name(snapshot.node_id)}" * names_node
    now = size(freed[kind][1]) if kind in freed else ""
    return Row(label, now, "removed", note * (chosen or bool(removed)), part.plan.risk_level, chosen=chosen)


def _quorum(plan: Plan) -> Iterator[Row]:
    if plan.quorum is not None:
        sides = plan.quorum.before, plan.quorum.after
        for label, (now, after) in {
            "managers up": [f"{side.reachable} of {side.managers}" for side in sides],
            "needed for quorum": [str(min(side.needed, side.managers)) for side in sides],
            "failures tolerated": [str(side.fault_tolerance) if side.has_quorum else "no quorum" for side in sides],
        }.items():
            yield Row(label, now, after, risk=plan.risk_level)


def _value(value: ChangedValue) -> Row:
    label, (now, after) = value.label, value.sides
    (old, _, old_tag), (new, _, new_tag) = now.rpartition(":"), after.rpartition(":")
    if value.is_member:
        label = label.removesuffix(f" {value.before or value.after}")
    elif value.path[1:] == ("ContainerSpec", "Image") and old and old == new and "/" not in old_tag + new_tag:
        label, now, after = f"{label} tag", old_tag, new_tag
    elif value.path[3:] and value.path[2] in ("Secrets", "Configs") and after == value.after and not value.before:
        file = value.path[3].partition(" ")[2]
        if label.endswith(file):  # otherwise it is redacted
            after = f"{mount_path(value.path[2][:-1], file)}, {after}"
    row = Row(label, now, after, is_setting=True)
    if value.manually_changed:
        return replace(row, note="changed since deploy", risk=RiskLevel.LOSES)
    return row if value.effect is Effect.NONE else replace(row, risk=RiskLevel.STOPS)


def _settings(plan: Plan, snapshot: Snapshot) -> Iterator[Row]:
    for service in plan.services:
        risk = RiskLevel.STOPS if service.stops else RiskLevel.NONE
        values = tuple(sorted(map(_value, service.values), key=lambda row: -row.risk))
        if service.action in (DeployAction.CHANGED, DeployAction.CREATED):
            yield Row(service.name, note=f"{service.action}, {service.tasks}", risk=risk, children=values)
    if plan.services or plan.compiled is None:
        return
    temporary = plan.request.pauses if isinstance(plan.request, AtomicSequence) else 0
    targets, writes = plan.compiled.targets[temporary:], {step.parsed.name: step for step in plan.compiled.writes}
    for target in targets:
        before, rows = as_object(target.before), []
        after = as_object(target.result_of(writes[target.id]) if target.id in writes else target.after) or before
        if target.kind == "service":
            listed = () if targets[1:] else plan.values
            rows = [*map(_value, listed or changed_values(changes(before, after), network_names(snapshot)))]
        for change in json_changes(before, after) if target.kind == "node" else ():
            old, new = (nested(redacted(spec), *change.path) for spec in (before, after))
            label = f"label {change.path[1]}" if change.path[1:] else change.path[0].lower()
            rows.append(Row(label, old or "none", "removed" if new is None else new or "empty", is_setting=True))
        yield from [Row(target.name, children=tuple(rows))] if targets[1:] and rows else rows


def brief_node_names(names: set[str]) -> dict[str, str]:
    """Drops the domain and the leading words that all nodes share, so that a narrow column tells them apart."""
    hosts = {name: name.partition(".")[0] for name in names}
    if len(set(hosts.values())) < len(names) or any(host.isdigit() for host in hosts.values()):
        hosts = {name: name for name in names}
    shared = common_prefix_length(*(host.split("-")[:-2] for host in hosts.values()))
    return {name: "…" * bool(shared) + host.split("-", shared)[-1] for name, host in hosts.items()}


def _moves(plan: Plan, snapshot: Snapshot, full: bool) -> Iterator[Row]:
    if plan.drain is None:
        return
    brief = brief_node_names({node.name for node in (*snapshot.nodes.values(), *plan.drain.nodes)})
    names = {node.id: brief[node.name] for node in plan.drain.nodes}
    for moved in plan.drain.moved:
        now = f"{len(moved.tasks)} on {listing(sorted({names[task.node_id] for task in moved.tasks}), 2)}"
        now = plural(len(moved.tasks), "task") if len(names) == 1 else now
        places = " or ".join(brief.get(name, name) for name in moved.destinations[: 3 if full else 1])
        after = "stopped" if moved.stop_only else "no node" if moved.stranded else f"likely {places}"
        if moved.leaves_data and not moved.stop_only:
            note, risk = "data stays behind", RiskLevel.LOSES
        elif moved.stranded:
            note, risk = "cannot start" if moved.rejected else "stays pending", RiskLevel.LOSES
        elif moved.other_tasks and moved.interruption is not None and moved.interruption.is_outage:
            note, risk = moved.interruption.note, RiskLevel.STOPS
        elif moved.other_tasks:
            note, risk = f"{moved.other_tasks} of {moved.other_tasks + len(moved.tasks)} stay up", RiskLevel.NONE
        else:
            note, risk = "not rescheduled" if moved.stop_only else f"down: {moved.downtime}", RiskLevel.STOPS
        if risk is RiskLevel.LOSES and full and not moved.other_tasks:
            note += f"; down: {moved.downtime}"
        yield Row(moved.service.name, now, after, note, risk)


def _objects(plan: Plan, snapshot: Snapshot) -> Iterator[Row]:
    """Yields the objects that are removed or stopped."""
    effects = [e for e in plan.effects if e.action in _AFTER and e.kind != "task" and not (e.housekeeping or e.missing)]
    networks = {e.name for e in plan.effects if (e.action, e.kind) == (Action.CREATE, "network")}
    unpaused = {e.id for e in plan.effects if e.action is Action.UNPAUSE}
    effects = [e for e in effects if not (e.action is Action.PAUSE and e.id in unpaused)]
    sizes = {image.image_id: size(image.size) for image in snapshot.images.values()}
    for effect in {(e.kind, e.name, e.node, e.owner, e.path): e for e in effects}.values():
        name, now, after = effect.name, sizes.get(effect.id, "exists"), _AFTER[effect.action]
        moves = plan.drain and effect.kind == "container" and effect.recoverable and not effect.certain
        is_warning = effect.replaced or effect.kind == "previous spec"
        if moves or is_warning or (effect.kind == "service" and effect.action is Action.STOP):
            continue
        if effect.kind == "service" and effect.id in snapshot.services:
            now = f"{snapshot.services[effect.id].running} running"
        elif effect.id in snapshot.containers:
            now = snapshot.containers[effect.id].state
        note = _LOST.get(effect.kind, "") if effect.risk_level is RiskLevel.LOSES else ""
        if anonymous := summary.lost_volumes((effect,)):
            name, now, after, note = name[:12], summary.mounted_at(effect), summary.when_deleted(effect), ""
        elif effect.kind == "network" and name in networks:
            yield Row(f"network {name}", now, "recreated", risk=RiskLevel.STOPS)
            continue
        elif effect.action is Action.RESTART and not (effect.certain or effect.id):  # a recovery
            service = next((each for each in snapshot.services.values() if each.name == name), None)
            now, after = (f"{service.running} running", "started again") if service else ("", "may be started")
        elif not effect.certain:
            after = f"may be {after}"
        removes = effect if effect.action is Action.REMOVE and not anonymous else None  # those have a warning
        yield Row(f"{effect.kind} {name}", now, after, note, effect.risk_level, removes=removes)


def _downtime(plan: Plan, snapshot: Snapshot) -> str:
    """Says which services are left without a running task; empty if no running task is known to stop."""
    effects = plan.effects
    ending = {e.id: e for e in effects if e.certain and summary.may_stop((e,)) and e.id in snapshot.tasks}
    updated = {e.id for e in effects if (e.action, e.kind) == (Action.CHANGE, "service")}
    stopped, interrupted, affected = list[str](), list[str](), False
    for id in {snapshot.tasks[id].service_id for id in ending} & snapshot.services.keys():
        running = [task.id for task in relations(snapshot).tasks_of(id) if task.is_up]
        service, own = snapshot.services[id], [ending[task] for task in running if task in ending]
        if service.is_job or not own:
            continue
        affected, counts = True, Counter(effect.action for effect in own)
        config = next((effect.rollout for effect in own if effect.rollout), None)
        at_once = (config.parallelism if config else int(id in updated)) or len(own)
        overlaps = config is not None and config.order == "start-first"
        if len(own) == len(running) and counts[Action.REPLACE] <= (0 if overlaps else at_once):
            returns = any(effect.starts_task and effect.owner == service.name for effect in effects)
            (interrupted if returns else stopped).append(service.name)
    parts = [
        f"{f'{len(names)} services are' if names[1:] else f'{names[0]} is'} down {until}"
        for names, until in ((stopped, "indefinitely"), (interrupted, "until a new task runs"))
        if names
    ]
    if not parts and plan.drain is not None and plan.drain.interrupts_requests:
        return "some requests fail, although the services keep running"
    return "; ".join(parts) or "none expected" * affected


def with_choices(whole: Outline, rows: Sequence[Row]) -> Outline:
    """Replaces the description of a batch with one row per command."""
    shown = [row if row.chosen else replace(row, after="kept") for row in rows]
    return Outline(whole.losses, whole.warnings, shown, downtime=whole.downtime)
