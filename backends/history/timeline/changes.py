"""Combines the updates of a stack's services into one deploy on the timeline.

Two sources supply further details: revisions and the journal.
"""

from __future__ import annotations

import dataclasses
from collections import defaultdict
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from backends.change.run.journal import ChangeStatus, JournalEntry
from backends.history.timeline.incident import Incident, IncidentKind, Observation
from backends.history.timeline.past import TOLERANCE, Past
from backends.history.timeline.sources import StackRevision
from backends.model import Key, Kind
from backends.util.wording import plural

#: Maximum seconds between the service updates of one ``docker stack deploy``, which asks a registry before each.
_ONE_DEPLOY = 20.0
#: A stack revision is saved at the end of its deploy, which may have waited this many seconds for dependencies.
_LONGEST_DEPLOY = 1800.0
_NOT_APPLIED = (ChangeStatus.CANCELLED, ChangeStatus.DRY, ChangeStatus.REFUSED, ChangeStatus.CONFLICT)
_REQUESTED = (IncidentKind.DEPLOY, IncidentKind.ROLLBACK, IncidentKind.NODE_DRAINED)
_RESTARTS = (
    *(IncidentKind.NODE_LOST, IncidentKind.NODE_REBOOTED, IncidentKind.ENGINE_RESTARTED),
    *(IncidentKind.LEADER_CHANGED, IncidentKind.QUORUM_LOST),
)
_MAX_SERVICES = 4


def stack_of(past: Past, key: Key) -> str:
    """Returns the stack of a service. A removed service has lost its labels, so its name decides."""
    if key.id in past.services:
        return past.services[key.id].stack
    name = past.names.get(key, "") if key.kind is Kind.SERVICE else ""
    stacks = (stack for stack in past.stacks if name.startswith(f"{stack}_"))
    return max(stacks, key=len, default=name.partition("_")[0] if "_" in name else "")


def fold_stacks(past: Past, incidents: Sequence[Incident]) -> list[Incident]:
    """Merges the updates of single services that belong to one stack deploy, whether or not they failed."""
    by_stack: dict[str, list[Incident]] = defaultdict(list)
    result: list[Incident] = []
    for incident in sorted(incidents, key=lambda incident: incident.start):
        stack = stack_of(past, incident.lanes[0])
        (by_stack[stack] if stack else result).append(incident)
    commands: dict[str, list[tuple[float, float]]] = defaultdict(list)
    entries = [entry for entry in _applied(past) if entry.noun == Kind.STACK]
    for entry in entries:
        commands[entry.name].append((entry.time, entry.time + entry.seconds))
    for revision in sorted(past.sources.revisions, key=lambda revision: revision.created):
        created = past.swarm_time(revision.created) or 0.0
        earlier = [each for each in by_stack[revision.stack] if each.start <= created + TOLERANCE]
        began = next((start for start, end in commands[revision.stack] if start <= created <= end + TOLERANCE), created)
        if revision.changes is None:
            own = [each for run in _deploys(earlier, ())[-1:] if run[-1].start > created - _ONE_DEPLOY for each in run]
        else:
            latest = {
                past.names.get(each.lanes[0]): each for each in earlier if each.start >= created - _LONGEST_DEPLOY
            }
            own = [each for name, each in latest.items() if name in revision.changes]
        ids = {each.id for each in own} | {each.id for each in earlier if began <= each.start <= created}
        by_stack[revision.stack] = [each for each in by_stack[revision.stack] if each.id not in ids]
        result.append(_revision_incident(past, revision, created, [each for each in earlier if each.id in ids]))
    for stack, updates in by_stack.items():
        for run in _deploys(updates, commands[stack]):
            if (count := len({incident.lanes[0] for incident in run})) == 1:
                result += run
                continue
            verb = "removed" if all(incident.is_removal for incident in run) else _verb(stack, run[0], entries)
            deploy = Incident(
                id=run[0].id,
                kind=IncidentKind.DEPLOY,
                severity="chg",
                start=run[0].start,
                end=run[0].start,
                started_earlier=run[0].started_earlier,
                title=f"{plural(count, 'service')} of stack {stack} were {verb}",
                stack=stack,
            )
            result.append(_with_updates(past, deploy, run))
    return result


