"""Looks at what a running program reports: errors that repeat in its log, and its health check."""

from __future__ import annotations

from dataclasses import replace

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
from backends.diagnosis.why.log.records import Level, LogRecord
from backends.diagnosis.why.stages import health, program
from backends.diagnosis.why.stages.connections import failed_connections
from backends.diagnosis.why.stages.dependencies import explain_connections
from backends.diagnosis.why.stages.logins import explain_login
from backends.diagnosis.why.stages.program.log import explain_record
from backends.diagnosis.why.stages.running.result import CheckResult
from backends.model.spec import nested
from backends.util.wording import duration, plural, times

#: The occurrences that make a repetition, of an error with a known cause and of any other.
_WITH_CAUSE, _WITHOUT_CAUSE = 2, 3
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
    own = [one for one in repeated if not is_clients_fault(one.record) and not is_shutdown_noise(one.record)]
    unresolved = [one for one in own if not one.has_recovered][-_MAX_EXPLAINED:]
    problems = [problem for one in unresolved if (problem := _problem(case, one))]
    if problems:
        return CheckResult(
            problem=min(problems, key=lambda one: (not one.confirmed, one.cause is Cause.REPEATED_ERROR))
        )
    errors = [one for one in unresolved if one.record.level > Level.NONE][-_MAX_DOUBTS:]
    if errors:
        return CheckResult(doubts=tuple(f"{_frequency(case, one)}: {case.quote(one.record.summary)}" for one in errors))
    lines = f"its last {plural(len(case.log), 'log line')}"
    if any(one.record.level > Level.NONE for one in repeated):
        return CheckResult(f"the errors that repeat in {lines} have ended, or are caused by its clients")
    return CheckResult(f"no error repeats in {lines}" if case.log else "its log is empty")


def _frequency(case: Case, repetition: Repetition) -> str:
    age = duration(max(0.0, case.node_time - repetition.times[-1]))
    return f"logged {times(len(repetition.times))}, last {age} ago"


def _explained(case: Case, record: LogRecord) -> Explanation | None:
    lines = record.lines[::-1]
    connections = failed_connections(case, lines)
    found = (
        explain_login(case, lines),
        explain_record(case, record, program.LOG_RULES),
        explain_connections(case, connections),
    )
    return max(filter(None, found), key=lambda one: one.confirmed, default=None)


def _problem(case: Case, repetition: Repetition) -> Explanation | None:
    """A fault that the facts confirm is one even if nothing has met it for a while. Any other error must go on."""
    record = repetition.record
    if record.is_dismissed or may_be_clients_fault(record):
        return None
    explanation = _explained(case, record)
    is_fact = explanation and explanation.confirmed and explanation.cause not in _OFTEN_HARMLESS
    if record.level is Level.WARNING and not (is_fact or (explanation and explanation.cause is Cause.PROGRAM_LIMIT)):
        return None
    if not is_fact and (repetition.is_among_successes or not repetition.goes_on(case.node_time)):
        return None
    quote = case.quote(record.summary)
    if explanation is not None:
        return replace(explanation, quote=quote, evidence=(*explanation.evidence, _frequency(case, repetition)))
    if record.level < Level.ERROR or (len(repetition.times) < _WITHOUT_CAUSE and not repetition.is_lasting):
        return None
    evidence = (_frequency(case, repetition),)
    return Explanation(Cause.REPEATED_ERROR, f"it keeps logging: {quote}", evidence, advice=case.advice_on(record))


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
