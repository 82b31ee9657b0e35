"""Structured log lines: shown readable, and searched by their fields."""

from __future__ import annotations

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from backends.model.api import LogLine
from tui.text.fit import width
from tui.text.span import plain
from tui.views.logs.fields import readable
from tui.views.logs.render import LogDisplayOptions, rows
from tui.views.logs.search import search

ORDER = json.dumps(
    {"time": "2026-11-24T10:00:00Z", "level": "error", "msg": 'order "7" failed', "status": 502, "took": "611ms"}
    | {"request": {"method": "GET"}}
)
FINE = '{"severity":"INFO","message":"fine","status":200,"took":"12ms"}'
LOGFMT = 'ts=1700000000 lvl=warn msg="pool is \\"full\\"" used=19 of=20'
PLAIN = "2026-11-24 10:00:00 WARNING status code 5xx, a->b"


def text(line: str) -> str | None:
    row = readable(line)
    return plain(row) if row is not None else None


def test_structured_lines_are_shown_as_level_message_and_fields() -> None:
    assert text(ORDER) == 'ERROR order "7" failed  status=502  took=611ms  request.method=GET'
    assert text(LOGFMT) == 'WARN  pool is "full"  used=19  of=20'
    # pino writes levels as numbers; colours and line breaks in a value do not lay anything out
    assert text('{"level":40,"msg":"\\u001b[31mslow\\u001b[0m","sql":"select\\n1"}') == 'WARN  slow  sql="select\\n1"'


@pytest.mark.parametrize(
    "line", [PLAIN, "{broken", "[1, 2]", "a=1", "{}", "msg=x and more", '{"a":' * 5000 + "1" + "}" * 5000]
)
def test_unstructured_line_is_unchanged(line: str) -> None:
    assert readable(line) is None
    assert "".join(
        plain(row) for row in rows(LogLine(None, "stdout", line), LogDisplayOptions(times=False), 9999)
    ).startswith(line[:9000])


@pytest.mark.parametrize(
    ("line", "shown"),
    [
        ("level=info msg=done time=35ms tag=a tag=b", "INFO  done  time=35ms  tag=a  tag=b"),
        (
            '{"level":"info","ts":1700000000,"msg":"slow","time":"2.5s","sum":12345678901234567890.12}',
            "INFO  slow  time=2.5s  sum=12345678901234567890.12",
        ),
        ('{"msg":"a","msg":"b","message":"c","level":"","ts":12}', 'c  msg=a  msg=b  level=""  ts=12'),
        ('{"msg":"m","a":{"b":1.10},"a.b":1e400,"c":-0,"d":null,"e":{}}', "m  a.b=1.10  a.b=1e400  c=-0  d=null  e={}"),
        ('{"msg":"m","all":[0.10,"x",{"k":1,"k":2.0}]}', 'm  all=[0.10,"x",{"k":1,"k":2.0}]'),
        ('{"msg":"m","n":' + "9" * 4400 + "}", "m  n=" + "9" * 4400),
        ('time="2026-11-24T10:00:00.5+02:00" msg=due timestamp=1800000000', "due  timestamp=1800000000"),
        ('{"ts":1.7e+09,"msg":"m"}', "m"),
        ('{"time":1700000000123,"msg":"m"}', "m"),
        ("load 10%\rload 50%\rload 100%", "load 100%"),
        ("load 10%\rload 100%\r\x1b[K\r", "load 100%"),
        ("\x1b[" + "1" * 5000 + "mtext", "text"),
    ],
    ids=lambda value: value[:20],
)
def test_a_readable_line_drops_no_field_and_rounds_no_number(line: str, shown: str) -> None:
    (row,) = rows(LogLine(None, "stdout", line), LogDisplayOptions(times=False), 9999)
    assert plain(row) == shown


def test_raw_option_shows_the_original_line() -> None:
    (row,) = rows(LogLine(None, "stdout", FINE), LogDisplayOptions(times=False, raw=True), 200)
    assert plain(row) == FINE


@pytest.mark.parametrize(
    ("typed", "expected"),
    [
        ("level=error", {ORDER}),
        ("level=WARN", {LOGFMT, PLAIN}),
        ("level>=warn", {ORDER, LOGFMT, PLAIN}),
        ("status>499", {ORDER}),
        ("status<300 took<100ms", {FINE}),
        ("status=20", set()),
        ("status=(5|2)\\d\\d", {ORDER, FINE}),
        ("request.method=GET", {ORDER}),
        ("level!=info status!=502", {LOGFMT, PLAIN}),
        ("level=error order .7", set()),
        ('"order" level=error', {ORDER}),
        ("status code", {PLAIN}),
        ("a->b", {PLAIN}),
    ],
)
def test_search_matches_fields_and_text(typed: str, expected: set[str]) -> None:
    query = search(typed)
    assert {line for line in (ORDER, FINE, LOGFMT, PLAIN) if query.matches(line)} == expected


def test_value_matches_as_prefix_while_typing() -> None:
    assert search("status=50", typing=True).matches(ORDER)
    assert not search("status=50").matches(ORDER)


def test_non_numeric_comparison_is_reported() -> None:
    assert search("status>many").problem == "many is not a number; searching for status>many as text"


def test_match_is_highlighted_when_field_name_is_hidden() -> None:
    (row,) = rows(
        LogLine(None, "stdout", ORDER), LogDisplayOptions(times=False), 200, search("level=error").pattern, current=True
    )
    assert [part for part, style in row if "reverse" in style] == ["ERROR"]


@given(st.text(max_size=80) | st.dictionaries(st.text(max_size=5), st.text(max_size=9)).map(json.dumps), st.text())
def test_no_line_and_no_search_breaks_the_view(line: str, typed: str) -> None:
    options, query = LogDisplayOptions(times=False), search(typed)
    query.matches(line)
    wrapped = rows(LogLine(None, "stdout", line), options, 40, query.pattern, current=True)
    assert all(width(plain(row)) <= 40 for row in wrapped)


def test_java_log_levels_are_ranked() -> None:
    matching = [
        line for line in ("FINE", "CONFIG", "SEVERE", "pass") if search("level>=warn").matches(f"level={line} msg=x")
    ]
    assert matching == ["SEVERE"]
    styles = {word: (readable(f"level={word} msg=x") or ())[0][1] for word in ("FINE", "CONFIG", "SEVERE", "pass")}
    assert styles == {"FINE": "muted", "CONFIG": "", "SEVERE": "err", "pass": ""}
