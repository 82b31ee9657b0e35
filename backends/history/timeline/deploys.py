"""Finds the updates and rollbacks of services, with what each of them changed."""

from __future__ import annotations

import math
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import NamedTuple

from backends.change.service.changes import IMAGE, REPLICAS
from backends.history.timeline.crashes import evidence_of, is_unexplained_kill, reasons_of
from backends.history.timeline.failures import Failure
from backends.history.timeline.incident import Incident, IncidentKind, Observation
from backends.history.timeline.leaders import dispatcher_starts
from backends.history.timeline.log_messages import Topic
from backends.history.timeline.past import RECORDING, TOLERANCE, Past
from backends.history.timeline.past_change import PastChange, of_image, of_recorded, of_replicas, settings_of, text_of
from backends.model import Key, Kind, Service
from backends.state.severity import Severity

#: Matches the name of a temporary copy of a service made by dnet-tui. After its removal, only the name identifies it,
#: because service events do not include labels.
_COPY = re.compile(r".+-copy-[0-9a-f]{6}")
#: Seconds within which two sources report the same step of an update.
_SAME_STEP = 0.5
#: Seconds around an election in which the new leader may touch a service's ``UpdatedAt`` without changing its spec.
_TAKEOVER = 30.0
_MAX_CHANGES = 4
#: Part of Swarm's status message ``manually requested rollback``.
_MANUAL_ROLLBACK = "requested"
_ENDS = ("completed", "paused", "rollback_completed", "rollback_paused")


class _UpdateStep(NamedTuple):
    at: float
    state: str
    """The service's ``UpdateStatus.State``, or ``created``, ``removed`` or ``changed``.

    ``replaced`` means that one of its tasks was replaced by a task with a different spec.
    """
    changes: tuple[PastChange, ...]
    observation: Observation
    earliest: float | None = None
    """If the service changed while the recorder was not running, the time at which the recording stopped.

    ``changes`` may then be the combined result of several updates.
    """
    is_manual_rollback: bool = False
    replaced_created: float = 0.0
    """When the replaced task was created."""
    undone: tuple[PastChange, ...] = ()
    """``changes`` in the other direction, for a replaced task."""


@dataclass(slots=True, kw_only=True)
class PastUpdate:
    service_id: str
    start: float
    end: float
    state: str
    rollback_at: float | None = None
    is_manual_rollback: bool = False
    started_earlier: bool = False
    changes: dict[PastChange, None] = field(default_factory=dict)
    failures: list[Failure] = field(default_factory=list)
    evidence: list[Observation] = field(default_factory=list)

    @property
    def is_rollback(self) -> bool:
        return self.state.startswith("rollback")


def find_updates(past: Past) -> list[PastUpdate]:
    steps: dict[str, list[_UpdateStep]] = defaultdict(list)
    for source in (_from_events, _from_recording, _from_tasks, _from_services):
        for service_id, step in source(past):
            steps[service_id].append(step)
    updates = []
    for service_id, of_service in steps.items():
        if service_id not in past.own and (
            service_id in past.services or not _COPY.fullmatch(past.service_name(service_id))
        ):
            updates += _fold(past, service_id, sorted(of_service, key=lambda step: step.at))
    return updates


def _from_events(past: Past) -> Iterator[tuple[str, _UpdateStep]]:
    for event in past.events["service"]:
        values = event.attributes
        changes = []
        if "image.new" in values:
            changes.append(of_image(values.get("image.old", ""), values["image.new"]))
        if "replicas.new" in values:
            changes.append(of_replicas(values.get("replicas.old", ""), values["replicas.new"]))
        state = {"create": "created", "remove": "removed"}.get(event.action) or values.get("updatestate.new", "")
        if state or changes:
            yield event.id, _UpdateStep(event.at, state or "changed", tuple(changes), past.event_observation(event))


