"""Finds the file, line or option that an error is about, among the settings that the user has supplied."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from backends.diagnosis.fix import NO_FIX, Fix
from backends.diagnosis.why import fixes, process
from backends.diagnosis.why.case import Case
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation, joined_advice
from backends.diagnosis.why.log.errors import is_error
from backends.diagnosis.why.log.records import LogLevel, LogRecord
from backends.model.spec import mapping
from backends.util.quoting import command_line

CONFIG_FILE = r"(\.(conf|cfg|cnf|ini|ya?ml|toml|json|env|properties|xml)|Caddyfile)$"
#: Errors that are about a file's content, whoever has supplied it.
REJECTED = (
    r"syntax ?error|pars(e|er|ing) ?(error|exception)|(error|failed|unable|cannot) (to )?(pars|unmarshal)"
    r"|yaml[:.]|toml:|JSONDecodeError|contains errors|invalid character|CONFIG FILE ERROR"
    r"|(unknown|bad|invalid) (directive|variable|config)|\[emerg\](?!.*failed).* in /\S+:\d+"
    r"|section in configuration|without preceding group|\bparsing \[|field not found|No MPM loaded"
)
#: Errors that name a file only because the program has failed at something that the file says.
_ELSEWHERE = r"(?i)host not found|resolve|connect(ion)? (to|refused|fail|timed)|SQL(?![/_d])|permission denied"
#: A quoted word, or one that looks like the name of a setting.
_SETTING = re.compile(
    r""">>> '([\w-]+)|['"`‘]([\w. -]{3,40})[='"`’]|(?<![\w/.-])([a-zA-Z]{2,}(?:[_.-][a-zA-Z]+)+)(?![\w/]|\(\))"""
)
#: A setting that is said to be missing is not the one that the user has written.
_ABSENT = r"(?i)must be (set|specified|defined|provided)|not (set|defined|specified)|is (required|missing)"


class SettingPlace(NamedTuple):
    """Where something is set: in a file, or else in the command or a variable."""

    name: str
    path: str = ""
    line: int = 0
    setting: str = ""
    value: str = ""

    def __str__(self) -> str:
        return f"line {self.line} of {self.name}" if self.line else self.name


def supplied_files(case: Case) -> list[str]:
    """Returns the paths of the configs that are not source code, and of the mounted files that look like one."""
    attached = (path for path, file in process.attached_files(case).items() if file.kind == "config")
    configs = [path for path in attached if not re.search(r"\.(py|[cm]?js|java|php|rb|sh|html|sql)$", path)]
    named = re.findall(r"/[\w./-]+", " ".join(process.command(case)))
    mounted = (*(mount.target for mount in case.service.mounts), *(one for one in named if process.mount_at(case, one)))
    return list(dict.fromkeys((*configs, *(path for path in mounted if re.search(CONFIG_FILE, path)))))


def file_name(case: Case, path: str) -> str:
    """Names a file as the user knows it."""
    if file := process.attached_files(case).get(path):
        return str(file)
    if (mount := process.mount_at(case, path)) and (folder := process.host_path(case, mount)):
        return f"{folder}{path.removeprefix(mount.target)} on {case.node}"
    return path


def places_of(case: Case, name: str) -> Iterator[SettingPlace]:
    """Yields where ``name``, a pattern without groups, is set, in the order in which settings override each other."""
    setting = rf"(?i)(?<![\w.])({name})(?![\w.-])(?:[ \t]*[=: ][ \t]*['\"]?([^\s'\";#]*))?"
    if match := re.search(setting, " ".join(process.command(case)[1:])):
        yield SettingPlace("its command", "", 0, *match.groups(""))
    for variable, value in mapping(case.service.env).items():
        if match := re.search(setting, f"{variable}={value}"):
            yield SettingPlace(f"the variable {variable}", "", 0, *match.groups(""))
    for path in supplied_files(case):
        for number, line in reversed(list(enumerate(process.text_of(case, path).splitlines(), 1))):
            if not line.lstrip().startswith(("#", ";", "//")) and (match := re.search(setting, line)):
                yield SettingPlace(file_name(case, path), path, number, *match.groups(""))


def editing(case: Case, path: str) -> tuple[Fix, str]:
    """Returns the fix that attaches a corrected file, if it is a config or secret, and what must precede it."""
    if (file := process.attached_files(case).get(path)) is None:
        return NO_FIX, ""
    command = command_line("docker", file.kind, "create", "NEW_NAME", "FILE")
    return fixes.reattach(case, file, source="NEW_NAME"), f"First store the corrected file: {command}"


def rejected(case: Case, match: re.Match[str]) -> Explanation | None:
    """For an error whose wording says that a file is invalid."""
    record, own = case.record_with(match.string), supplied_files(case)
    if re.search(_ELSEWHERE, match.string):
        return None
    text = "\n".join((record.text, *case.log[:-8:-1]))
    paths = [case.absolute(path) for path in re.findall(r"[\w./-]*[/.][\w-]+", text)]
    attached = process.attached_files(case)
    named = [path for path in paths if path in attached or path in own or re.search(CONFIG_FILE, path)]
    if not named and (place := _place_named(case, record)):
        return _at_place(case, record, place)
    if not named and (len(own) != 1 or not re.search("(?i)conf|yaml|json|toml", text) or "command line" in record.text):
        return None
    return _in_file(case, record, (named or own)[0], text, is_named=bool(named))


def named_by_error(case: Case, match: re.Match[str]) -> Explanation | None:
    """For any other error that ended the program, if it names a supplied file or something that is set in one."""
    record = case.record_with(match.string)
    if case.is_examined or not case.task.failed or record is not case.error or re.search(_ELSEWHERE, record.text):
        return None
    complains = is_error(record, LogLevel.COMPLAINT)
    following = (one for one in case.records[case.records.index(record) :][:3] if one.level >= LogLevel.NONE)
    text = "\n".join(one.text for one in following)
    files = (path for path in supplied_files(case) if _names_file(text, path))
    if complains and (path := next(files, None)):
        return _in_file(case, record, path, text, is_named=True)
    place = None if record.has_trace or re.search(_ABSENT, record.summary) else _place_named(case, record)
    if place is None or not (complains or place.path):
        return None
    return replace(_at_place(case, record, place), confirmed=complains)


def _names_file(text: str, path: str) -> bool:
    return bool(re.search(rf"(?<![\w.-]){re.escape(posixpath.basename(path))}\b", text))


def _place_named(case: Case, record: LogRecord) -> SettingPlace | None:
    names = dict.fromkeys("".join(groups) for groups in _SETTING.findall(record.summary))
    patterns = ("[_-]".join(map(re.escape, re.split("[_-]", name))) for name in list(names)[:8])
    return next((place for pattern in patterns for place in places_of(case, pattern)), None)


def _at_place(case: Case, record: LogRecord, place: SettingPlace) -> Explanation:
    message = f"the program rejects a setting in {place}: {case.quote(record.summary)}"
    fix, storing = editing(case, place.path)
    advice = joined_advice(f"Correct or remove that setting in {place}.", case.advice_on(record), storing)
    return Explanation(Cause.CONFIG_SYNTAX if place.path else Cause.BAD_ARGUMENT, message, (), fix, advice, True)


def _in_file(case: Case, record: LogRecord, path: str, text: str, *, is_named: bool) -> Explanation:
    name = file_name(case, path)
    position = re.search(rf"{re.escape(posixpath.basename(path))}:(\d+)|(?<!\.py\", )\bline:? (\d+)", text)
    number = int(position[1] or position[2]) if position else 0
    if not number and (place := _place_named(case, record)) and place.path == path:
        number = place.line
    reason = "it must end with a newline" if "Missing LF" in text else case.quote(record.summary)
    message = f"{name} has an error{f' in line {number}' if number else ''}: {reason}"
    fix, storing = editing(case, path)
    where = f"line {number} of " * bool(number) + (path if fix else name)
    template = ", or the template that it is made from" * (name == path)
    action = "Add a newline to" if "Missing LF" in text else "Correct"
    advice = joined_advice(f"{action} {where}{template}.", case.advice_on(record), storing)
    lines = process.text_of(case, path).splitlines()
    return Explanation(Cause.CONFIG_SYNTAX, message, (), fix, advice, bool(lines) and (is_named or bool(number)))
