"""Builds the timeline of incidents from the events, tasks and logs that were read. Does no I/O."""

from __future__ import annotations

import dataclasses
import math
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from functools import cache

from msgspec.structs import replace

from backends.history.timeline.changes import fold_stacks, stack_of, with_journal
from backends.history.timeline.crashes import (
    disk_incidents,
    failure_incidents,
    loop_incident,
    split_loops,
)
from backends.history.timeline.deploys import claim_failed_updates, find_updates, update_incident
from backends.history.timeline.downtime import Downtime, find_downtimes
from backends.history.timeline.failures import find_failures
from backends.history.timeline.gaps import find_gaps
from backends.history.timeline.incident import (
    Incident,
    IncidentKind,
    Lane,
    Observation,
    Timeline,
)
from backends.history.timeline.leaders import leader_incidents
from backends.history.timeline.left_data import data_incidents
from backends.history.timeline.nodes import Episode, claim_failures, episode_incident, find_episodes
from backends.history.timeline.past import TASK_HISTORY, TOLERANCE, Past, chronological, seconds_text
from backends.history.timeline.problems import waiting_incidents, with_problems
from backends.history.timeline.sources import Sources
from backends.model import Key, Kind
from backends.model.snapshot import Caches
from backends.state.mentions import mentioned
from backends.util.redaction import redacted_text
from backends.util.wording import plural, shortened

#: Incidents that start within this many seconds of each other happened at the same time.
_SAME_TIME = 30.0
_MAX_CONCURRENT = _MAX_DOWNTIMES = 3
#: Incidents before and after each one that are checked for a relation to it.
_MAX_COMPARED = 20
#: An incident with much evidence keeps only this many items from the start and from the end.
_FIRST_EVIDENCE, _LAST_EVIDENCE = 15, 25
_MAX_TEXT, _MAX_EVIDENCE_TEXT = 300, 1000
#: Seconds after a drain or a deploy within which its tasks stop.
_STOPPING = 60.0
_LONG_DOWNTIME = 60.0
#: The latest time that can be formatted. An untrusted recording may contain later ones.
_LATEST = 3e10


def fold_timeline(sources: Sources) -> Timeline:
    past = Past(sources)
    failures = find_failures(past)
    leadership = leader_incidents(past)
    episodes = find_episodes(past, [(each.start, math.inf if each.end is None else each.end) for each in leadership])
    updates = find_updates(past)
    disks = list(disk_incidents(past, failures))
    # After a rollback, tasks stop failing. After a paused update they keep failing, so they may also form a crash loop.
    failures = claim_failed_updates([update for update in updates if update.is_rollback], failures)
    loops, others = split_loops(past, claim_failures(episodes, failures))
    paused = [update for update in updates if not update.is_rollback]
    claim_failed_updates(paused, [failure for loop in loops for failure in loop])
    explained = {failure for _, failed in disks for failure in failed}
    others = [failure for failure in claim_failed_updates(paused, others) if failure not in explained]
    incidents = [
        *leadership,
        *(episode_incident(past, episode) for episode in episodes),
        *fold_stacks(past, [update_incident(past, update) for update in updates]),
        *(incident for incident, _ in disks),
        *filter(None, (loop_incident(past, loop) for loop in loops)),
        *failure_incidents(past, others),
        *waiting_incidents(past, {past.successors[task.id].id for episode in episodes for task in episode.moved}),
    ]
    incidents = [incident for incident in with_journal(past, incidents) if _is_in_period(past, incident)]
    incidents.sort(key=lambda incident: (incident.start, incident.id))
    downtimes = find_downtimes(past, episodes, updates)
    incidents = [*map(_presentable, with_problems(past, [*_with_downtimes(past, incidents, downtimes)], updates))]
    incidents += (_presentable(each) for each in data_incidents(past) if _is_in_period(past, each))
    incidents.sort(key=lambda incident: (incident.start, incident.id))
    names = {failure.subject: failure.name for failure in failures if failure.subject.kind is Kind.CONTAINER}
    spans = ((max(start, past.since), min(end, past.until)) for start, end in sources.recorded.spans)
    return Timeline(
        since=past.since,
        until=past.until,
        lanes=tuple(_lanes(past, incidents, episodes, downtimes, names)),
        incidents=tuple(_with_concurrent(past, incidents)),
        gaps=tuple(sorted(find_gaps(past), key=lambda gap: (gap.start, gap.end))),
        recorded=tuple((start, end) for start, end in spans if start <= end),
        pending=sources.pending,
    )


def _is_in_period(past: Past, incident: Incident) -> bool:
    if not 0 <= incident.start <= (incident.end or incident.start) <= _LATEST:
        return False
    if incident.kind in (IncidentKind.NODE_DRAINED, IncidentKind.TASK_PENDING):
        return past.is_in_period(incident.start)
    return incident.start <= past.until and (incident.end is None or incident.end >= past.since)