def _verb(stack: str, first: Incident, entries: Sequence[JournalEntry]) -> str:
    """Returns what was done to a stack's services, according to the journal."""
    for entry in reversed(entries):
        if entry.name == stack and entry.time - TOLERANCE <= first.start <= entry.time + entry.seconds + TOLERANCE:
            from backends.change.deploy.requests import StackRestart, StackStart, StackStop
            from backends.change.line import parse_line

            verbs: dict[type, str] = {StackStop: "stopped", StackStart: "started", StackRestart: "restarted"}
            return verbs.get(type(parse_line(entry.line)), "deployed")
    return "deployed"


def _deploys(updates: Sequence[Incident], commands: Sequence[tuple[float, float]]) -> list[list[Incident]]:
    """Splits a stack's updates, oldest first, at a pause or where a service repeats, but not within a command."""
    groups: list[list[Incident]] = []
    for update in updates:
        run = groups[-1] if groups else []
        is_next = run and update.start - run[-1].start <= _ONE_DEPLOY and all(update.lanes != one.lanes for one in run)
        if is_next or (run and any(start <= run[-1].start and update.start <= end for start, end in commands)):
            run.append(update)
        else:
            groups.append([update])
    return groups


def _with_updates(past: Past, deploy: Incident, updates: Sequence[Incident]) -> Incident:
    """Adds its services' updates to a deploy. The worst failure gives the kind, the cause and the first lane."""
    failed = sorted((each for each in updates if each.severity != "chg"), key=lambda each: each.severity != "err")
    deploy = replace(
        deploy,
        start=min(each.start for each in (deploy, *updates)),
        end=_end([deploy, *updates]),
        changes=deploy.changes or _shortened([_one_line(past, each) for each in updates]),
        effects=_shortened([each.title for each in failed]),
        past_effects=_shortened([each.past_title if each.end is None else each.title for each in failed]),
        lanes=tuple(dict.fromkeys(key for each in (*failed, deploy, *updates) for key in each.lanes)),
        evidence=tuple(seen for each in (deploy, *updates) for seen in each.evidence),
    )
    if not failed:
        return deploy
    worst = failed[0]
    return replace(
        deploy,
        kind=worst.kind if deploy.kind is IncidentKind.DEPLOY else deploy.kind,
        severity="err" if deploy.severity == "err" else worst.severity,
        cause=worst.cause and f"{past.service_name(worst.lanes[0].id)}: {worst.cause}",
        is_unexplained_kill=worst.is_unexplained_kill,
    )


def _one_line(past: Past, update: Incident) -> str:
    is_done = update.end is not None and update.severity == "chg"
    title = update.title if is_done else f"{past.service_name(update.lanes[0].id)} was changed"
    return f"{title}: {', '.join(update.changes)}" if update.changes else title


def _end(incidents: Sequence[Incident]) -> float | None:
    ends = [incident.end for incident in incidents if incident.end is not None]
    return max(ends) if len(ends) == len(incidents) else None


def _shortened(texts: Sequence[str]) -> tuple[str, ...]:
    if len(texts) <= _MAX_SERVICES:
        return tuple(texts)
    return (*texts[: _MAX_SERVICES - 1], f"{len(texts) - _MAX_SERVICES + 1} more services")


def _revision_incident(past: Past, revision: StackRevision, created: float, updates: Sequence[Incident]) -> Incident:
    by = f" by {revision.user}" if revision.user else ""
    text = (
        f"revision {revision.number} of {revision.stack}, {revision.status}{by}: {revision.command or revision.action}"
    )
    changes = [f"{name}: {', '.join(values)}" for name, values in (revision.changes or {}).items()]
    evidence = [Observation(at=created, source="stack revision", text=line) for line in (text, *changes)]
    services = [service for service in past.services.values() if service.stack == revision.stack]
    is_rollback = bool(revision.restores)
    verb = f"was rolled back to {revision.restores}" if is_rollback else "was deployed"
    failed = ", failed" if revision.status == "failed" else ""
    incident = Incident(
        id=f"revision/{revision.stack}/{revision.number}",
        kind=IncidentKind.ROLLBACK if is_rollback else IncidentKind.DEPLOY,
        severity="err" if revision.status == "failed" else "warn" if is_rollback else "chg",
        start=created,
        end=created,
        title=f"stack {revision.stack} {verb}{by} (revision {revision.number}{failed})",
        changes=_shortened(changes),
        stack=revision.stack,
        lanes=tuple(each.key for each in services if revision.changes is None or each.name in revision.changes),
        evidence=tuple(evidence),
    )
    return _with_updates(past, incident, updates)