def _status_steps(past: Past, service: Service, source: str) -> Iterator[tuple[str, _UpdateStep]]:
    def step(at: float, state: str, text: str, is_manual: bool = False) -> tuple[str, _UpdateStep]:
        seen = Observation(at=at, source=source, text=f"{service.name}: {text}")
        return service.id, _UpdateStep(at, state, (), seen, is_manual_rollback=is_manual)

    if (created := past.swarm_time(service.created)) is not None:
        yield step(created, "created", "created")
    status = service.update
    if status is None or (started := past.swarm_time(status.started)) is None:
        return
    # An automatic rollback discards the previous spec, and keeps the start time of the update.
    is_manual = service.is_rolled_back and bool(service.previous_image)
    yield step(
        started,
        "rollback_started" if is_manual else "updating",
        "rollback requested" if is_manual else "update started",
        is_manual,
    )
    if status.state != "updating" and not (is_manual and status.state == "rollback_started"):
        ended = past.swarm_time(status.completed or service.updated) or started
        yield step(
            max(started, ended), status.state, status.message or status.state, _MANUAL_ROLLBACK in status.message
        )


def _from_recording(past: Past) -> Iterator[tuple[str, _UpdateStep]]:
    previous: dict[str, Service] = {}
    for at, service in past.sources.recorded.services:
        old, previous[service.id] = previous.get(service.id), service
        if old is None or old.update != service.update:
            yield from _status_steps(past, service, RECORDING)
        if old is None or old.version == service.version or (service.is_rolled_back and not service.previous_image):
            continue
        if changes := tuple(of_recorded(old, service)):
            is_new_update = service.update is not None and (
                old.update is None or old.update.started != service.update.started
            )
            time = (
                past.swarm_time(service.update.started if service.update and is_new_update else service.updated) or at
            )
            gaps = ((end, start) for (_, end), (start, _) in pairwise(past.sources.recorded.spans))
            earliest = next((end for end, start in gaps if time < start <= at), None)
            text = f"{service.name}: {text_of(changes)}{'' if earliest is None else ', during a recording gap'}"
            seen = Observation(at=time, source=RECORDING, text=text)
            yield service.id, _UpdateStep(time, "changed", changes, seen, earliest)


def _from_tasks(past: Past) -> Iterator[tuple[str, _UpdateStep]]:
    listed = {task.id for task in past.sources.tasks}
    for slot in past.slots.values():
        for old, new in pairwise(slot):
            # If ``old`` is known only from the recording, ``task_changes`` compared ``new`` with a different task.
            changes = past.sources.task_changes.get(new.id) if old.id in listed else None
            undone = past.sources.undone_changes.get(new.id, ())
            if changes is None and old.image != new.image:
                changes, undone = (of_image(old.image, new.image),), (of_image(new.image, old.image),)
            if changes and new.created is not None and not past.has_lost_successor(old):
                seen = past.task_observation(new, f"was created with {text_of(changes)}", new.created)
                step = _UpdateStep(
                    new.created, "replaced", changes, seen, replaced_created=old.created or 0.0, undone=undone
                )
                yield new.service_id, step


def _from_services(past: Past) -> Iterator[tuple[str, _UpdateStep]]:
    takeovers = [seen.at for seen in dispatcher_starts(past)] + [line.at for line in past.logged[Topic.ELECTED]]
    node_updates = [
        past.swarm_time(node.updated) or 0.0 for node in past.snapshot.nodes.values() if node.state == "ready"
    ]
    takeovers += [min(node_updates)] if node_updates else []  # a new leader rewrites all nodes too
    # An update event reports a new replica count or image, though no other changes. Without them, neither changed.
    is_bare: dict[tuple[str, int], bool] = {}
    for event in past.events["service"]:
        is_plain = event.action == "update" and not any(name.endswith(".new") for name in event.attributes)
        for second in (-1, 0, 1):
            key = event.id, round(event.at) + second
            is_bare[key] = is_plain and is_bare.get(key, True)
    new_tasks = {(task.service_id, round(task.created or 0.0)) for task in past.tasks.values()}
    for service in past.snapshot.services.values():
        yield from _status_steps(past, service, "service")
        changes = past.sources.spec_changes.get(service.id)
        at = past.swarm_time(service.update.started if service.update else service.updated)
        if not changes or at is None:
            continue
        if service.update is None and is_bare.get((service.id, round(at))) and settings_of(changes) & {REPLICAS, IMAGE}:
            continue
        has_new_task = any((service.id, round(at) + second) in new_tasks for second in (0, 1))
        if service.update or has_new_task or not any(abs(at - takeover) < _TAKEOVER for takeover in takeovers):
            text = f"{service.name} differs from its previous spec: {text_of(changes)}"
            yield service.id, _UpdateStep(at, "changed", changes, Observation(at=at, source="service", text=text))