def _with_downtimes(
    past: Past, incidents: Sequence[Incident], downtimes: Mapping[str, list[Downtime]]
) -> Iterator[Incident]:
    """Yields the incidents, each with the service downtime that it caused added as an effect: ``web was down for 48
    s``.

    A service's downtime is attributed to the service's most recent incident at the start of the downtime.

    If a service was already down when the timeline begins, there may be no earlier incident. A long downtime then
    becomes an incident of its own.
    """
    of_service: dict[str, list[Incident]] = defaultdict(list)
    for incident in incidents:
        for key in incident.lanes:
            of_service[key.id].append(incident)
    caused: dict[str, dict[str, list[Downtime]]] = defaultdict(lambda: defaultdict(list))
    for service_id, periods in downtimes.items():
        candidates = of_service[service_id]
        starts = [incident.start for incident in candidates]
        for period in periods:
            is_long = min(period.end, past.now) - period.start > _LONG_DOWNTIME
            if period.start > past.until:
                break
            if (index := bisect_right(starts, period.start + 0.5) - 1) < 0:
                if is_long and period.start < past.since < period.end:
                    loops = (each for each in candidates if each.kind is IncidentKind.CRASH_LOOP)
                    if loop := next((each for each in loops if each.started_earlier and each.start < period.end), None):
                        caused[loop.id][service_id].append(period)
                    else:
                        yield _earlier_downtime(past, service_id, period)
                continue
            incident = candidates[index]
            is_planned = incident.kind in (IncidentKind.NODE_DRAINED, IncidentKind.TASKS_MOVED)
            last = incident.start + _STOPPING if is_planned else math.inf if incident.end is None else incident.end
            if period.start > last + TOLERANCE:
                continue
            # Between the failures of a loop, only some of the many short downtimes are known.
            is_throughout = period.start <= incident.start + TOLERANCE and period.end >= last
            if incident.kind is not IncidentKind.CRASH_LOOP or is_throughout:
                caused[incident.id][service_id].append(period)
            elif is_long or last < period.end == math.inf:
                caused[incident.id][service_id].append(period._replace(is_exact=False))
    for incident in incidents:
        down = [(past.service_name(id), each) for id, each in caused.get(incident.id, {}).items() if _length(each) >= 1]
        down.sort(key=lambda item: -_length(item[1]))
        more = [f"{len(down) - _MAX_DOWNTIMES} more services were down"] if len(down) > _MAX_DOWNTIMES + 1 else []
        shown = down[:_MAX_DOWNTIMES] if more else down
        now, then = ([_downtime_text(*item, verb) for item in shown] + more for verb in ("is", "was"))
        past_effects = (*(incident.past_effects or incident.effects), *then)
        yield replace(incident, effects=(*incident.effects, *now), past_effects=past_effects) if down else incident


def _length(periods: Sequence[Downtime]) -> float:
    return sum(period.end - period.start for period in periods)


def _downtime_text(name: str, periods: Sequence[Downtime], verb: str) -> str:
    if (seconds := _length(periods)) == math.inf:
        return f"{name} {verb} still down"
    at_least = "" if all(period.is_exact for period in periods) else "at least "
    return f"{name} was down for {at_least}{seconds_text(seconds)}"


def _earlier_downtime(past: Past, service_id: str, period: Downtime) -> Incident:
    ended = (task for task in past.tasks_of[service_id] if task.is_over)
    return Incident(
        id=f"service-down/{service_id}/{int(period.start)}",
        kind=IncidentKind.SERVICE_DOWN,
        severity="warn",
        start=period.start,
        end=None if period.end == math.inf else period.end,
        started_earlier=not period.is_exact,
        title=_downtime_text(past.service_name(service_id), [period], "is"),
        past_title=_downtime_text(past.service_name(service_id), [period], "was"),
        lanes=(Key(Kind.SERVICE, service_id),),
        evidence=tuple(past.task_observation(task) for task in ended if past.ended(task) >= period.start - TOLERANCE),
    )


def _safe(text: str) -> str:
    return text and shortened(redacted_text(text), _MAX_TEXT)


def _safe_observation(seen: Observation) -> Observation:
    """Redacts secrets from a piece of an incident's evidence, and truncates its text.

    Redacting is slow, so it is skipped for text from the task history, which ``Past.task_observation`` has already
    redacted.
    """
    text = seen.text if seen.source == TASK_HISTORY else redacted_text(seen.text)
    return replace(seen, text=shortened(text, _MAX_EVIDENCE_TEXT))


