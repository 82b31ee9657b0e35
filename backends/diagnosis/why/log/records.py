"""Splits a log into records. A record is one message, with its stack trace, causes and hints."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import IntEnum
from functools import cached_property
from itertools import pairwise

from backends.util.log_fields import plain_level, structured, without_timestamp

#: Characters of a line that the rules see.
MAX_LINE = 1000


class LogLevel(IntEnum):
    INFO = 0
    WARNING = 1
    NONE = 2
    """The line has no level, and does not read like an error."""
    COMPLAINT = 3
    """The line has no level, but says that something failed."""
    ERROR = 4
    FATAL = 5


#: By the first three letters of a level's name.
_LEVELS = {
    **dict.fromkeys(("TRA", "DEB", "INF", "NOT"), LogLevel.INFO),
    "WAR": LogLevel.WARNING,
    **dict.fromkeys(("ERR", "SEV", "CRI", "ALE"), LogLevel.ERROR),
    **dict.fromkeys(("EME", "FAT", "PAN"), LogLevel.FATAL),
}
_FATAL = re.compile(r"(?i)\b(fatal|emerg|panic)\b")
_ERROR = re.compile(r"(?i)\b(fatal|emerg|panic|crit(ical)?)\b|(error|exception)\b")
_COMPLAINT = re.compile(
    r"(?i)\b(fail(s|ed|ure)?|can.?t|cannot|could ?n.?t|could not|unable|invalid|denied|refused|unknown|unrecogni[sz]ed"
    r"|no such|no space|bad|wrong|unexpected|unreachable|rejected|duplicate|illegal|unsupported|must|NOAUTH"
    r"|not (found|allowed|supported|authori[sz]ed|a valid)|too (small|large|long|many|low|high))\b"
)
_WARNING = re.compile(r"(?i)(?<![/-])\b(warn(ing)?|wrn)\b(?![./-])|\"s\":\"W\"")
_DISMISSED = re.compile(
    r"(?i)\b(ignor(ed|ing)|skipping|continuing|optional|non-fatal|falling back|using (the |built-in )?defaults?)\b"
)
_HARMLESS = re.compile(rf"{_WARNING.pattern}|(?<![/-])\b(info|notice|note|debug)\b(?![./-])|{_DISMISSED.pattern[4:]}")
#: A line of an access log, whose path and user agent are the client's words.
_REQUEST = re.compile(r'"[A-Z]{3,7} \S+ HTTP/[\d.]+" (\d{3})\b|(?<=\d) (\d{3}) \+?\d+ - - \S{4} .*"[A-Z]{3,7} ')

_FRAME = re.compile(r'\s+(at |File "|from \S+:\d|raise |\.\.\. \d+ |\S+:\d+( \+0x\w+)?( fp=.*)?$|\d+: 0x)|#\d+ ')
#: Lines that belong to a stack trace, but say nothing.
_FILLER = re.compile(
    r"\W*$|Traceback \(most recent|During handling of|The above exception|Stack trace:|Require stack:|- /|Node\.js v\d"
    r"|Emitted 'error' event|goroutine \d+ |created by |[\w./*()-]+\.[\w*()]+\(.*\)$|\(Background on this error"
    r"|\s+(code|errno|syscall|path|address|port|hostname|requireStack|\[errors\]): \S+( \S+){0,3}$"
)
_EXCEPTION = re.compile(
    r'\s*(?P<inner>Caused by: |\[cause\]: )?(?:Exception in thread "[^"]*" )?'
    r"(?P<text>[\w.$]*(?:Error|Exception|Throwable)\b(?: \[\w+\])?(?::.*)?)$"
)
#: The further lines of a message of PostgreSQL or its tools.
_FOLLOW_UP = re.compile(r"(?:\w+: |.{0,80}?\] (?:\S+ )?)?(?P<kind>DETAIL|HINT|CONTEXT|STATEMENT|QUERY|detail|hint): +")
#: What precedes the message after a level or a timestamp: process IDs and the like.
_DECORATION = re.compile(r"[\]:\s]*(?:\d+#\d+: (?:\*\d+ )?|\(\d+\) : |LOG: +|(?i:error): +|[#*] )?")
_REDIS = re.compile(r"\d+:[MCSX] \d\d \w{3} \d{4} [\d:.]+ (?P<level>[#*.-]) ")
#: The fields of a structured line that hold the error itself, a stack trace, or nothing about the error.
_ERROR_FIELD = re.compile(r"(?i)(?:err|error|exception|reason|cause)(?:\.(?:message|msg))?")
_STACK_FIELD = re.compile(r"(?i)(?:.*\.)?(?:stack|stack_?trace|traceback|exc_info)")
_IDLE_FIELD = re.compile(r"caller|source|logger|component|pid|hostname|v|(?:err|error|request|req|resp_headers)\..*")


@dataclass(frozen=True)
class LogRecord:
    head: str
    """Its first line. A structured one is written out as text."""
    level: LogLevel
    exceptions: tuple[str, ...] = ()
    """From the outermost to the innermost cause."""
    details: tuple[str, ...] = ()
    hint: str = ""
    """The program's own advice."""
    has_trace: bool = False
    has_statement: bool = False
    """Whether it is about a client's SQL statement."""
    time: float | None = None

    @property
    def lines(self) -> tuple[str, ...]:
        """All that it says, with the innermost cause first."""
        return tuple(dict.fromkeys((*reversed(self.exceptions), self.head, *self.details)))

    @property
    def is_dismissed(self) -> bool:
        """Whether the program says that it can do without, whatever the level."""
        return bool(_DISMISSED.search(self.head))

    @cached_property
    def status(self) -> int:
        """The HTTP status in a line of an access log, or 0."""
        request = _REQUEST.search(self.head)
        return int(request[1] or request[2]) if request else 0

    @property
    def complains(self) -> bool:
        """Whether it reports a failure, if only as a warning."""
        is_warning = self.level is LogLevel.WARNING and (_COMPLAINT.search(self.head) or _ERROR.search(self.head))
        return self.level > LogLevel.NONE or self.status >= 500 or bool(is_warning)

    @cached_property
    def text(self) -> str:
        return "\n".join(self.lines)

    @cached_property
    def summary(self) -> str:
        """One line, without the timestamp and the level."""
        outer, inner = self.exceptions[:1], self.exceptions[1:][-1:]
        if inner and inner[0].partition(": ")[2] not in ("", outer[0].partition(": ")[2]):
            return f"{inner[0]} (the cause of {outer[0].partition(':')[0]})"
        first = outer[0] if outer else _message(self.head)
        if self.details and not first.endswith((".", ":", "*")):
            first += ";"
        return " ".join((first, *(line.strip() for line in self.details[:3])))

    @cached_property
    def template(self) -> str:
        """Equal for the repetitions of a message."""
        if self.status:
            return str(self.status)
        return re.sub(r"\b(?=[a-f]*+\d)[\da-f]++\b|\d+", "0", re.split(r", client: |  \w+=", self.summary)[0])


