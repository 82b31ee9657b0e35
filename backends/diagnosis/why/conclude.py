"""Completes an explanation: the last change, what was not checked, and the step that makes Swarm try again."""

from __future__ import annotations

from dataclasses import replace

from backends.diagnosis.faults.keeping_data import keeping_data
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect, FixTarget
from backends.diagnosis.why.case import NON_ZERO_EXIT, Case, Unanswered, internal_error
from backends.diagnosis.why.causes import ServiceCause, TaskStage
from backends.diagnosis.why.diagnosis import Diagnosis, Explanation, joined_advice
from backends.diagnosis.why.explain import examine, explain
from backends.diagnosis.why.last_change import LastChange, as_attempted, last_change, own_update, repeated
from backends.diagnosis.why.log.errors import excerpt
from backends.diagnosis.why.stages.program.settings import empty_variables
from backends.diagnosis.why.stages.running.result import vagueness
from backends.state.service_health import Problem
from backends.util.redaction import HIDDEN, SecretValues, secrets_of
from backends.util.wording import listing

#: Why Swarm makes no further attempt, even if the cause is gone.
_GIVEN_UP = {
    Problem.ATTEMPTS_USED_UP: "its restart attempts are used up, so Swarm does not try again",
    Problem.NOT_RESTARTED: "its restart condition keeps Swarm from trying again",
    Problem.UPDATE_PAUSED: "Swarm has paused the update",
    Problem.ROLLED_BACK: "Swarm has rolled the update back",
}
_FROM_SOCKETS = (ServiceCause.CHECK_PORT, ServiceCause.CHECK_ADDRESS, ServiceCause.CHECK_IPV6)
#: The check cannot run, however long the program has to start.
_BROKEN_CHECK = (ServiceCause.CHECK_FORM, ServiceCause.CHECK_NO_SHELL, ServiceCause.CHECK_TOOL_MISSING)
_STAGE_OF_STATE = {
    "new": TaskStage.ALLOCATION,
    "pending": TaskStage.SCHEDULING,
    "assigned": TaskStage.NODE,
    "preparing": TaskStage.IMAGE,
    "rejected": TaskStage.START,
    "starting": TaskStage.START,
}


def diagnose(case: Case) -> Diagnosis:
    try:
        diagnosis = _examined(case) if case.is_examined else _diagnose(case)
        may_only_be_slow = diagnosis.explanation.cause not in _BROKEN_CHECK and case.is_in_start_period
        return replace(diagnosis, may_only_be_slow=may_only_be_slow)
    except Exception as error:
        service, stage = case.service, _STAGE_OF_STATE.get(case.task.state, TaskStage.PROGRAM)
        bare = Diagnosis(service.key, service.name, case.health.state, stage, _bare(case), case.task.id)
        return replace(bare, unchecked=(f"Could not find the cause: {internal_error(error)}",), version=service.version)


