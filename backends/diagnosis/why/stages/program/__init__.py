"""Programs that start and then exit."""

from __future__ import annotations

from backends.diagnosis.why.case import Case, CauseRule
from backends.diagnosis.why.causes import ServiceCause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.stages.program import (
    configs,
    data,
    disks,
    exits,
    files,
    known,
    permissions,
    privileges,
    resources,
    settings,
)
from backends.diagnosis.why.stages.program.log import LogRule, explain_log

LOG_RULES: tuple[LogRule, ...] = (
    *(rule for job in (known, privileges, resources, permissions, data, files, settings) for rule in job.LOG_RULES),
    *permissions.LAST_RULES,
    ("", configs.named_by_error),
)


def _exited(case: Case) -> Explanation | None:
    task = case.task
    has_failed = task.state == "failed" and "non-zero exit" in task.error and task.exit_code not in (126, 127)
    if not (has_failed or task.state == "complete") or case.is_unhealthy:
        return None
    explanation = resources.out_of_memory(case) or exits.signalled(case) or exits.split_script(case)
    explanation = explanation or explain_log(case, LOG_RULES)
    if explanation is None or explanation.cause is ServiceCause.BAD_ARGUMENT:
        explanation = settings.empty_in_command(case) or explanation
    if explanation and (explanation.confirmed or explanation.cause is not ServiceCause.DATA_DAMAGED):
        return explanation
    return disks.full_unsaid(case) or explanation or settings.empty_value(case) or exits.finished(case)


RULES: tuple[CauseRule, ...] = (_exited,)