def with_journal(past: Past, incidents: Sequence[Incident]) -> list[Incident]:
    """Adds the commands from dnet-tui's journal to the timeline.

    If a command caused one of the timeline's entries (``incidents``), the command is added to that entry's evidence.
    Any other command gets an entry of its own.
    """
    result = list(incidents)
    requested: dict[Key, list[int]] = defaultdict(list)
    for index, incident in enumerate(result):
        if incident.kind in _REQUESTED:
            stack = [Key(Kind.STACK, incident.stack or stack_of(past, incident.lanes[0]))]
            for target in (*incident.lanes, *stack):
                requested[target].append(index)
    replaced: set[int] = set()
    for entry, attempts in _with_recoveries(past):
        seen, *later = (
            Observation(at=each.time, source="journal", text=f"{each.line} ({each.detail or each.outcome})")
            for each in attempts
        )
        targets = (*entry.keys, Key(Kind.STACK, entry.name)) if entry.noun == Kind.STACK else entry.keys
        indexes = {index for target in targets for index in requested.get(target, ())}
        caused = [
            i for i in indexes if entry.time - TOLERANCE <= result[i].start <= entry.time + entry.seconds + TOLERANCE
        ]
        for index in caused:
            result[index] = replace(result[index], evidence=(*result[index].evidence, seen))
        # A procedure is one entry, instead of one for each of its stops and starts.
        steps = sorted(index for index in caused if entry.procedure and result[index].severity == "chg")
        steps += _side_effects(entry, result) if entry.noun == Kind.NODE and entry.procedure else ()
        replaced.update(steps)
        if entry.procedure or not caused:
            result.append(
                Incident(
                    id=f"journal/{entry.id or entry.time}",
                    kind=IncidentKind.CHANGE,
                    severity="chg" if entry.outcome in (ChangeStatus.DONE, ChangeStatus.ACCEPTED) else "warn",
                    start=entry.time,
                    end=entry.time + entry.seconds,
                    title=entry.line,
                    effects=(entry.detail or entry.outcome,) if entry.outcome != ChangeStatus.DONE else (),
                    lanes=tuple(
                        key for key in (*entry.keys, Key(Kind.NODE, entry.node)) if key.id and key in past.names
                    ),
                    evidence=(seen, *later, *(e for index in steps for e in result[index].evidence if e != seen)),
                )
            )
    return [incident for index, incident in enumerate(result) if index not in replaced]


def _with_recoveries(past: Past) -> Iterator[tuple[JournalEntry, list[JournalEntry]]]:
    """Yields each command as one entry that lasts until its last recovery has ended, and the entries that it joins."""
    attempts: dict[object, list[JournalEntry]] = defaultdict(list)
    for number, entry in enumerate(sorted(_applied(past), key=lambda entry: entry.time)):
        attempts[entry.record or number].append(entry)
    for entries in attempts.values():
        first, last = entries[0], entries[-1]
        objects = tuple(dict.fromkeys(text for entry in entries for text in entry.objects))
        seconds = last.time - first.time + last.seconds
        whole = dataclasses.replace(first, objects=objects, outcome=last.outcome, detail=last.detail, seconds=seconds)
        yield whole, entries


def _side_effects(entry: JournalEntry, incidents: Sequence[Incident]) -> Iterator[int]:
    """Yields the indexes of what a drain or maintenance was meant to cause: waits, and one restart of each node."""
    nodes, claimed = {Key(Kind.NODE, id) for id in entry.restarts}, set[tuple[IncidentKind, Key]]()
    for index, incident in sorted(enumerate(incidents), key=lambda pair: pair[1].start):
        if not entry.time - TOLERANCE <= incident.start <= entry.time + entry.seconds + TOLERANCE:
            continue
        # Once the events are lost, an election names no node.
        lanes = incident.lanes or (*nodes,) * (incident.kind is IncidentKind.LEADER_CHANGED)
        if not lanes:
            continue
        subject, is_ours = (incident.kind, lanes[0]), not nodes.isdisjoint(lanes)
        if incident.kind in (IncidentKind.TASK_PENDING, IncidentKind.TASKS_MOVED) and lanes[0] in entry.keys:
            yield index
        elif incident.kind in _RESTARTS and incident.end is not None and is_ours and subject not in claimed:
            claimed.add(subject)
            yield index


def _applied(past: Past) -> Iterator[JournalEntry]:
    for entry in past.sources.journal:
        is_applied = entry.partial or entry.outcome not in _NOT_APPLIED
        if is_applied and not entry.is_relay and entry.belongs_to(past.snapshot):
            if entry.outcome == ChangeStatus.ACCEPTED:
                entry = dataclasses.replace(entry, detail="in progress", seconds=max(0.0, past.now - entry.time))
            yield entry