def _presentable(incident: Incident) -> Incident:
    """Prepares an incident for display: sorts and limits its evidence, and redacts and truncates its texts."""
    valid = (seen for seen in dict.fromkeys(incident.evidence) if 0 <= seen.at <= _LATEST)
    evidence = chronological(sorted(valid, key=lambda seen: seen.source), lambda seen: seen.at)
    if (omitted := len(evidence) - _FIRST_EVIDENCE - _LAST_EVIDENCE) > 1:
        text = f"{plural(omitted, 'more observation')} left out"
        evidence[_FIRST_EVIDENCE:-_LAST_EVIDENCE] = [
            Observation(at=evidence[_FIRST_EVIDENCE].at, source="timeline", text=text)
        ]
    return replace(
        incident,
        title=_safe(incident.title),
        past_title=_safe(incident.past_title),
        cause=_safe(incident.cause),
        changes=tuple(map(_safe, incident.changes)),
        effects=tuple(map(_safe, incident.effects)),
        past_effects=tuple(map(_safe, incident.past_effects)),
        evidence=tuple(map(_safe_observation, evidence)),
    )


def _with_concurrent(past: Past, incidents: Sequence[Incident]) -> Iterator[Incident]:
    """Yields the incidents, with ``concurrent`` set to the titles of related ones that began at about the same time.

    Routine changes, and incidents whose start time is uncertain, are yielded unchanged.
    """
    starts = [incident.start for incident in incidents]
    snapshot = dataclasses.replace(past.snapshot, caches=Caches())  # the cluster's caches belong to another thread
    named = cache(lambda id: {each.service.key for each in mentioned(past.services[id], snapshot)})

    def concerns(incident: Incident, other: Incident) -> bool:
        if incident.kind is IncidentKind.QUORUM_LOST or not (incident.lanes and other.lanes):
            return incident.kind is IncidentKind.QUORUM_LOST
        subject, service = incident.lanes[0], past.services.get(incident.lanes[0].id)
        # Two services are not related just because they fail on the same node, unless it lacks memory.
        keys = set(incident.lanes) if incident.kind is IncidentKind.OOM_KILL else {subject}
        if not keys.isdisjoint(other.lanes) or subject.kind is other.lanes[0].kind is Kind.NODE:
            return True
        is_same_stack = service and service.stack and service.stack == stack_of(past, other.lanes[0])
        return bool(is_same_stack or (service and named(service.id).intersection(other.lanes)))

    for index, incident in enumerate(incidents):
        if incident.severity == "chg" or incident.started_earlier:
            yield incident
            continue
        first = max(bisect_left(starts, incident.start - _SAME_TIME), index - _MAX_COMPARED)
        last = min(bisect_right(starts, incident.start + _SAME_TIME), index + _MAX_COMPARED + 1)
        near = [other for other in incidents[first:last] if other is not incident and not other.started_earlier]
        near = [other for other in near if other.lanes[:1] != incident.lanes[:1] or not other.is_creation]
        near = [other for other in near if concerns(incident, other) or concerns(other, incident)]
        near.sort(key=lambda other: abs(other.start - incident.start))
        yield replace(incident, concurrent=tuple(other.title for other in near[:_MAX_CONCURRENT]))


def _lanes(
    past: Past,
    incidents: Sequence[Incident],
    episodes: Sequence[Episode],
    downtimes: Mapping[str, list[Downtime]],
    container_names: Mapping[Key, str],
) -> Iterator[Lane]:
    outages = defaultdict(list, {id: [period[:2] for period in periods] for id, periods in downtimes.items()})
    for episode in episodes:
        if episode.down is not None:
            outages[episode.node_id].append(episode.down)
    keys = {key for incident in incidents for key in incident.lanes}
    keys |= {Key(Kind.NODE, id) for id in (*past.sources.nodes, *past.snapshot.nodes)}
    keys |= {service.key for service in past.services.values() if not service.is_one_off}
    names = {
        key: past.service_name(key.id)
        if key.kind is Kind.SERVICE
        else container_names.get(key) or past.names.get(key) or key.id[:12]
        for key in keys
    }
    creations = {event.id: event.at for event in past.events["service"] if event.action == "create"}
    order = (Kind.NODE, Kind.SERVICE, Kind.CONTAINER)
    for key in sorted(keys, key=lambda key: (order.index(key.kind), names[key], key.id)):
        item = past.nodes.get(key.id) or past.services.get(key.id)
        periods = ((max(start, past.since), min(end, past.until)) for start, end in sorted(outages[key.id]))
        yield Lane(
            key=key,
            name=names[key],
            created=past.swarm_time(item.created) if item is not None else creations.get(key.id),
            outages=tuple((start, end) for start, end in periods if start < end),
        )
