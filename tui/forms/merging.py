"""Three-way merge of a form with a concurrent change: original, current and the form's values.

List values are matched by key (variables by name, ports by published port, mounts by target). One-sided changes are
applied; the user resolves conflicts. Parts of the object without a field keep their current value.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Enum
from typing import Any

from backends.change.cli.flag_error import BadValue
from backends.change.run.outcome import Outcome
from backends.change.service.edit import KEYS, before_equals
from backends.change.service.ports import parse_ports, show_port
from backends.change.spec import as_object
from tui.forms.fields import Shape, all_fields
from tui.forms.model import Form
from tui.forms.spec import Original, Values
from tui.forms.validation import validate


class Side(Enum):
    """The side whose value is used."""

    THEIRS = "theirs"
    YOURS = "yours"
    BOTH = "both"
    """Keep theirs, and add yours under another key (a port on the next free number)."""


@dataclass(frozen=True, slots=True)
class MergeRow:
    """A value that differs between the sides; empty on a side that lacks it."""

    field: str
    key: str
    """The key in a list; empty for a field with one value."""
    base: tuple[str, ...]
    theirs: tuple[str, ...]
    yours: tuple[str, ...]
    renamed: str = ""
    """Yours under a free key; empty where there is none."""

    @property
    def conflict(self) -> bool:
        """True if both sides changed it, each to another value."""
        return self.base != self.theirs and self.base != self.yours and self.theirs != self.yours

    @property
    def default(self) -> Side | None:
        """The side chosen automatically; ``None`` for a conflict."""
        if self.conflict:
            return None
        return Side.YOURS if self.base == self.theirs else Side.THEIRS


@dataclass(frozen=True, slots=True)
class EditMerge:
    """The merge of a form with a concurrent change of its object."""

    form: Form
    now: Original
    """The object as it is now."""
    rows: tuple[MergeRow, ...]
    """All differing values, conflicts first."""

    def values(self, choices: Mapping[int, Side]) -> dict[str, tuple[str, ...]]:
        """Returns the merged field values; ``choices`` is keyed by row index."""
        return merged(self.now.values, self.rows, choices)

    def line(self, choices: Mapping[int, Side]) -> str:
        """Returns the docker command for the merged values; empty if it changes nothing."""
        values, view = self.values(choices), self.form.view
        if values == dict(self.now.values):
            return ""
        gathered = replace(view.gathered, original=self.now)
        return validate(replace(view, values=values, gathered=gathered, request=None, findings=(), memo={})).line


def merge(form: Form, outcome: Outcome) -> EditMerge | None:
    """Merges a form after a version conflict; ``None`` if it cannot be merged."""
    original, edit = form.gathered.original, form.spec.edit
    if edit is None or edit.rebase is None or original is None or outcome.retry is None:
        return None
    target = outcome.retry.targets[0]
    now = edit.rebase(form.view, as_object(target.before), target.version)
    lists = [field.name for field in all_fields(form.spec).values() if field.shape is Shape.LIST]
    return EditMerge(form, now, merge_rows(original.values, now.values, form.values, lists))


def merge_rows(base: Values, theirs: Values, yours: Values, lists: Sequence[str]) -> tuple[MergeRow, ...]:
    """Returns all differing values, conflicts first. ``lists`` are the fields with several values."""
    rows: list[MergeRow] = []
    published = _published(theirs)
    for name in dict.fromkeys((*theirs, *yours, *base)):
        old, others, own = (tuple(side.get(name, ())) for side in (base, theirs, yours))
        if old == others == own:
            continue
        keyed = [_keyed(name, side) for side in (old, others, own)]
        if name not in lists or name in _ORDERED or None in keyed:
            rows.append(MergeRow(name, "", old, others, own))
            continue
        was, their_values, your_values = (each or {} for each in keyed)
        for key in dict.fromkeys((*their_values, *your_values, *was)):
            mine = _value_at(your_values, key)
            rows.append(
                MergeRow(
                    name,
                    key,
                    _value_at(was, key),
                    _value_at(their_values, key),
                    mine,
                    _on_free_port(name, mine, published),
                )
            )
    differing = [row for row in rows if row.base != row.theirs or row.base != row.yours]
    return tuple(sorted(differing, key=lambda row: not row.conflict))


def merged(theirs: Values, rows: Sequence[MergeRow], choices: Mapping[int, Side]) -> dict[str, tuple[str, ...]]:
    """Applies your values to theirs, row by row; theirs wins an unresolved conflict."""
    values = {name: tuple(texts) for name, texts in theirs.items()}
    for number, row in enumerate(rows):
        side = choices.get(number) or row.default or Side.THEIRS
        if side is Side.THEIRS:
            continue
        if not row.key:
            values[row.field] = row.yours
            continue
        texts = list(values.get(row.field, ()))
        if side is Side.BOTH:
            texts.append(row.renamed)
        elif row.theirs and row.theirs[0] in texts:
            at = texts.index(row.theirs[0])
            texts[at : at + 1] = row.yours
        else:
            texts += row.yours
        values[row.field] = tuple(texts)
    return {name: texts for name, texts in values.items() if texts}


def _value_at(values: Mapping[str, str], key: str) -> tuple[str, ...]:
    return (values[key],) if key in values else ()


#: Lists whose order matters; they are merged as one value.
_ORDERED = frozenset({"placement-pref"})


def _port_key(text: str) -> str:
    ports = parse_ports(text)
    if len(ports) != 1:
        return text
    port: dict[str, Any] = ports[0]
    number = port.get("PublishedPort") or f"to {port.get('TargetPort')}"
    return f"{number}/{port.get('Protocol', 'tcp')}"


#: Key functions for list values by field, including ports and lists that an update replaces entirely.
_KEYS: Mapping[str, Callable[[str], str]] = {**KEYS, "log-opt": before_equals, "publish": _port_key}


def _keyed(name: str, texts: Sequence[str]) -> dict[str, str] | None:
    """Values by key; ``None`` where a key is missing or ambiguous."""
    key: Callable[[str], str] = _KEYS.get(name, str)
    try:
        by_key = {key(text): text for text in texts}
    except (BadValue, KeyError):
        return None
    return by_key if len(by_key) == len(texts) else None


def _published(values: Values) -> set[int]:
    ports: set[int] = set()
    for text in values.get("publish", ()):
        try:
            ports |= {int(port.get("PublishedPort") or 0) for port in parse_ports(text)}
        except BadValue:
            continue
    return ports


def _on_free_port(name: str, yours: Sequence[str], published: set[int]) -> str:
    """Returns your port moved to the next published port that is free on their side."""
    if name != "publish" or not yours:
        return ""
    try:
        ports = parse_ports(yours[0])
    except BadValue:
        return ""
    if len(ports) != 1 or not ports[0].get("PublishedPort"):
        return ""
    number = int(ports[0]["PublishedPort"])
    free = next((n for n in range(number + 1, 65536) if n not in published), 0)
    return show_port({**ports[0], "PublishedPort": free}) if free else ""
