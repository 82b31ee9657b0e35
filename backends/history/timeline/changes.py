"""Combines the updates of a stack's services into one deploy on the timeline.

Two sources supply further details: revisions and the journal.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from backends.change.run.journal import ChangeStatus, JournalEntry
from backends.history.timeline.incident import Incident, IncidentKind, Observation, in_each_tense
from backends.history.timeline.past import TOLERANCE, Past, runs
from backends.history.timeline.sources import StackRevision
from backends.model import Key, Kind
from backends.util.wording import plural

#: Maximum seconds between the service updates of one ``docker stack deploy``.
_ONE_DEPLOY = 5.0
#: A stack revision is saved at the end of its deploy, which may have waited this many seconds for dependencies.
_LONGEST_DEPLOY = 1800.0
_NOT_APPLIED = (ChangeStatus.CANCELLED, ChangeStatus.DRY, ChangeStatus.REFUSED, ChangeStatus.CONFLICT)
_REQUESTED = (IncidentKind.DEPLOY, IncidentKind.ROLLBACK, IncidentKind.NODE_DRAINED)
_MAX_SERVICES = 4


def fold_stacks(past: Past, incidents: Sequence[Incident]) -> list[Incident]:
    """Merges the service updates that belong to one stack deploy into a single incident.

    Each item of ``incidents`` is an update of one service. Failed updates and rollbacks stay separate incidents.
    """
    by_stack: dict[str, list[Incident]] = defaultdict(list)
    result: list[Incident] = []
    for incident in incidents:
        service = past.services.get(incident.lanes[0].id)
        is_plain = incident.kind is IncidentKind.DEPLOY and incident.severity == "chg"
        (by_stack[service.stack] if service and service.stack and is_plain else result).append(incident)
    for revision in sorted(past.sources.revisions, key=lambda revision: revision.created):
        created = past.swarm_time(revision.created) or 0.0
        latest: dict[Key, Incident] = {}
        for incident in sorted(by_stack[revision.stack], key=lambda incident: incident.start):
            is_changed = revision.changes is None or past.names[incident.lanes[0]] in revision.changes
            earliest = created - (_ONE_DEPLOY if revision.changes is None else _LONGEST_DEPLOY)
            if is_changed and earliest <= incident.start <= created + TOLERANCE:
                latest[incident.lanes[0]] = incident
        by_stack[revision.stack] = [each for each in by_stack[revision.stack] if latest.get(each.lanes[0]) is not each]
        result.append(_revision_incident(past, revision, created, list(latest.values())))
    for stack, updates in by_stack.items():
        for run in runs(updates, lambda incident: incident.start, _ONE_DEPLOY):
            lanes = tuple(dict.fromkeys(incident.lanes[0] for incident in run))
            if len(lanes) == 1:
                result += run
                continue
            verb = "removed" if all(incident.is_removal for incident in run) else "deployed"
            title = f"{plural(len(lanes), 'service')} of stack {stack} were {verb}"
            changes = _shortened([*map(_one_line, run)])
            evidence = tuple(seen for incident in run for seen in incident.evidence)
            result.append(
                replace(
                    run[0],
                    is_creation=False,
                    end=_end(run),
                    title=title,
                    changes=changes,
                    lanes=lanes,
                    evidence=evidence,
                )
            )
    return result


def _one_line(update: Incident) -> str:
    return in_each_tense(
        update.title, lambda title: f"{title}: {', '.join(update.changes)}" if update.changes else title
    )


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
        start=min([created, *(update.start for update in updates)]),
        end=created,
        title=f"stack {revision.stack} {verb}{by} (revision {revision.number}{failed})",
        changes=_shortened(changes or [*map(_one_line, updates)]),
        lanes=tuple(each.key for each in services if revision.changes is None or each.name in revision.changes),
        evidence=(*evidence, *(seen for update in updates for seen in update.evidence)),
    )
    return replace(incident, end=_end([incident, *updates]))


def with_journal(past: Past, incidents: Sequence[Incident]) -> list[Incident]:
    """Adds the commands from dnet-tui's journal to the timeline.

    If a command caused one of the timeline's entries (``incidents``), the command is added to that entry's evidence.
    Any other command gets an entry of its own.
    """
    result = list(incidents)
    requested: dict[Key, list[int]] = defaultdict(list)
    for index, incident in enumerate(result):
        if incident.kind in _REQUESTED:
            stack = [Key(Kind.STACK, incident.id.split("/")[1])] if incident.id.startswith("revision/") else []
            for target in (*incident.lanes, *stack):
                requested[target].append(index)
    for entry in _applied(past):
        seen = Observation(at=entry.time, source="journal", text=f"{entry.line} ({entry.detail or entry.outcome})")
        targets = (*entry.keys, Key(Kind.STACK, entry.name)) if entry.noun == Kind.STACK else entry.keys
        indexes = {index for target in targets for index in requested.get(target, ())}
        caused = [
            i for i in indexes if entry.time - TOLERANCE <= result[i].start <= entry.time + entry.seconds + TOLERANCE
        ]
        for index in caused:
            result[index] = replace(result[index], evidence=(*result[index].evidence, seen))
        if not caused:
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
                    evidence=(seen,),
                )
            )
    return result


def _applied(past: Past) -> Iterator[JournalEntry]:
    for entry in past.sources.journal:
        is_applied = entry.partial or entry.outcome not in _NOT_APPLIED
        if is_applied and not entry.is_relay and entry.belongs_to(past.snapshot):
            yield entry
