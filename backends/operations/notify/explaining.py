"""Turns news into notifications, with the cause and fix that ``why`` finds, and without secrets."""

from __future__ import annotations

import asyncio
import logging

from msgspec.structs import replace

from backends.diagnosis.why.report import WhyEntry, diagnosed, why_entries
from backends.model import Kind, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.operations.notify.incidents import IncidentNews, ProblemNews, RecoveryNews
from backends.operations.notify.notification import Notification, of_alarm
from backends.operations.notify.symptoms import WORKLOAD_RULES, Gravity, Subject
from backends.state.secrets import service_secrets
from backends.util.quoting import command_line
from backends.util.redaction import redacted_text
from backends.util.wording import duration, listing

#: Seconds after which a message is sent without its diagnosis.
DIAGNOSIS_TIMEOUT = 15.0
#: The rules whose alarms ``why`` explains, and each ``WhyEntry.check`` that is about the same problem.
_EXPLAINED: dict[str, tuple[str, ...]] = {
    **dict.fromkeys((*WORKLOAD_RULES, "node-down"), ("", "health")),
    "data": ("data",),
}


async def notification_for(news: IncidentNews, cluster: Cluster, context: str) -> Notification:
    if isinstance(news, RecoveryNews):
        return _recovery(news, context)
    notification = _problem(news, context, cluster.snapshot)
    diagnosing = asyncio.create_task(_with_diagnosis(notification, news.symptom.subject, cluster))
    try:
        # Unlike a timeout, this does not wait for the cancelled diagnosis to clean up.
        await asyncio.wait([diagnosing], timeout=DIAGNOSIS_TIMEOUT)
        return diagnosing.result() if diagnosing.done() and not diagnosing.cancelled() else notification
    finally:
        diagnosing.cancel()


async def _with_diagnosis(notification: Notification, subject: Subject, cluster: Cluster) -> Notification:
    if subject.rule not in _EXPLAINED or subject.key.kind is Kind.ENGINE:
        return notification
    try:
        entries = why_entries(cluster.snapshot, subject.key, cluster.clock())
        own = [each for each in entries if each.key == subject.key and each.check in _EXPLAINED[subject.rule]]
        return _explained(notification, (await diagnosed(cluster, own[:1]))[0]) if own else notification
    except Exception:  # a faulty rule must not stop the message
        logging.getLogger(__name__).exception("diagnosis failed")
        return notification


def _problem(news: ProblemNews, context: str, snapshot: Snapshot) -> Notification:
    incident, subject, alarm = news.incident, news.symptom.subject, news.symptom.alarm
    secrets = service_secrets(snapshot.services.get(subject.key.id), snapshot)
    notification = of_alarm(alarm, context)
    return replace(
        notification,
        status="critical" if incident.gravity is Gravity.CRITICAL else notification.status,
        key=subject.key,
        name=subject.name,
        since=incident.since,
        text=redacted_text(secrets.text(alarm.reason)),
        error=redacted_text(secrets.message(alarm.error)),
        affected=tuple(each.name for each in incident.subjects[1:] if each.rule != "leader"),
        quiet_for=incident.quiet_period if incident.returns and incident.gravity > Gravity.EVENT else 0.0,
    )


def _explained(notification: Notification, entry: WhyEntry) -> Notification:
    """A diagnosis is redacted already. Doing that again could garble its fix."""
    if (diagnosis := entry.diagnosis) is None or not entry.is_problem:
        return notification
    fix = entry.fix
    notes = (
        fix.placeholders and f"Replace {listing(fix.placeholders)} first.",
        diagnosis.retry and f"Then, on {diagnosis.retry.node or 'a manager'}: {diagnosis.retry}",
        fix and fix.warning and f"Warning: {fix.warning}",
    )
    return replace(
        notification,
        detail=redacted_text(entry.status) if entry.key.kind is Kind.SERVICE and not entry.check else "",
        cause=entry.sentence,
        fix=str(fix),
        fix_on=fix.node if fix else "",
        fix_notes=tuple(str(note) for note in notes if note),
        advice="\n".join(
            filter(None, (_compose_note(entry), diagnosis.explanation.advice, "" if fix else fix.warning))
        ),
    )


def _compose_note(entry: WhyEntry) -> str:
    return f"{command_line('dnet-tui why', entry.name)} shows the lines for its Compose file." if entry.compose else ""


def _recovery(news: RecoveryNews, context: str) -> Notification:
    incident, subject = news.incident, news.incident.lead.subject
    lasted = duration((incident.lead.fine_since or incident.since) - incident.since)
    return Notification(
        status="resolved",
        rule=subject.rule,
        key=subject.key,
        name=subject.name,
        context=context,
        since=incident.since,
        text=f"{subject.name} {news.ending} after {lasted}",
        affected=news.still_failing,
    )