def _fold(past: Past, service_id: str, steps: Sequence[_UpdateStep]) -> list[PastUpdate]:
    updates: list[PastUpdate] = []
    for step in steps:
        if step.state == "replaced" or step.earliest is not None:
            continue
        update = updates[-1] if updates else None
        if update is None or not _continues(update, step):
            update = PastUpdate(service_id=service_id, start=step.at, end=step.at, state=step.state)
            updates.append(update)
        if step.state == "rollback_started" and update.rollback_at is None:
            update.rollback_at, update.is_manual_rollback = step.at, update.state != "updating"
        if step.state != "changed" and not (update.state in _ENDS and step.state not in _ENDS):
            update.end = update.end if update.state == step.state else step.at
            update.state = step.state
        if step.at - update.start <= _SAME_STEP:
            _add_changes(update, step.changes)
        update.evidence.append(step.observation)
    for step in steps:
        if step.state == "replaced":
            _add_replacement(updates, service_id, step)
    for step in steps:
        if step.earliest is not None:
            _add_unrecorded(updates, service_id, step, step.earliest)
    service = past.snapshot.services.get(service_id)
    for update in updates:
        is_current = update is updates[-1] and service and service.update and service.update.state == update.state
        if update.state in ("updating", "rollback_started") and is_current:
            update.end = math.inf
    return updates


def _continues(update: PastUpdate, step: _UpdateStep) -> bool:
    if step.state in ("created", "removed") or update.state in ("created", "removed"):
        return step.state == update.state
    if step.state in ("changed", "updating"):
        return step.at - update.start <= _SAME_STEP
    if step.state == update.state or abs(step.at - update.end) <= _SAME_STEP:
        return step.state != "rollback_started" or step.at - update.end <= _SAME_STEP
    if step.state == "rollback_started":
        return update.state == "updating" and not step.is_manual_rollback
    return update.state not in _ENDS


def _add_changes(update: PastUpdate, changes: Sequence[PastChange]) -> None:
    """Adds descriptions of changes to a service update, skipping fields that are already described.

    A detailed description, such as ``env A added``, replaces a vague one, such as ``env changed``.
    """
    described = settings_of(changes)
    kept = [change for change in update.changes if not (change.is_vague and change.setting in described)]
    known = settings_of(kept)
    update.changes = dict.fromkeys((*kept, *(change for change in changes if change.setting not in known)))


def _add_replacement(updates: list[PastUpdate], service_id: str, step: _UpdateStep) -> None:
    """Attributes a task replacement to the service update that caused it.

    ``step`` records that a task was replaced by a task with a different spec. The cause is normally the latest earlier
    update. If that update had already finished and made different changes, a new update is inserted into ``updates``.
    """
    earlier = [update for update in updates if update.start <= step.at + _SAME_STEP]
    update = earlier[-1] if earlier else None
    if update is not None and update.state not in ("created", "removed"):
        is_running = update.state in ("updating", "rollback_started") or step.at <= update.end + TOLERANCE
        if update.is_rollback and not update.is_manual_rollback and (is_running or step.at <= update.end + _TAKEOVER):
            if not any(seen.source == step.observation.source for seen in update.evidence):
                # Swarm keeps only a slot's last few tasks, so the first known replacement may be the rollback itself.
                is_undo = step.replaced_created >= update.start
                _add_changes(update, step.undone if is_undo else step.changes)
            update.evidence.append(step.observation)
            return
        if is_running or set(step.changes) <= update.changes.keys():
            _add_changes(update, step.changes)
            update.end = max(update.end, step.at) if update.state == "replaced" else update.end
            update.evidence.append(step.observation)
            return
    changes, evidence = dict.fromkeys(step.changes), [step.observation]
    update = PastUpdate(
        service_id=service_id, start=step.at, end=step.at, state="replaced", changes=changes, evidence=evidence
    )
    updates.insert(len(earlier), update)


