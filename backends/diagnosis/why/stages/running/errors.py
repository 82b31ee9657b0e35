"""Looks at what a running program reports: errors that repeat in its log, and its health check."""

from __future__ import annotations

import re
from dataclasses import replace

from backends.diagnosis.trace.ends import TraceEndpoint
from backends.diagnosis.trace.owners import owner_of
from backends.diagnosis.why.case import Case
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.log.errors import (
    Repetition,
    is_clients_fault,
    is_shutdown_noise,
    may_be_clients_fault,
    repetitions,
)
from backends.diagnosis.why.log.records import LogLevel, LogRecord
from backends.diagnosis.why.stages import health, program
from backends.diagnosis.why.stages.connections import failed_connections
from backends.diagnosis.why.stages.dependencies import explain_connections
from backends.diagnosis.why.stages.logins import explain_login
from backends.diagnosis.why.stages.program.log import explain_record
from backends.diagnosis.why.stages.running.result import CheckResult, vagueness
from backends.model import Kind
from backends.model.spec import nested
from backends.util.wording import duration, plural, times

#: The occurrences from which an error without a known cause is a problem.
_MIN_REPETITIONS = 3
#: Their patterns are so specific that neither the level nor other words of the message count.
_SPECIFIC = (Cause.PROGRAM_LIMIT, Cause.PROGRAM_SETUP, Cause.LOGIN_REJECTED, Cause.OUT_OF_MEMORY)
_MAX_EXPLAINED, _MAX_DOUBTS = 6, 3
#: The facts may confirm these although the program works without what it misses.
_OFTEN_HARMLESS = (
    *(Cause.FILE_MISSING, Cause.NOT_IN_MOUNT, Cause.VARIABLE_MISSING, Cause.VARIABLE_INVALID),
    *(Cause.UNKNOWN_NAME, Cause.CONFIG_SYNTAX, Cause.BAD_ARGUMENT),
)


def check_log(case: Case) -> CheckResult:
    if case.timed_log is None:
        return CheckResult()
    repeated = [one for one in repetitions(case.records, case.node_time) if one.times[1:] or one.is_lasting]
    unresolved = [one for one in repeated if not one.has_recovered and not is_shutdown_noise(one.record)]
    unresolved.sort(key=lambda one: not is_clients_fault(one.record))
    problems = [problem for one in unresolved[-_MAX_EXPLAINED:] if (problem := _problem(case, one))]
    if problems:
        return CheckResult(problem=min(problems, key=vagueness))
    if errors := [one for one in unresolved if one.record.complains][-_MAX_DOUBTS:]:
        return CheckResult(doubts=tuple(_doubt(case, one) for one in errors))
    lines = f"its last {plural(len(case.log), 'log line')}"
    if any(one.record.complains for one in repeated):
        return CheckResult(f"it has recovered from the errors that repeat in {lines}")
    return CheckResult(f"no error repeats in {lines}" if case.log else "its log is empty")


def _doubt(case: Case, repetition: Repetition) -> str:
    source = ", and caused by its clients" * is_clients_fault(repetition.record)
    return f"{_frequency(case, repetition)}{source}: {case.quote(repetition.record.summary)}"


def _frequency(case: Case, repetition: Repetition) -> str:
    age = duration(max(0.0, case.node_time - repetition.times[-1]))
    return f"logged {times(len(repetition.times))}, last {age} ago"


def _explained(case: Case, record: LogRecord) -> Explanation | None:
    lines = record.lines[::-1]
    connections = failed_connections(case, lines)
    explanations = (
        explain_login(case, lines),
        explain_record(case, record, program.LOG_RULES),
        explain_connections(case, connections),
    )
    return max(filter(None, explanations), key=lambda one: one.confirmed, default=None)


def _problem(case: Case, repetition: Repetition) -> Explanation | None:
    """A fault that the facts confirm is one even if nothing has met it for a while. Any other error must go on."""
    record = repetition.record
    if record.is_dismissed:
        return None
    if is_clients_fault(record):
        explanation = _refused_service(case, record)
    else:
        explanation = None if record.status else _explained(case, record)
    is_known = explanation is not None and explanation.cause in _SPECIFIC
    if may_be_clients_fault(record) and not is_known:
        return None
    is_fact = explanation and explanation.confirmed and explanation.cause not in _OFTEN_HARMLESS
    if not is_fact and (repetition.is_among_successes or not repetition.goes_on(case.node_time)):
        return None
    quote, frequency = case.quote(record.summary), _frequency(case, repetition)
    if explanation and (is_fact or record.level is not LogLevel.WARNING or is_known):
        return replace(explanation, quote=quote, evidence=(*explanation.evidence, frequency))
    is_frequent = len(repetition.times) >= _MIN_REPETITIONS or repetition.is_lasting
    if not is_frequent or record.level is LogLevel.WARNING or is_clients_fault(record):
        return None
    if record.status:
        return Explanation(Cause.REPEATED_ERROR, f"it keeps responding with {record.status}", (frequency,), quote=quote)
    message = f"it {'has logged' if repetition.is_lasting else 'keeps logging'}: {quote}"
    return Explanation(Cause.REPEATED_ERROR, message, (frequency,), advice=case.advice_on(record))


def _refused_service(case: Case, record: LogRecord) -> Explanation | None:
    """A refused login matters if it is that of another service."""
    refusal = re.search(r"""(?:no pg_hba.conf entry for host "|Access denied for user \S+@')([\d.]+)""", record.head)
    if refusal is None:
        return None
    addresses = {one.network_id: "".join(one.addresses[:1]) for one in case.task.networks}
    server = TraceEndpoint(case.service.name, case.task.node_id, case.task.container_id, addresses)
    owner = owner_of(case.snapshot, refusal[1], server)
    if owner is None or owner.key.kind is not Kind.TASK:
        return None
    client = case.snapshot.services.get(case.snapshot.tasks[owner.key.id].service_id)
    if client is None or client.id == case.service.id:
        return None
    known = explain_record(case, record, program.known.LOG_RULES)
    advice = known.advice if known else f"Correct the user or password of {client.name}, or grant that account access."
    return Explanation(Cause.LOGIN_REJECTED, f"it refuses the logins of {client.name}", advice=advice)


def check_health(case: Case) -> CheckResult:
    if not case.container or not case.healthcheck.test:
        return CheckResult()
    failures = nested(case.container, "State", "Health", "FailingStreak") or 0
    if failures > 1 and (problem := health.failing(case)):
        return CheckResult(problem=problem)
    if failures:
        return CheckResult(doubts=("its last health check has failed",))
    has_run = nested(case.container, "State", "Health", "Log")
    return CheckResult("its health check passes" if has_run else "")
