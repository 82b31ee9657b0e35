"""Picks the records that matter: the errors that ended a run, and those that keep repeating."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from itertools import pairwise, takewhile
from statistics import median
from typing import NamedTuple

from backends.diagnosis.why.diagnosis import GAP
from backends.diagnosis.why.log.records import LogLevel, LogRecord, is_filler, records, source_lines

#: What a program logs because it is ending, whatever the reason.
_SHUTDOWN = re.compile(
    r"(?i)\b(exit(ed|ing)? (normally|unexp|with|code|status)|start-?up failed|npm err(or|!)? (code|a complete|path)"
    r"|(failed|unable) to start\W*$|failed to boot|HaltServer|shutting down|starting shutdown|is shut down"
    r"|found in configuration|initiali[sz]ation (aborted|failed)|failed to initialize plugins|registration as a"
    r"|aborting\W*$|aborting startup|terminating (connection|background)"
    r"|failed to (post process the|load) configuration( file\b|$)"
    r"|can't continue|exiting\W*$|finished with error|could not create the Java Virtual|Program will exit)"
)
_READY = re.compile(
    r"(?i)\b(ready (to|for)|listening (on|at)|started|starting|continuing|falling back|using defaults?)\b"
)
#: Shows that the program got past the errors before it.
_RECOVERED = re.compile(
    r"(?i)\b((?<!client )(re)?connected(?! from| as)|connection (re)?established|ready (to|for)|is up"
    r"|recovered|resumed|restored|succe(ss|ssful|ssfully|eded)|completed loading)\b"
)
_NEGATED = re.compile(r"(?i)\b(not|no|false|never|until|waiting)\b|n't")
#: What a server logs about its clients.
_CLIENTS_FAULT = re.compile(
    r'(?i)^((role|database) "[^"]*" does not exist|\w+ authentication failed for|no pg_hba|access denied for user'
    r"|the database system is|unsupported frontend|invalid length of startup|connection to client lost"
    r"|could not (receive data from|send data to) client|aborted connection)"
    r"|socket error on client|TLS handshake error from|SSL handshake failure"
    r"|(client sent|limiting (requests|connections)|forbidden by rule|no user/password|password mismatch"
    r"|was not found in|closed connection, so|while (reading client|waiting for request|SSL handshaking,)).* client: "
    r'|(No such file or directory\)|is forbidden|is not found .*|script unknown".*),'
    r' client: .*request: "\w+ /(?!index\.| )'
)
#: What a program logs about its clients, but also about the servers that it calls.
_MAYBE_CLIENTS_FAULT = re.compile(
    r"(?i)connection reset|ECONNRESET|EPIPE|broken pipe|ClientAbort|request aborted|protocol error"
    r"|(invalid( HTTP)?|bad) request|\b(status|statusCode|code)\W{1,3}4\d\d\b|\b4\d\d (Not Found|Unauth|Forbidden)"
)
#: A request or a session that went well.
_SUCCESS = re.compile(
    r"(?i)\b(status(_?code)?\W{1,3}|(GET|POST|PUT) \S+ (-> )?)[23]\d\d\b|new client connected"
    r"|connection authorized|\b(ok|served|processed|succe(ss|ssful|ssfully|eded))\b"
)
#: How a program advises its user.
_ADVICE = re.compile(
    r"(?i)\b(you (should|need to|must|can|may)|please|try (to )?\w+ing|consider|make sure|check (that|your|if)"
    r"|did you mean|either (raise|increase))\b.*"
)
#: The failures of a statement or a connection for which the server is to blame.
_SERVERS_FAULT = re.compile(
    r"(?i)could not (open|write|extend|resize|create|read|access)|out of (shared )?memory|too many (conn|open)"
    r"|max_allowed_packet|no space|read-only"
)
#: Messages that a program logs once, when a lasting state begins.
_LASTING = re.compile(r"reached (pm\.)?max_children|has no server available| is DOWN, .* 0 active and 0 backup")
_CURL_METER = re.compile(r"\s*(% Total|Dload +Upload|(\d[\d.kMG]* +){8}[\d:-]{7,}(?!.*curl:))")
#: Records in which to look for the last error, and for the ones that led to it.
_LAST_RECORDS, _MAX_RECORDS = 15, 80
_SHOWN_LINES, _LINES_BEFORE = 10, 4
#: Seconds for which an error counts as recent, and as going on however often it used to come.
_RECENT, _FRESH = 600.0, 15.0
#: Seconds for which a lasting state is assumed to go on.
_LASTS = 120.0
#: An error that has come back this often after a success is not over with the next one.
_RELAPSES = 2


def is_shutdown_noise(record: LogRecord) -> bool:
    return bool(_SHUTDOWN.search(record.summary))


def is_clients_fault(record: LogRecord) -> bool:
    is_about_client = record.has_statement or _CLIENTS_FAULT.search(record.summary)
    return bool(is_about_client) and not _SERVERS_FAULT.search(record.head)


def may_be_clients_fault(record: LogRecord) -> bool:
    return bool(_MAYBE_CLIENTS_FAULT.search(record.summary)) and "upstream" not in record.summary


def is_error(record: LogRecord, least: LogLevel = LogLevel.ERROR) -> bool:
    return record.level >= least and not is_shutdown_noise(record) and not is_clients_fault(record)


def last_records(log: Sequence[LogRecord]) -> list[LogRecord]:
    """Returns the end of a run, newest first, back to where the program last made progress before an error."""
    ending: dict[str, LogRecord] = {}
    has_error = False
    for record in log[: -_MAX_RECORDS - 1 : -1]:
        is_progress = record.level < LogLevel.COMPLAINT and _READY.search(record.head) and not is_shutdown_noise(record)
        if is_progress if has_error else len(ending) >= _LAST_RECORDS:
            break
        ending.setdefault(record.template, record)
        has_error |= is_error(record)
    return list(ending.values())


def final_errors(log: Sequence[LogRecord], usual: Collection[str] = ()) -> list[LogRecord]:
    """Returns the errors that ended a run, the likeliest cause first. ``usual`` has the templates of a healthy run.

    That is the first error, since the later ones follow from it. But an uncaught exception or a fatal error is itself
    the reason for the end, so then only the errors just before it may say more.
    """
    ending = [record for record in last_records(log) if record.level is not LogLevel.WARNING]
    ending = [record for record in ending if not is_shutdown_noise(record)]
    newest_first = [record for record in ending if is_error(record, LogLevel.COMPLAINT)]
    newest_first = [record for record in newest_first if record.template not in usual] or newest_first
    if not newest_first:
        return []
    last = next(filter(is_error, newest_first), newest_first[0])
    if last.has_trace:
        leading = [last]
    elif last.level is LogLevel.ERROR:
        leading = list(filter(is_error, newest_first))
    else:
        leading = list(takewhile(newest_first.__contains__, ending[ending.index(last) :]))
    leading.reverse()
    leading.sort(key=_is_survived)
    return list(dict.fromkeys((*leading, *newest_first)))


def _is_survived(record: LogRecord) -> bool:
    return bool(re.search(r"(?i)will retry|retrying|could not open error log", record.head))


def first_error(log: Sequence[LogRecord], usual: Collection[str] = ()) -> LogRecord | None:
    """Returns the record that says best why a run ended: an error or, without any, the last message."""
    errors = final_errors(log, usual)
    said = (record for record in reversed(log) if not is_shutdown_noise(record))
    return errors[0] if errors else next(said, log[-1] if log else None)


def advice_on(error: LogRecord, log: Sequence[LogRecord]) -> str:
    """Returns what the program suggests in an error, or right after it."""
    nearby = (one.summary for one in log[log.index(error) :][:3])
    return error.hint or next((match[0] for text in nearby if (match := _ADVICE.search(text))), "")


def error_line(lines: Sequence[str]) -> str:
    error = first_error(records(without_noise(lines)))
    return error.summary if error else ""


def without_noise(lines: Sequence[str]) -> list[str]:
    """Drops curl's progress meter, and keeps only the last of equal lines."""
    return [line for line in dict.fromkeys(lines[::-1]) if line.strip() and not _CURL_METER.match(line)][::-1]