def _diagnose(case: Case) -> Diagnosis:
    problem = case.health.problem
    has_changed = case.service.previous_image or case.service.is_rolled_back
    change = last_change(case) if has_changed and not _lacks_failed_task(case) else LastChange()
    if problem is Problem.ROLLED_BACK:
        case = as_attempted(case)
    log = tuple(map(case.masked, excerpt(case.log, case.error)))
    explanation = explain(case) or _unexplained(case)
    explanation = replace(explanation, advice=case.masked(explanation.advice))  # before it may quote a placeholder
    if explanation.cause is ServiceCause.LOG_DRIVER:  # a ``Service`` lacks the driver's options
        case = replace(case, more_secrets=secrets_of(case.task_spec))
    stage, retry = explanation.cause.spec.stage, NO_FIX
    if explanation.cause is ServiceCause.UNEXPLAINED:
        stage = _STAGE_OF_STATE.get(case.task.state, stage)
    if problem in _GIVEN_UP and stage is not TaskStage.UPDATE:
        explanation, retry = _with_retry(
            case, replace(explanation, evidence=(*explanation.evidence, _GIVEN_UP[problem]))
        )
    elif case.is_dropped:
        explanation, retry = _with_retry(case, explanation)
    if case.in_swarm and case.service.stack and (fix := explanation.fix).adds_group:
        warning = f"{fix.warning} A stack file cannot express --group-add, so the next deploy undoes this fix."
        explanation = replace(explanation, fix=fix.warned(warning.strip()))
    explanation = _with_fix(explanation, explanation.fix, case)
    if problem is not None and change.rollback and change.may_explain(explanation.cause, stage):
        if not explanation.fix:
            explanation = _with_fix(explanation, change.rollback, case)
        elif (
            "Image" in change.fields
            and stage is not TaskStage.IMAGE
            and explanation.cause is not ServiceCause.DATA_VERSION
            and (rollback := keeping_data(change.rollback, case.snapshot))
        ):
            advice = f"Or return to the previous image: {rollback}"
            explanation = replace(explanation, advice=joined_advice(explanation.advice, advice))
    retry = keeping_data(retry, case.snapshot)
    unchecked, inaccessible = _unchecked(case)
    return Diagnosis(
        case.service.key,
        case.service.name,
        case.health.state,
        stage,
        _redacted(explanation, case),
        case.task.id,
        case.node,
        case.task.error,
        log,
        change.lines,
        change.since_working,
        tuple(case.masked(text) for text in unchecked),
        inaccessible,
        _without_secrets(retry, case.secrets),
        case.service.version,
    )


def _examined(case: Case) -> Diagnosis:
    """The explanation is ``UNEXPLAINED`` if no check has found a problem."""
    results = examine(case)
    problems = sorted((one.problem for one in results if one.problem), key=vagueness)
    explanation = _with_fix(problems[0], problems[0].fix, case) if problems else _bare(case)
    others = (one.sentence for one in problems if one.cause not in (explanation.cause, ServiceCause.REPEATED_ERROR))
    unchecked, inaccessible = _unchecked(case)

    def safe(*texts: str) -> tuple[str, ...]:
        return tuple(case.masked(text) for text in texts if text)

    return Diagnosis(
        case.service.key,
        case.service.name,
        case.health.state,
        TaskStage.RUNNING,
        _redacted(replace(explanation, advice=case.masked(explanation.advice)), case),
        case.task.id,
        case.node,
        log=safe(*excerpt(case.log)) if problems else (),
        unchecked=safe(*unchecked, *(one.unknown for one in results)),
        inaccessible=inaccessible,
        version=case.service.version,
        checked=safe(*(one.in_order for one in results)),
        doubts=safe(*others, *(text for one in results for text in one.doubts)),
    )


def _with_fix(explanation: Explanation, fix: Fix, case: Case) -> Explanation:
    """A fix that endangers data becomes advice."""
    checked = keeping_data(fix, case.snapshot) if case.in_swarm else fix
    advice = joined_advice(explanation.advice, checked.warning) if fix and not checked else explanation.advice
    return replace(explanation, fix=checked, advice=advice)


def strongest(earlier: Diagnosis | None, new: Diagnosis) -> Diagnosis:
    """Keeps what was confirmed about a health check while its evidence is gone, as sockets are between two tasks."""
    if earlier is None or earlier.version != new.version or not earlier.stage is new.stage is TaskStage.HEALTH:
        return new
    known, found = earlier.explanation, new.explanation
    is_weaker = not found.confirmed or found.cause is ServiceCause.CHECK_FAILS
    is_hidden = known.cause in _FROM_SOCKETS or len(new.unchecked) > len(earlier.unchecked)
    return (
        replace(earlier, state=new.state, task_id=new.task_id) if known.confirmed and is_weaker and is_hidden else new
    )


def _lacks_failed_task(case: Case) -> bool:
    """Whether Swarm has rolled an update back, and has since dropped the task that failed from its short history."""
    return case.health.problem is Problem.ROLLED_BACK and not case.task.id