def _add_unrecorded(updates: list[PastUpdate], service_id: str, step: _UpdateStep, earliest: float) -> None:
    """Adds to ``updates`` the changes that were made to a service while ``dnet-tui record`` was not running.

    ``step`` holds the changes that were noticed when recording resumed. ``earliest`` is the time at which recording had
    stopped. Changes that a known update already explains are skipped.
    """
    earlier = [update for update in updates if update.start <= step.at + _SAME_STEP]
    known = settings_of(change for update in earlier if update.start >= earliest for change in update.changes)
    if changes := [change for change in step.changes if change.setting not in known]:
        if not earlier or earlier[-1].start < step.at - _SAME_STEP or earlier[-1].changes:
            earlier.append(PastUpdate(service_id=service_id, start=step.at, end=step.at, state="changed"))
            updates.insert(len(earlier) - 1, earlier[-1])
        update = earlier[-1]
        update.changes, update.started_earlier = dict.fromkeys(changes), True
        update.evidence.append(step.observation)


def claim_failed_updates(updates: Iterable[PastUpdate], failures: Iterable[Failure]) -> list[Failure]:
    """Attaches task failures to the failed service updates that caused them. Returns the remaining failures.

    An update has failed if Swarm paused it or rolled it back automatically. A task's failure belongs to the update that
    created the task.
    """
    failed: dict[str, list[PastUpdate]] = defaultdict(list)
    for update in updates:
        if update.state == "paused" or (update.is_rollback and not update.is_manual_rollback):
            failed[update.service_id].append(update)
    others = []
    for failure in failures:
        created = failure.task.created if failure.task and failure.task.created else failure.at
        for update in () if failure.is_expected else failed.get(failure.subject.id, ()):
            last = update.rollback_at or update.end
            if update.start - _SAME_STEP <= created <= last and failure.at <= last + TOLERANCE:
                update.failures.append(failure)
                break
        else:
            others.append(failure)
    return others


def changes_text(changes: Sequence[str]) -> tuple[str, ...]:
    rest = len(changes) - _MAX_CHANGES
    return (*changes[:_MAX_CHANGES], f"{rest} more changes") if rest > 1 else tuple(changes)


def update_incident(past: Past, update: PastUpdate) -> Incident:
    name = past.service_name(update.service_id)
    is_ongoing, changes = update.end == math.inf, list(update.changes)
    severity: Severity = "chg"
    past_title = ""
    if update.is_rollback:
        subject = name if update.is_manual_rollback else f"a deploy of {name}"
        title = f"{subject} is being rolled back" if is_ongoing else f"{subject} was rolled back"
        severity, past_title = "warn", f"{subject} was being rolled back"
        if update.state == "rollback_paused":
            title, severity = f"the rollback of {name} was paused", "err"
    elif update.state == "paused":
        title, severity = f"a deploy of {name} failed and was paused", "err"
    elif update.state in ("created", "removed"):
        title = f"{name} was {update.state}"
    elif settings_of(changes) == {REPLICAS}:
        title = f"{name} was scaled"
    else:
        past_title = f"{name} was being updated"
        title = f"{name} is being updated" if is_ongoing else f"{name} was updated"
    reasons = reasons_of(update.failures)
    failed = "a new task" if len(update.failures) == 1 else "new tasks"
    # A new leader may have rewritten the service since.
    may_be_rewrite = update.state == "changed" and all(seen.source == "service" for seen in update.evidence)
    return Incident(
        id=f"update/{update.service_id}/{update.start:.1f}",
        kind=IncidentKind.ROLLBACK if update.is_rollback else IncidentKind.DEPLOY,
        severity="err" if update.failures else severity,
        start=update.start,
        end=None if is_ongoing else update.end,
        started_earlier=update.started_earlier or may_be_rewrite,
        title=title,
        past_title=past_title,
        is_creation=update.state == "created",
        is_removal=update.state == "removed",
        is_unexplained_kill=is_unexplained_kill(update.failures),
        cause=f"{failed} failed{f' ({reasons})' if reasons else ''}" if update.failures else "",
        changes=changes_text([change.text for change in changes]),
        lanes=(Key(Kind.SERVICE, update.service_id),),
        evidence=(*update.evidence, *evidence_of(update.failures)),
    )
