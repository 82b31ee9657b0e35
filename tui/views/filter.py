"""Compiles the filter text that the user types after ``/`` to a predicate on table rows.

A filter consists of terms: words, regular expressions, and conditions on fields or labels. All terms must match. A
leading ``!`` negates a term, and quotes preserve spaces. A term ignores case unless it contains a capital letter.

Compilation never fails. A term that cannot be parsed is matched as plain text, and the problem is reported in the
result's ``error``.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from operator import ge, gt, le, lt
from typing import Any, cast

from msgspec import Struct

from backends.model import Kind, Snapshot
from backends.state.grouping import Memo
from tui.text.span import plain
from tui.text.spelling import nearest
from tui.views.related_fields import RELATED, labels_of
from tui.views.render import RenderContext
from tui.views.scope import SHARED
from tui.views.tables.spec import Column, TableSpec

Reader = Callable[[Any, RenderContext], str]
Test = Callable[[Any, RenderContext], bool]


_QUOTED = re.compile(r"\"[^\"]*\"|'[^']*'")
_TERM = re.compile(rf"(?:{_QUOTED.pattern}|\S)+")

#: Part of a task container's full name (``web.2.xr5n…``), or an ID: too specific to match by chance.
_FULL_NAME = re.compile(r"\w\.\w+\.|[a-z0-9]{12}")
_ID = re.compile(r"(?=.*\d)[a-z0-9]{12,}")
_REGEX = re.compile(r"[\\^$*+?()\[\]{}|]|\.[*+?]")
#: A row's cells are joined by newlines: ``^`` and ``$`` anchor to a cell, and ``.*`` spans cells.
_FLAGS = re.MULTILINE | re.DOTALL
#: The name must end in a word character, so ``a->b`` is a plain word.
_MEASURE = re.compile(r"([A-Za-z](?:[\w-]*\w)?)([<>]=?)(.*)", re.DOTALL)
_NUMBER = re.compile(r"(\d+(?:\.\d+)?|\.\d+)\s*([kmgt]?)(?:i?b)?(?:/s)?%?", re.IGNORECASE)
_COMPARES: Mapping[str, Callable[[float, float], bool]] = {">": gt, ">=": ge, "<": lt, "<=": le}
_FIELD = re.compile(r"([A-Za-z][\w-]*)(!?=)(.*)", re.DOTALL)
#: Columns whose text changes over time. Plain search words ignore them, so that each row's text can be cached.
_TIMED = frozenset({"age", "since", "updated", "created", "cpu", "memory", "net", "disk"})
#: Fields that plain words search even if no column shows them.
_ALSO_SEARCHED = ("address", "alias", "port")
#: Columns that were added later, and would change the results of ``--filter``.
_NOT_FOR_SCRIPTS = frozenset({"reserved", "copy", "sharing"})
#: Shorter words would match, and so cause the redaction of, almost every container's command.
_MIN_REDACTED = 3
#: Maximum number of cached row texts; more than any table has.
_MAX_CACHED = 50_000


class Filter(Struct, frozen=True):
    """A compiled row filter for one table, built from the text that the user types after pressing ``/``."""

    predicate: Test
    error: str = ""
    """Error for a term that could not be parsed; otherwise empty."""
    words: tuple[str, ...] = ()
    """Plain search words, for highlighting matches."""
    plain: bool = False
    """Whether the filter has only plain search words: no fields, negations or regular expressions."""
    metrics: frozenset[str] = frozenset()
    """Names of the metrics that the filter compares, such as ``cpu`` in ``cpu>50%``.

    A metric such as CPU usage changes over time, so the set of matching rows can change too.
    """

    by_name: Test | None = None
    """Tells whether a row's name contains all plain words. Such a row gets the cursor."""
    needs_tasks: bool = False

    def broader_predicate(self, other: Filter | None) -> Test | None:
        """Returns the predicate of the filter ``other`` if that filter matches every row that this filter matches.

        For example, the filter ``we`` matches every row that ``web`` matches. The caller can then skip the rows that
        ``other`` has already rejected. Returns ``None`` in all other cases, and for filters that are not plain words.
        """
        if other is None or not (self.plain and other.plain):
            return None
        narrower = all(
            any(old in new or (old == old.lower() and old in new.lower()) for new in self.words) for old in other.words
        )
        return other.predicate if narrower else None

    def __bool__(self) -> bool:
        return self.predicate is not _all


