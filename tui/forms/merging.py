"""Three-way merge of the user's edits in a form with a change that someone else made to the same object.

A value that only one side changed is merged automatically. The user resolves conflicts. List items are matched by key:
variables by name, ports by published port, and mounts by target. Settings that have no form field keep their current
value.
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
from backends.model.spec import as_object
from tui.forms.fields import InputType, all_fields
from tui.forms.model import Form
from tui.forms.service.facts import ports_in
from tui.forms.spec import FormData, Original, Values
from tui.forms.validation import validate


class Side(Enum):
    """Which value to keep when the user and someone else have changed the same setting at the same time."""

    THEIRS = "theirs"
    YOURS = "yours"
    BOTH = "both"
    """Keeps both of two conflicting port mappings, by moving the user's mapping to the next free port."""


@dataclass(frozen=True, slots=True)
class MergeRow:
    """One setting in a three-way merge between the user's edits and someone else's change to the same Docker object.

    ``base`` is the value when the user opened the form. ``theirs`` is the other person's value. ``yours`` is the user's
    value. An empty tuple means that the setting is not set.
    """

    field: str
    key: str
    """Identifies the item in a multi-value field, such as a variable's name; empty for a single-value field."""
    base: tuple[str, ...]
    theirs: tuple[str, ...]
    yours: tuple[str, ...]
    renamed: str = ""
    """The user's port mapping with the next free port, such as ``8081:80`` for ``8080:80``.

    Used if both sides published the same port and the user keeps both. Empty for other settings, or if no port is free.
    """

    @property
    def conflict(self) -> bool:
        """True if the user and someone else have both changed this setting, to different values."""
        return self.base != self.theirs and self.base != self.yours and self.theirs != self.yours

    @property
    def default(self) -> Side | None:
        """Which value to keep by default: the user's or the other person's, depending on who changed the setting.

        ``None`` if both changed the setting, to different values.
        """
        if self.conflict:
            return None
        return Side.YOURS if self.base == self.theirs else Side.THEIRS


@dataclass(frozen=True, slots=True)
class EditMerge:
    """A three-way merge of an edit form with a change that someone else made to the same object meanwhile."""

    form: Form
    now: Original
    """The edited Docker object as it is now, including the other person's change."""
    rows: tuple[MergeRow, ...]
    """One row for each setting that the user or the other person changed, conflicts first."""

    def values(self, choices: Mapping[int, Side]) -> dict[str, tuple[str, ...]]:
        """Returns the form's values after merging the user's edits with someone else's change to the same object.

        ``choices`` says which value the user chose to keep for each setting, by index in ``self.rows``. For example,
        ``{0: Side.THEIRS}`` keeps the other person's value for the first setting.
        """
        return merged(self.now.values, self.rows, choices)

    def line(self, choices: Mapping[int, Side]) -> str:
        """Returns the masked docker command that applies the user's edits on top of the other person's change.

        ``choices`` says whose value to keep for each setting, by index in ``self.rows``. Returns an empty string if the
        command would change nothing.
        """
        values, view = self.values(choices), self.form.view
        if values == dict(self.now.values):
            return ""
        fetched = replace(view.fetched, original=self.now)
        return validate(replace(view, values=values, fetched=fetched, request=None, findings=(), memo={})).masked_line


def merge(form: Form, outcome: Outcome) -> EditMerge | None:
    """Combines the user's edits in ``form`` with changes that someone else made to the same Docker object meanwhile.

    ``outcome`` is the result of the form's update, which the engine rejected because the object's version was outdated.
    Returns ``None`` if the form does not support merging or the object's current state is unknown.
    """
    original, edit = form.fetched.original, form.spec.edit
    if edit is None or edit.rebase is None or original is None or outcome.retry is None:
        return None
    target = outcome.retry.targets[0]
    now = edit.rebase(form.view, as_object(target.before), target.version)
    return EditMerge(form, now, merge_rows(original.values, now.values, form.values, _lists(form)))


def _lists(form: Form) -> list[str]:
    return [field.name for field in all_fields(form.spec).values() if field.input_type is InputType.LIST]


