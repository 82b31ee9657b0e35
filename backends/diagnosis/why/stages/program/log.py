"""Applies rules to the errors in a log, and finds the paths in them."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from backends.diagnosis.why.case import Case
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.log.errors import final_errors, is_clients_fault, is_error, last_records
from backends.diagnosis.why.log.records import LogLevel, LogRecord

#: A pattern, in which case is ignored, and the function that checks a line with a match.
LogRule = tuple[str, Callable[[Case, re.Match[str]], Explanation | None]]

#: The start stage explains these.
_NOT_STARTED = r"^exec |exec user process|loading shared librar"
_SOURCE_LOCATION = (
    r"^\S+: (line )?\d+:|^/\S+\.sh: | in /\S+(:\d+| on line)|\b(caller|source)=\S+|\w+://\S+|\[/\S+:\d+\]"
)
_PATH = (
    r"(?<![\w/.*<])(\.{0,2}/[\w.@+-][\w./@+-]*)"
    r"|(?:open|mkdir|stat|file|directory|create|touch|of|denied|required|Exception):? ['\"‘]([\w.][\w./-]*)['\"’]"
    r"|(?:open|mkdir|stat|create|file:|jarfile|Exception:|touch:|chown:) ([\w.][\w./-]*)(?=: | \(|$)"
)
#: Programs often mention these and go on.
_OFTEN_OPTIONAL = (Cause.FILE_MISSING, Cause.VARIABLE_MISSING)


def explain_record(case: Case, record: LogRecord, rules: Sequence[LogRule]) -> Explanation | None:
    """Returns the first confirmed explanation, or else the first probable one. The innermost cause is tried first."""
    probable = None
    is_usage = record.head.lower().startswith("usage")
    for line in (record.head,) if is_usage else record.lines:
        results = (rule(case, match) for pattern, rule in rules if (match := re.search(pattern, line, re.I)))
        if (explanation := next(filter(None, results), None)) and explanation.confirmed:
            return quoting(case, explanation, record)
        probable = probable or explanation
    return probable and quoting(case, probable, record)


def quoting(case: Case, explanation: Explanation, record: LogRecord) -> Explanation:
    return replace(explanation, quote=case.quote(record.summary))


def explain_log(case: Case, rules: Sequence[LogRule]) -> Explanation | None:
    """Returns the first confirmed explanation of why the program ended, or else the first probable one."""
    probable = None
    # A secret that cannot be read comes first, because scripts go on and then complain about the empty value.
    for record, error_follows in sorted(_suspects(case), key=lambda suspect: "/run/secrets/" not in suspect[0].text):
        if not (explanation := explain_record(case, record, rules)):
            continue
        is_optional = explanation.cause in _OFTEN_OPTIONAL
        is_fatal = not error_follows or record.level >= LogLevel.ERROR or "/run/secrets/" in record.text
        if explanation.confirmed and is_fatal and not (error_follows and is_optional):
            return explanation
        if is_fatal or not is_optional:
            probable = probable or replace(explanation, confirmed=False)
    return probable


def _suspects(case: Case) -> Iterator[tuple[LogRecord, bool]]:
    """Yields the records that may be fatal, the likeliest first, and whether the program went on to another error."""
    ending = last_records(case.records) if case.task.exit_code != 0 else list(case.records[-1:])
    errors = [record for record in final_errors(case.records, case.usual_errors) if record in ending]
    others = (record for record in ending if record.level >= LogLevel.NONE and record.template not in case.usual_errors)
    for record in dict.fromkeys((*errors, *others)):
        if not is_clients_fault(record) and not re.search(_NOT_STARTED, record.head):
            later = ending[: ending.index(record)]
            yield record, any(is_error(one) and not _is_sequel(one, record) for one in later)


def _is_sequel(later: LogRecord, record: LogRecord) -> bool:
    """Whether two errors are about the same path."""
    return any(path in record.text for path in re.findall(r"/[\w.-]+/[\w./-]*\w", later.head))


def path_in(match: re.Match[str]) -> str:
    """Returns the path that the matched error is about, as the program wrote it; empty if there is none."""
    line = re.sub(_SOURCE_LOCATION, lambda location: " " * len(location[0]), match.string)
    line = line.replace('\\"', '" ')  # keeps the positions
    paths = [(each.start(each.lastindex or 0), each[each.lastindex or 0]) for each in re.finditer(_PATH, line)]
    near = [path for start, path in paths if start <= match.end() + len(", scandir '")]
    return re.sub(r"(?<=\w)[./]+$", "", near[-1] if near else paths[0][1] if paths else "")