def _all(_row: Any, _ctx: RenderContext) -> bool:
    return True


def compile_filter(text: str, spec: TableSpec[Any], *, typing: bool = False, script: bool = False) -> Filter:
    """Compiles the text typed after ``/`` into a row filter for the table ``spec``.

    Errors are reported in ``Filter.error``. ``typing`` means that the last term may be incomplete, so its value matches
    as a prefix: ``state=run`` matches ``running``. ``script`` keeps the narrower, stable rules of ``--filter``.
    """
    error = ""
    tests: list[Test] = []
    words: list[str] = []
    only_words = True
    metrics: set[str] = set()
    haystack = _Haystack(spec, script)
    needs_tasks = False
    terms = split(text)
    for at, term in enumerate(terms):
        negative = term.startswith("!") and len(term) > 1
        body = term[1:] if negative else term
        field = _FIELD.fullmatch(body)
        test: Test
        metric, compared, problem = _measure(body, spec)
        error = error or problem
        if compared is not None:
            test, only_words = compared, False
            metrics.add(metric)
        elif field is not None and not _REGEX.search(field[1]):
            open_end = typing and at == len(terms) - 1 and not text[-1].isspace()
            field_test, problem = _field(field[1], field[2], field[3], spec, haystack, open_end)
            test, error = field_test, error or problem
            needs_tasks |= field[1].lower() in RELATED.keys() - spec.filters.keys()
            only_words = False
        elif body.startswith("~") and len(body) > 1:
            test, only_words = _fuzzy(body[1:], spec), False
        else:
            matcher, problem = _matcher(body)
            error = error or problem
            redacted = None if script else next((column for column in spec.columns if column.unredacted), None)
            if redacted and len(body) < _MIN_REDACTED:
                redacted, only_words = None, False  # a longer word may match more rows
            test = haystack.test(matcher, redacted)
            only_words = only_words and not negative and not _REGEX.search(body)
            # A plain word such as "db" could match the random ending of any task container's name.
            if spec.kind is Kind.CONTAINER and _FULL_NAME.search(body):
                test, only_words = _or_field(test, matcher, spec.filters.get("name")), False
            if not script and _ID.fullmatch(body):
                test, only_words = _or_field(test, matcher, spec.filters.get("id")), False
            if not negative:
                words.append(body)
        tests.append(_not(test) if negative else test)
    if not tests:
        return Filter(_all, error)
    together = tuple(tests)
    every = lambda row, ctx: all(test(row, ctx) for test in together)  # noqa: E731
    predicate = tests[0] if len(tests) == 1 else every
    name, lowered = _name_reader(spec), [word.lower() for word in words]
    by_name = (lambda row, ctx: all(word in name(row, ctx).lower() for word in lowered)) if words else None
    return Filter(predicate, error, tuple(words), only_words, frozenset(metrics), by_name, needs_tasks)


def cache_texts(spec: TableSpec[Any], rows: Iterable[Any], ctx: RenderContext) -> None:
    haystack = _Haystack(spec, script=False)
    for row in rows:
        haystack.entry(row, ctx)


def _name_reader(spec: TableSpec[Any]) -> Reader:
    return partial(_text, next((column for column in spec.columns if column.id == "name"), spec.columns[0]))


def _has_related(spec: TableSpec[Any], script: bool) -> bool:
    return bool(spec.kind or spec.objects) and not script


def fields(spec: TableSpec[Any], *, script: bool = False) -> tuple[str, ...]:
    """Returns the field names that a table accepts in a ``field=value`` filter."""
    related = ("label", *RELATED) if _has_related(spec, script) else ()
    return tuple(dict.fromkeys((*spec.filters, *related, *(column.id for column in spec.columns))))