def shortened(line: str) -> str:
    """Cuts between words, since a part of a token or a URL would not be recognized as a secret."""
    if len(line) > MAX_LINE:
        line = re.sub(r'(?<![^\s"])[^\s"]++$', "", line[:MAX_LINE])
    return line.rstrip()


def _is_sentence(line: str, word: str, end: int) -> bool:
    """Whether the word that looks like a level begins a sentence, such as "Alert sent"."""
    return word.istitle() and not line.endswith(f"[{word}", 0, end)


def _message(line: str) -> str:
    word, end = plain_level(line)
    redis = _REDIS.match(line)
    has_level = word and not _is_sentence(line, word, end)
    rest = line[redis.end() :] if redis else line[end:] if has_level else without_timestamp(line)
    return _DECORATION.sub("", rest, count=1).strip() or line


def _level(line: str) -> LogLevel:
    word, end = plain_level(line)
    if word and not (word in ("Alert", "Trace", "Critical", "Severe") and _is_sentence(line, word, end)):
        return LogLevel.FATAL if _FATAL.match(line, end + 1) else _LEVELS[word[:3].upper()]
    if _REQUEST.search(line):
        return LogLevel.INFO
    error, harmless = _ERROR.search(line), _HARMLESS.search(line)
    if harmless and not (error and error.start() < harmless.start()):
        return LogLevel.WARNING if _WARNING.search(line) else LogLevel.INFO
    if error:
        return LogLevel.FATAL if _FATAL.search(line) else LogLevel.ERROR
    return LogLevel.COMPLAINT if _COMPLAINT.search(line) else LogLevel.NONE