def before_shutdown(log: Sequence[LogRecord]) -> Sequence[LogRecord]:
    """Drops what a program has logged since it was told to stop."""
    stops = (at for at, record in enumerate(log) if re.search(r"(?i)SIG(TERM|QUIT)|shutting down", record.head))
    return log[: next(stops, None)]


def excerpt(log: Sequence[str], error: LogRecord | None = None) -> list[str]:
    """Returns the last lines without source code: from shortly before ``error``, or with it above them."""
    source = set(source_lines(log))
    last = without_noise([line for at, line in enumerate(log) if at not in source and not is_filler(line)])[
        -_SHOWN_LINES:
    ]
    if error is None:
        return last
    starts = [at for at in range(len(last)) if any(error.lines[0] in one.lines for one in records(last[at:]))]
    return last[max(0, starts[-1] - _LINES_BEFORE) :] if starts else [error.lines[0], GAP, *last[2:]]


class Repetition(NamedTuple):
    record: LogRecord
    """The latest."""
    times: tuple[float, ...]
    has_recovered: bool
    """Whether the program has reported a success since."""
    is_among_successes: bool
    """Whether it has logged as many good requests as these errors, since they began."""

    @property
    def is_lasting(self) -> bool:
        return bool(_LASTING.search(self.record.head))

    def goes_on(self, now: float) -> bool:
        gaps = [later - earlier for earlier, later in pairwise(self.times)]
        return not self.has_recovered and now - self.times[-1] <= max(
            _LASTS if self.is_lasting else _FRESH, 3 * median(gaps or [0])
        )


def repetitions(log: Sequence[LogRecord], now: float) -> Iterator[Repetition]:
    """Groups the recent warnings and errors by template, in the order in which they last occurred."""
    positions: dict[str, list[int]] = {}
    for at, record in enumerate(log):
        is_notable = record.complains or record.level is LogLevel.WARNING
        if is_notable and record.time is not None and now - record.time <= _RECENT:
            positions.setdefault(record.template, []).append(at)
    calm = {at: record.head for at, record in enumerate(log) if record.level < LogLevel.COMPLAINT}
    calm = {at: text for at, text in calm.items() if not _NEGATED.search(text)}
    recoveries = [at for at, text in calm.items() if _RECOVERED.search(text) and not log[at].status]
    successes = [at for at, text in calm.items() if (log[at].status < 400 if log[at].status else _SUCCESS.search(text))]
    for places in sorted(positions.values(), key=lambda places: places[-1]):
        relapses = sum(any(earlier < at < later for at in recoveries) for earlier, later in pairwise(places))
        has_recovered = any(at > places[-1] for at in recoveries) and relapses < _RELAPSES
        is_among_successes = sum(at > places[0] for at in successes) >= max(len(places) - 1, 1)
        times = tuple(log[at].time or 0.0 for at in places)
        yield Repetition(log[places[-1]], times, has_recovered, is_among_successes)