def available_values(text: str, spec: TableSpec[Any], rows: Iterable[Any], ctx: RenderContext) -> str:
    """Returns a hint for a filter that matches nothing, listing the values that the filtered field does have.

    For example, ``state=foo`` gives ``States here: running 12, failed 3.`` Only the filter's first field is used.
    Returns an empty string if the filter names no field, or if that field is empty in all rows.
    """
    for term in split(text):
        field = _FIELD.fullmatch(term)
        read = _reader(field[1].lower(), spec) if field is not None else None
        if field is None or read is None or field[2] == "!=" or field[1].lower() == "label":
            continue
        counts = Counter(value for row in rows if (value := read(row, ctx).strip()))
        top = [f"{value} {count:,}" for value, count in counts.most_common(_VALUES)]
        more = len(counts) - len(top)
        if not top:
            return ""
        return f"{_plural(field[1].capitalize())} here: {', '.join(top)}{f' and {more:,} more' if more else ''}."
    return ""


def _plural(word: str) -> str:
    return f"{word}es" if word.endswith("s") else f"{word[:-1]}ies" if word.endswith("y") else f"{word}s"


#: Maximum number of field values to suggest when a filter matches nothing.
_VALUES = 8


def split(text: str) -> list[str]:
    """Splits filter text at whitespace, except inside quotes. An unclosed quote is a literal character."""
    terms = (_QUOTED.sub(lambda quoted: quoted[0][1:-1], term) for term in _TERM.findall(text))
    return [term for term in terms if term]


def _matcher(word: str) -> tuple[Callable[[str, str], bool], str]:
    """Compiles one word of a filter, which may be a regular expression. Returns (match function, error message).

    Call the function as ``match(text, text.lower())``. The error message is empty unless the word is an invalid regular
    expression.
    """
    error = ""
    exact = word != word.lower()
    if _REGEX.search(word):
        try:
            pattern = re.compile(word, _FLAGS if exact else _FLAGS | re.IGNORECASE)
        except (re.error, OverflowError, RecursionError) as problem:
            error = f"{word} is not a valid regular expression ({problem}); escape special characters, as in \\(."
        else:
            return (lambda whole, _lowered: pattern.search(whole) is not None), ""
    if exact:
        return (lambda whole, _lowered: word in whole), error
    return (lambda _whole, lowered: word in lowered), error


def _fuzzy(letters: str, spec: TableSpec[Any]) -> Test:
    """Returns a predicate that fuzzy-matches a row's name.

    The name must contain all characters of ``letters`` in order, but other characters may come between them.
    """
    pattern = re.compile(".*?".join(map(re.escape, letters)), re.IGNORECASE if letters == letters.lower() else 0)
    name = _name_reader(spec)
    return lambda row, ctx: pattern.search(name(row, ctx)) is not None


def matcher_of(value: str, open_end: bool) -> tuple[Callable[[str, str], bool], str]:
    """Compiles the value of a ``field=value`` filter. Returns (match function, error message).

    A plain value must match a whole word: ``worker-1`` does not match ``worker-10``. With ``open_end=True``, the value
    may also match the start of a word.
    """
    if not value or _REGEX.search(value):
        return _matcher(value)
    end = "" if open_end else r"(?![\w-])"
    flags = re.IGNORECASE if value == value.lower() else 0
    pattern = re.compile(rf"(?<![\w-]){re.escape(value)}{end}", flags)
    return (lambda whole, _lowered: pattern.search(whole) is not None), ""


def _not(test: Test) -> Test:
    return lambda row, ctx: not test(row, ctx)


def _or_field(test: Test, matcher: Callable[[str, str], bool], read: Reader | None) -> Test:
    """Extends ``test`` to a field that the table shows only in part, such as a container's full name or ID."""
    if read is None:
        return test
    return lambda row, ctx: test(row, ctx) or matcher(text := read(row, ctx), text.lower())