def reload(form: Form, fetched: FormData) -> None:
    """Loads new data into a form, and moves its edits onto the object's current state.

    If they conflict, the form keeps the older state, so that submitting it asks the user.
    """
    original, now = form.fetched.original, fetched.original
    form.load(replace(fetched, original=original or now))
    if original is not None and now is not None:
        rows = merge_rows(original.values, now.values, form.values, _lists(form))
        if not any(row.conflict for row in rows):
            form.rebase(now, merged(now.values, rows, {}))


def reapplied(form: Form, base: Values, yours: Values) -> dict[str, tuple[str, ...]]:
    """Applies the edits from ``base`` to ``yours`` to the form's object. Where both changed a value, yours wins."""
    lists = _lists(form)
    rows = list(merge_rows({**form.saved, **base}, form.saved, {**form.saved, **yours}, lists))
    for at, row in enumerate(rows):
        if row.field in lists and not row.key:  # an unfinished list may have invalid or duplicate items
            kept = [text for text in row.yours if text in row.theirs or text not in row.base]
            rows[at] = replace(row, yours=(*kept, *(text for text in row.theirs if text not in (*row.base, *kept))))
    return merged(form.saved, rows, {at: Side.YOURS for at, row in enumerate(rows) if row.conflict})


def merge_rows(base: Values, theirs: Values, yours: Values, lists: Sequence[str]) -> tuple[MergeRow, ...]:
    """Compares three versions of a form's values, and returns one row per changed setting, conflicts first.

    ``base`` holds the values when the form opened, ``theirs`` those that someone else saved in the meantime, and
    ``yours`` the user's edits. The fields named in ``lists`` are compared item by item.
    """
    rows: list[MergeRow] = []
    published = {int(port.get("PublishedPort") or 0) for text in theirs.get("publish", ()) for port in ports_in(text)}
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
            before, other, mine = (_value_at(side, key) for side in (was, their_values, your_values))
            rows.append(MergeRow(name, key, before, other, mine, _on_free_port(name, mine, published)))
    differing = [row for row in rows if row.base != row.theirs or row.base != row.yours]
    return tuple(sorted(differing, key=lambda row: not row.conflict))


def merged(theirs: Values, rows: Sequence[MergeRow], choices: Mapping[int, Side]) -> dict[str, tuple[str, ...]]:
    """Applies the user's form edits to the values that someone else saved in the meantime, and returns the result.

    ``theirs`` holds the other person's values. ``rows`` lists the changed settings. ``choices`` says whose value to
    keep for each setting, by index in ``rows``.
    """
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


#: Maps a list field to the function that returns the identifying part of an item, such as a variable's name.
_KEYS: Mapping[str, Callable[[str], str]] = {**KEYS, "log-opt": before_equals, "publish": _port_key}


def _keyed(name: str, texts: Sequence[str]) -> dict[str, str] | None:
    """Indexes the values of the multi-value field ``name`` by their identifying part, such as a variable's name.

    Returns ``None`` if a value cannot be parsed or two values have the same key.
    """
    key: Callable[[str], str] = _KEYS.get(name, str)
    try:
        by_key = {key(text): text for text in texts}
    except BadValue, KeyError:
        return None
    return by_key if len(by_key) == len(texts) else None


def _on_free_port(name: str, yours: Sequence[str], published: set[int]) -> str:
    """Returns the user's port mapping with the next free published port: ``8080:80`` becomes ``8081:80``.

    ``yours`` holds the user's value for the form field ``name``. ``published`` holds the ports in use. Returns an empty
    string unless the field is ``publish`` and the value publishes exactly one port.
    """
    ports = ports_in(yours[0]) if name == "publish" and yours else []
    if len(ports) != 1 or not ports[0].get("PublishedPort"):
        return ""
    number = int(ports[0]["PublishedPort"])
    free = next((n for n in range(number + 1, 65536) if n not in published), 0)
    return show_port({**ports[0], "PublishedPort": free}) if free else ""