class _RecordBuilder:
    """Collects the lines of one record."""

    def __init__(self, head: str, time: float | None, level: LogLevel | None = None) -> None:
        self._head, self._time = head, time
        self._level = _level(head) if level is None else level
        self._exceptions: list[str] = []
        self._details: list[str] = []
        self._hint, self._kind = "", ""
        self._in_traceback = self._has_trace = False
        if head.startswith("Traceback ("):
            self._head, self._level = "", LogLevel.ERROR
            self._in_traceback = self._has_trace = True
        elif exception := _EXCEPTION.match(head):
            self._exceptions.append(exception["text"].rstrip(": "))

    def takes(self, line: str) -> bool:
        """Adds a line, if it continues this record."""
        if line.startswith("Traceback ("):
            return self._takes_traceback()
        if line.startswith(("During handling of", "The above exception")):
            self._kind = "chain"
            return True
        if self._ends_quote(line):
            return True
        if self._in_traceback:
            return self._takes_in_traceback(line)
        if _FRAME.match(line) or is_filler(line):
            self._has_trace |= bool(re.match(r'\s+(at |File ")|#\d', line))
            return True
        if follow_up := _FOLLOW_UP.match(line):
            self._kind = follow_up["kind"].upper()
            self._add_follow_up(line[follow_up.end() :])
            return True
        exception, is_indented = _EXCEPTION.match(line), line[0].isspace()
        is_announced = self._level >= LogLevel.WARNING and self._level is not LogLevel.NONE and not self._exceptions
        if exception and (exception["inner"] or is_indented or (is_announced and "." in exception["text"].split()[0])):
            self._exceptions.append(exception["text"].rstrip(": "))
        elif is_indented or line.startswith("[signal ") or self._continues_config_error(line):
            self._add_follow_up(line)
        else:
            return False
        return True

    def _ends_quote(self, line: str) -> bool:
        """Joins the rest of a message that quotes a value with a line break."""
        last = self._exceptions[0] if self._exceptions else self._head
        quote = line[0]
        if quote not in "\"'" or last.count(quote) % 2 == 0 or line.count(quote) % 2 == 0:
            return False
        joined = f"{last}\\n{line}"
        self._exceptions = [joined if text == last else text for text in self._exceptions]
        self._head = joined if self._head == last else self._head
        return True

    def _takes_traceback(self) -> bool:
        is_announced = self._level in (LogLevel.WARNING, LogLevel.ERROR, LogLevel.FATAL) and not self._exceptions
        self._in_traceback = is_announced or self._kind == "chain"
        self._has_trace |= self._in_traceback
        self._kind = ""
        return self._in_traceback

    def _takes_in_traceback(self, line: str) -> bool:
        """Python's frames and their source lines are indented, and the exception follows them."""
        if not line[0].isspace() and not plain_level(line)[0].isupper():
            self._exceptions.insert(0, line)
            self._in_traceback = False
        return True

    def _continues_config_error(self, line: str) -> bool:
        """Redis prints the position, the line and the reason below its heading."""
        return "FATAL CONFIG FILE ERROR" in self._head and len(self._details) < 3 and "FATAL CONFIG" not in line

    def _add_follow_up(self, text: str) -> None:
        if self._kind == "HINT":
            self._hint = f"{self._hint} {text.strip()}".strip()
        elif self._kind not in ("STATEMENT", "QUERY"):
            self._details.append(text)

    def record(self) -> LogRecord:
        head = self._head or next(iter(self._exceptions), "Traceback (most recent call last)")
        has_statement = self._kind in ("STATEMENT", "QUERY")
        exceptions, details = tuple(self._exceptions), tuple(self._details)
        return LogRecord(head, self._level, exceptions, details, self._hint, self._has_trace, has_statement, self._time)


def _structured_builder(line: str, time: float | None) -> _RecordBuilder | None:
    if (parsed := structured(line)) is None:
        return None
    errors = [value for name, value in parsed.fields if _ERROR_FIELD.fullmatch(name)]
    stacks = [value for name, value in parsed.fields if _STACK_FIELD.fullmatch(name)]
    others = (
        f"  {name}={value}"
        for name, value in parsed.fields
        if not any(field.fullmatch(name) for field in (_ERROR_FIELD, _STACK_FIELD, _IDLE_FIELD))
    )
    first, *more = ": ".join(filter(None, dict.fromkeys((parsed.message, *errors)))).splitlines() or [""]
    head = shortened(f"{first}{''.join(others)}".strip()) or shortened(line)
    level = _LEVELS.get(parsed.level[:3]) if parsed.level else _level(line[:MAX_LINE])
    builder = _RecordBuilder(head, time, level)
    causes = (text for stack in stacks for text in stack.splitlines() if not errors or "Caused by" in text)
    for text in (*(f" {text}" for text in more), *causes):
        if short := shortened(text):
            builder.takes(short)
    return builder


def is_filler(line: str) -> bool:
    return bool(_FILLER.match(line))


def source_lines(lines: Sequence[str]) -> Iterator[int]:
    """Yields the positions of the source code in stack traces, and of the carets below it."""
    for at, (line, following) in enumerate(pairwise((*lines, ""))):
        is_underlined = re.fullmatch(r"\s*[~^]+\s*", following) and not plain_level(line)[0].isupper()
        is_below_frame = at and lines[at - 1].startswith('  File "') and line.startswith("    ")
        if is_underlined or is_below_frame or re.fullmatch(r"\s*[~^]+\s*", line):
            yield at


def records(lines: Sequence[str], times: Sequence[float | None] = ()) -> tuple[LogRecord, ...]:
    """``times`` has one entry for each line, or none."""
    builders: list[_RecordBuilder] = []
    source = set(source_lines(lines))
    for at, line in enumerate(lines):
        time, text = times[at] if times else None, shortened(line)
        if at in source or not text:
            continue
        if builder := _structured_builder(line, time):
            builders.append(builder)
        elif not (builders and builders[-1].takes(text)) and re.search(r"\w", text) and not _FRAME.match(text):
            builders.append(_RecordBuilder(text, time))
    return tuple(builder.record() for builder in builders)