def _field(
    name: str, operator: str, value: str, spec: TableSpec[Any], haystack: _Haystack, open_end: bool
) -> tuple[Test, str]:
    field = name.lower()
    negated = operator == "!="
    if open_end and not value:
        return _all, ""
    read = _reader(field, spec, haystack.script)
    if field == "label" and (read is None or spec.kind is Kind.TASK) and _has_related(spec, haystack.script):
        test = _label(value, open_end, spec)
        return (_not(test) if negated else test), ""
    if read is None:
        matcher, _ = _matcher(f"{name}{operator}{value}")
        return haystack.test(matcher), _unknown("field", name, spec, fields(spec, script=haystack.script))
    matcher, error = matcher_of(value, open_end)
    if field == "service" and value and not haystack.script:
        full = matcher  # the name without its stack matches too
        matcher = lambda text, lowered: full(text, lowered) or f"_{value} " in f"{text} "  # noqa: E731
    if field == "label":
        test = _joined_label(read, value, open_end)
    elif not value:
        test = lambda row, ctx: not read(row, ctx).strip()  # noqa: E731
    else:
        test = lambda row, ctx: matcher(text := read(row, ctx), text.lower())  # noqa: E731
    return (_not(test) if negated else test), error


def _unknown(what: str, name: str, spec: TableSpec[Any], valid: Iterable[str]) -> str:
    which = f"{what}s are {', '.join(valid)}" if valid else "it has none"
    return f"{spec.title} has no {what} {name}; {which}.{nearest(name.lower(), valid)}"


def _measure(term: str, spec: TableSpec[Any]) -> tuple[str, Test | None, str]:
    """Parses a filter term that compares a metric with a number, such as ``cpu>50%``.

    Returns (metric name, row predicate, error message). The predicate is ``None`` if the term is not a comparison, or
    if the table has no such metric.
    """
    match = _MEASURE.fullmatch(term)
    if match is None:
        return "", None, ""
    name, sign, value = match[1].lower(), match[2], match[3]
    percent = value.endswith("%") and name in spec.measures
    if percent and f"{name}%" not in spec.measures:
        return name, _all, f"{term}: this metric has no percentage; use a size, such as {name}{sign}1m for 1 MiB."
    # Other descending columns hold times or text.
    counts = [c for c in spec.columns if c.sort and c.descending and c.align == "r"]
    read = spec.measures.get(f"{name}%" if percent else name) or next(
        (c.sort for c in counts if name in (c.id, c.title.lower())), None
    )
    if read is None:
        metrics = dict.fromkeys(
            (*(metric for metric in spec.measures if metric[-1] != "%"), *(c.id for c in counts if not c.group))
        )
        return name, None, _unknown("metric", match[1], spec, metrics)
    number = _NUMBER.fullmatch(value)
    if number is None:
        # Match all rows until a number is typed.
        return name, _all, f"{term} needs a number; use {name}{sign}50 or {name}{sign}1g."
    limit = float(number[1]) * 1024 ** " kmgt".index(number[2].lower() or " ")
    compare, read_metric = _COMPARES[sign], read
    # An unknown metric is negative and matches no comparison.
    return name, lambda row, ctx: (at := cast(float, read_metric(row, ctx))) >= 0 and compare(at, limit), ""


def _reader(name: str, spec: TableSpec[Any], script: bool = False) -> Reader | None:
    own = _own_reader(name, spec)
    if name not in RELATED or not _has_related(spec, script):
        return own

    def related(row: Any, ctx: RenderContext) -> str:
        keys = list(spec.objects_of(row))
        # A row about a node and a service is not about that node's other services.
        keys = [key for key in keys if (key.kind is Kind.NODE) == (name == "node")] or keys
        return " ".join(sorted({value for key in keys for value in RELATED[name](ctx.snapshot, key) if value}))

    if own is None or spec.kind is None or (name == "stack" and spec.kind in SHARED):
        return own or related
    return lambda row, ctx: own(row, ctx) or related(row, ctx)


def _own_reader(name: str, spec: TableSpec[Any]) -> Reader | None:
    for field, reader in spec.filters.items():
        if field.lower() == name:
            return reader
    for column in spec.columns:
        if name in (column.id.lower(), column.title.lower()):
            return partial(_text, column)
    return None


def _text(column: Column[Any], row: Any, ctx: RenderContext) -> str:
    content = column.cell(row, ctx)
    return content if isinstance(content, str) else plain(content)


