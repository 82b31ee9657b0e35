"""Decides what is news: one message when an incident begins, and one when it has ended."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from backends.model import Snapshot
from backends.operations.notify.symptoms import Ending, Gravity, Subject, Symptom, ending_of
from backends.state.alarms import REFIRE_DELAY, Rule

#: Seconds for which a problem must be gone to count as resolved: the first time, and after each return.
QUIET_PERIODS = (REFIRE_DELAY, 900.0, 3600.0)
#: A problem that returns within this many seconds of its recovery message is flapping.
FLAP_MEMORY = 3600.0
#: A problem belongs to an outage if it begins between this many seconds before and after it.
_BEFORE, _AFTER = 30.0, 120.0
#: Seconds after the end of an outage in which the services that failed with it may recover.
CATCH_UP = 300.0
#: The most incidents that begin in one round, since each needs a diagnosis.
MAX_NEW = 8


class Watched(Struct, frozen=True):
    subject: Subject
    fine_since: float | None = None


class OpenIncident(Struct, frozen=True, kw_only=True):
    """An incident whose message has been queued."""

    lead: Watched
    gravity: Gravity
    since: float
    returns: int = 0
    """How often it has come back soon after a recovery."""
    followers: tuple[Watched, ...] = ()
    """What failed with a node or the quorum."""

    @property
    def quiet_period(self) -> float:
        return QUIET_PERIODS[min(self.returns, len(QUIET_PERIODS) - 1)]

    @property
    def subjects(self) -> list[Subject]:
        return [each.subject for each in (self.lead, *self.followers)]


class IncidentLog(Struct, frozen=True):
    open: tuple[OpenIncident, ...] = ()
    ended: dict[str, tuple[float, int]] = {}
    """By subject ID: when its last incident ended, and that incident's ``returns``."""


class ProblemNews(Struct, frozen=True):
    incident: OpenIncident
    symptom: Symptom


class RecoveryNews(Struct, frozen=True):
    incident: OpenIncident
    ending: Ending
    still_failing: tuple[str, ...]


type IncidentNews = ProblemNews | RecoveryNews


def without_muted(log: IncidentLog, rules: Sequence[Rule]) -> IncidentLog:
    """Forgets the incidents whose rule has been turned off since. Their alarms are gone, but that is no recovery."""

    def is_watched(subject: Subject) -> bool:
        return any(rule.id == subject.rule and not rule.excludes(subject.name) for rule in rules)

    return replace(log, open=tuple(each for each in log.open if is_watched(each.lead.subject)))


def advance_incidents(
    log: IncidentLog, symptoms: Mapping[str, Symptom], snapshot: Snapshot, now: float
) -> tuple[IncidentLog, list[IncidentNews]]:
    """Returns the new log, and what to tell."""
    news: list[IncidentNews] = []
    ended = {id: entry for id, entry in log.ended.items() if now - entry[0] < FLAP_MEMORY}
    incidents: list[OpenIncident] = []
    for old in log.open:
        incident = _observed(old, symptoms, snapshot, now)
        subject = incident.lead.subject
        if _has_ended(incident, now) and (ending := ending_of(subject, snapshot, now)):
            ended[subject.id] = (now, incident.returns)
            if incident.gravity > Gravity.EVENT:
                failing = (each.subject.name for each in incident.followers if each.subject.id in symptoms)
                news.append(RecoveryNews(incident, ending, tuple(failing)))
            continue
        symptom = symptoms.get(subject.id)
        if symptom is not None and symptom.due is not None and symptom.due > incident.gravity:
            incident = replace(incident, lead=Watched(symptom.subject), gravity=symptom.due)
            news.append(ProblemNews(incident, symptom))
        incidents.append(incident)

    known = {subject.id for incident in incidents for subject in incident.subjects}
    untold = {id: symptom for id, symptom in symptoms.items() if id not in known}
    for at, incident in enumerate(incidents):
        if incident.lead.subject.is_outage:
            late = [untold.pop(id) for id, symptom in [*untold.items()] if _joins_late(symptom, incident)]
            incidents[at] = replace(incident, followers=(*incident.followers, *(Watched(s.subject) for s in late)))
    for symptom in sorted(untold.values(), key=_precedence):
        subject = symptom.subject
        if subject.id not in untold or len(news) >= MAX_NEW:
            continue
        del untold[subject.id]
        # An outage that is not due yet holds back what it explains.
        others = [*untold.items()] if subject.is_outage else []
        followers = [untold.pop(id) for id, other in others if _follows(other, symptom)]
        if symptom.due is not None:
            incident = OpenIncident(
                lead=Watched(subject),
                gravity=symptom.gravity,
                since=symptom.alarm.since,
                returns=ended[subject.id][1] + 1 if subject.id in ended else 0,
                followers=tuple(Watched(each.subject) for each in followers),
            )
            incidents.append(incident)
            news.append(ProblemNews(incident, symptom))
    return IncidentLog(tuple(incidents), ended), news


def _observed(incident: OpenIncident, symptoms: Mapping[str, Symptom], snapshot: Snapshot, now: float) -> OpenIncident:
    """Notes since when each subject is fine. A follower that has recovered leaves, so that its next problem is news."""

    def observed(watched: Watched) -> Watched:
        is_fine = watched.subject.id not in symptoms and ending_of(watched.subject, snapshot, now)
        return Watched(watched.subject, min(watched.fine_since or now, now) if is_fine else None)

    followers = (each for each in map(observed, incident.followers) if _fine_for(each, now) < REFIRE_DELAY)
    return replace(incident, lead=observed(incident.lead), followers=tuple(followers))


def _fine_for(watched: Watched, now: float) -> float:
    return 0.0 if watched.fine_since is None else now - watched.fine_since


def _has_ended(incident: OpenIncident, now: float) -> bool:
    is_catching_up = any(each.fine_since is None for each in incident.followers)
    return _fine_for(incident.lead, now) >= max(incident.quiet_period, CATCH_UP if is_catching_up else 0.0)


def _precedence(symptom: Symptom) -> tuple[bool, bool, float, str]:
    subject = symptom.subject
    return not subject.is_outage, subject.rule != "quorum", symptom.alarm.since, subject.name


def _follows(symptom: Symptom, outage: Symptom) -> bool:
    is_simultaneous = -_BEFORE <= symptom.alarm.since - outage.alarm.since <= _AFTER
    return symptom.may_follow_outage and (is_simultaneous or outage.subject.key.id in symptom.lost_nodes)


def _joins_late(symptom: Symptom, outage: OpenIncident) -> bool:
    """The outage's message does not name a later problem, so mere timing must not hide a lasting one."""
    if symptom.subject.rule == "leader":
        return symptom.alarm.since - outage.since <= _AFTER
    return symptom.may_follow_outage and any(subject.key.id in symptom.lost_nodes for subject in outage.subjects)