def _bare(case: Case) -> Explanation:
    return Explanation(ServiceCause.UNEXPLAINED, case.task.error or case.health.reason)


def _unexplained(case: Case) -> Explanation:
    if _lacks_failed_task(case):
        return Explanation(ServiceCause.UNEXPLAINED, "the task that failed is no longer known")
    task, error = case.task, case.error
    if task.state != "complete" and not task.error.startswith(NON_ZERO_EXIT):
        return _bare(case)
    is_known = task.exit_code is not None or task.state == "complete"
    message = "the program exits" + f" with code {task.exit_code or 0}" * is_known
    message += f" after logging: {case.quote(error.summary)}" if error else ""
    evidence = (f"empty variables: {listing(empty)}",) if (empty := empty_variables(case)) else ()
    return Explanation(ServiceCause.UNEXPLAINED, message, evidence, advice=case.advice_on(error) if error else "")


def _with_retry(case: Case, explanation: Explanation) -> tuple[Explanation, Fix]:
    """Appends the retry to a fix for a manager, and returns it separately after a fix on a node."""
    fix, retry = explanation.fix, case.update("--force")
    update = own_update(case, fix)
    is_own = update is not None or (fix.placeholders and fix.effects[-1] is FixEffect.REPLACE_TASKS)
    if not fix:
        return explanation, NO_FIX
    if case.health.problem is Problem.ROLLED_BACK:
        is_new_build = FixEffect.COPY_IMAGE in fix.effects  # its tag may be the same
        retry = repeated(case, update) or (retry if is_new_build else NO_FIX)
        if is_own and not (update and retry):
            advice = f"The previous spec runs again. Correct the update before you repeat it, as in: {fix}"
            return replace(explanation, fix=NO_FIX, advice=joined_advice(explanation.advice, advice)), NO_FIX
        if is_own:
            steps = (*fix.steps[:-1], replace(fix.steps[-1], command=str(retry)))
            return replace(explanation, fix=replace(fix, steps=steps)), NO_FIX
    if is_own:
        return explanation, NO_FIX
    if all(effect.target is FixTarget.MANAGER for effect in fix.effects):
        return replace(explanation, fix=replace(fix, steps=fix.steps + retry.steps)), NO_FIX
    return explanation, retry


def _unchecked(case: Case) -> tuple[list[str], tuple[str, ...]]:
    """Returns a line for each read that failed, and the names of the nodes that could not be reached."""
    lines, nodes, subjects = [*case.failed_rules], set(), []
    for query in case.asked:
        if not isinstance(answer := case.answers.get(query), Unanswered):
            continue
        if answer.lacks_access:
            nodes.add(case.snapshot.node_name(query.node_id))
            subjects.append(query.subject)
        else:
            lines.append(f"Could not read {query.subject}: {answer.reason}")
    if nodes:
        lines.append(f"Access to {listing(sorted(nodes))} would show {listing(list(dict.fromkeys(subjects)))}.")
    return list(dict.fromkeys(lines)), tuple(sorted(nodes))


def _redacted(explanation: Explanation, case: Case) -> Explanation:
    is_quoted = not explanation.quote or explanation.quote in explanation.message
    evidence = ("" if is_quoted else f"it logs: {explanation.quote}", *explanation.evidence)
    return replace(
        explanation,
        message=case.masked(explanation.message),
        evidence=tuple(case.masked(text) for text in evidence if text),
        advice=case.secrets.text(explanation.advice),
        fix=_without_secrets(explanation.fix, case.secrets),
    )


def _without_secrets(fix: Fix, secrets: SecretValues) -> Fix:
    """Turns the secrets in a fix into a placeholder."""
    masked = ((step, secrets.text(step.command)) for step in fix.steps)
    steps = (
        step if text == step.command else replace(step, command=text, placeholders=(*step.placeholders, HIDDEN))
        for step, text in masked
    )
    return replace(fix, steps=tuple(steps), withheld=fix.withheld and _without_secrets(fix.withheld, secrets))