def _label(value: str, open_end: bool, spec: TableSpec[Any]) -> Test:
    """Returns a predicate for a label filter such as ``env`` (the label exists) or ``env=prod``.

    ``open_end`` means that the user is still typing ``value``. Then ``en`` also matches the label ``env``, and
    ``env=pr`` also matches ``env=prod``.
    """
    key, equals, expected = value.partition("=")

    def has(labels: Mapping[str, str]) -> bool:
        if equals:
            actual = labels.get(key)
            return actual is not None and (actual.startswith(expected) if open_end else actual == expected)
        return any(name.startswith(key) for name in labels) if open_end else key in labels

    return lambda row, ctx: (
        has(getattr(row, "labels", None) or {})
        or any(has(labels) for one in spec.objects_of(row) for labels in labels_of(ctx.snapshot, one))
    )


def _joined_label(read: Callable[[Any, RenderContext], str], value: str, open_end: bool) -> Test:
    """Returns the predicate for a ``label=`` filter, for rows that store all their labels in one string.

    ``read(row, ctx)`` returns that string, such as ``env=prod tier=web``. With ``open_end=True``, ``value`` matches as
    a prefix, so ``env=pr`` finds ``env=prod``.
    """
    needle = f" {value}" if open_end else f" {value} " if "=" in value else f" {value}="
    return lambda row, ctx: needle in f" {read(row, ctx)} "


class _Haystack:
    """Caches, for each table row, the text that the user's filter is matched against.

    Rows are immutable, so the cache key is ``id(row)``. The cache also holds the row itself, so that Python cannot
    reuse that ID. Columns that change over time, such as age and CPU, are left out.
    """

    def __init__(self, spec: TableSpec[Any], script: bool) -> None:
        self._spec, self.script = spec, script
        self._readers = _searched(spec, script)
        self._texts: dict[int, tuple[Any, str, str]] = {}
        self._ctx: RenderContext | None = None

    def _invalidate(self, snapshot: Snapshot) -> None:
        """Discards the cached search text of all rows if other objects that the table displays have changed.

        For example, task rows display node names, so their text must be rebuilt when a node changes.
        """
        depends = self._spec.depends
        maps = (snapshot.links, *(getattr(snapshot, f"{kind.value}s", None) for kind in depends)) if depends else ()
        self._texts = _TEXTS.get(snapshot, (self._spec, self.script, *maps), dict)

    def entry(self, row: Any, ctx: RenderContext) -> tuple[Any, str, str]:
        """Returns the row, its text, and that text in lower case."""
        if ctx is not self._ctx:
            self._ctx = ctx
            self._invalidate(ctx.snapshot)
        if (cached := self._texts.get(id(row))) is None:
            if len(self._texts) >= _MAX_CACHED:
                self._texts.clear()
            whole = "\n".join([read(row, ctx) for read in self._readers])
            cached = self._texts[id(row)] = (row, whole, whole.lower())
        return cached

    def test(self, matcher: Callable[[str, str], bool], redacted: Column[Any] | None = None) -> Test:
        """Returns a test of a row's text, and of the column ``redacted``, which is rendered only if it might match."""
        unredacted = redacted and redacted.unredacted

        def matches(row: Any, ctx: RenderContext) -> bool:
            cached, texts = self.entry(row, ctx), self._texts
            if matcher(cached[1], cached[2]):
                return True
            if not (redacted and unredacted and matcher(raw := unredacted(row), raw.lower())):
                return False
            if -id(row) not in texts:  # negated, to share the cache with the row's other text
                texts[-id(row)] = (row, text := _text(redacted, row, ctx), text.lower())
            return matcher(*texts[-id(row)][1:])

        return matches


def _searched(spec: TableSpec[Any], script: bool) -> list[Reader]:
    """Returns the parts of a row that a plain word is searched in."""
    own: list[Reader] = [spec.haystack] if spec.haystack else []
    columns = {column.id: column for column in spec.columns if column.id not in _TIMED}
    if script:
        return own or [partial(_text, column) for id, column in columns.items() if id not in _NOT_FOR_SCRIPTS]
    own += [spec.filters[id] for id in _ALSO_SEARCHED if id in spec.filters and _plural(id) not in columns]
    return own + [
        column.text or partial(_text, column)
        for id, column in columns.items()
        if id not in spec.in_haystack and not (column.group or column.unredacted)
    ]


#: Cached row texts of the most recently filtered list. It is global because every keystroke compiles a new filter,
#: which should not have to render all rows again.
_TEXTS: Memo[dict[int, tuple[Any, str, str]]] = Memo()
