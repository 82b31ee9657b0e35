"""Renders a form as styled lines: fields, sections, the equivalent docker command and the button. No I/O."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import takewhile

from backends.change.candidates import Candidate
from backends.change.diagnostic import Diagnostic, DiagnosticLevel
from backends.change.request import OWN_PROGRAM, RequestSequence
from backends.util.redaction import SecretValues, redacted_text
from backends.util.wording import listing, plural
from tui.forms.drafts import form_secrets
from tui.forms.fields import Field, FieldGroup, InputType, all_fields, groups_of
from tui.forms.lines import bad, wrapped
from tui.forms.model import Form, Suggestions
from tui.forms.registry import sent_as
from tui.text import hints
from tui.text.clean import clean
from tui.text.fit import chop_line, cut_line, cut_text, fit, line_width, width, wrap, wrap_line
from tui.text.line_edit import LineEdit
from tui.text.names import fit_names, shorten_name
from tui.text.span import BLANK, Line, Span, line
from tui.text.symbols import sym
from tui.views.details.command import command_lines

#: Matches two variables mistakenly typed as one value (``A=1,B=2`` or ``A=1 B=2``). Only upper-case names match, so
#: that Docker's long syntax (``type=bind,src=…``) does not.
_TWO_IN_ONE = re.compile(r"[A-Z_][A-Z0-9_]*=[^, ]*[, ][A-Z_][A-Z0-9_]*=").match

#: Maximum number of visible suggestions.
MAX_SUGGESTIONS = 6
#: Width in terminal cells to which a long value is truncated when an error message quotes it.
_QUOTED_VALUE = 16
_MIN_VALUE = 16
#: A first page with at most this many fields wraps long values even on a small screen.
_FEW_FIELDS = 8
_WRAPPED_ROWS = 4
#: Number of dots shown in place of a secret value, whatever its length.
_DOTS = 12
#: Visible lines of a multi-line field, normally and on a tall screen.
_LINES, _ROOMY_LINES = 8, 18
_SEVERITY_STYLES = {
    DiagnosticLevel.ERROR: ("fail", "err"),
    DiagnosticLevel.WARNING: ("look", "warn"),
    DiagnosticLevel.NOTE: ("", "muted"),
}


@dataclass(frozen=True, slots=True)
class FieldPosition:
    """Maps a screen line to the form field drawn on it, so that a mouse click can select the field."""

    line: int
    at: int
    """Index of the field on the page."""
    row: int
    """Index of the value, in a field that holds several values, such as a list of ports."""


@dataclass(frozen=True, slots=True)
class RenderedFields:
    """The rendered fields of one form page, with their positions for clicks and scrolling."""

    lines: tuple[Line, ...]
    positions: tuple[FieldPosition, ...]
    focus_range: tuple[int, int]
    """Indices in ``lines`` of the focused row, and of the last line of its field."""


@dataclass(frozen=True, slots=True)
class _Size:
    label: int
    value: int
    hint: int

    @property
    def cells(self) -> int:
        """The total width of a form field's row, in terminal cells."""
        return 1 + self.label + 1 + self.value + 2 + self.hint


def _size(form: Form, field: Field, cells: int, hint_cells: int) -> _Size:
    """Divides a row. A long value or hint takes the cells that the other does not need."""
    longest = max((width(clean(other.label)) + 2 for other in form.group.fields), default=10)
    label = max(12, min(longest, cells // 3, 27)) + 2 * form.one_section
    room = max(14, cells - label - 4)
    hint = max(8, min(30, room * 2 // 5))
    spare = room - max(_MIN_VALUE, *map(width, form.rows_of(field))) - 1
    if spare >= hint:
        hint = max(hint, min(hint_cells, spare))
    else:
        hint = 0 if form.by_rows(field) or form.one_section else min(hint, hint_cells)
    return _Size(label, room - hint, hint)


def field_rows(form: Form, cells: int, *, roomy: bool, focused: bool = True) -> RenderedFields:
    """Renders the fields on the form's current page, ``cells`` terminal columns wide.

    ``roomy`` adds a blank line below each field. If ``focused`` is false, no field is drawn with a cursor.
    """
    rows: list[Line] = [BLANK] if roomy else []
    positions: list[FieldPosition] = []
    focus_range, secrets = (0, 0), form_secrets(form)
    for at, field in enumerate(form.group.fields):
        active = focused and at == form.at
        hint = _hint(form, field, active, len(form.rows_of(field)))
        size = _size(form, field, cells, line_width(hint))
        parts = [_text_rows(form, field, active, size, roomy)] if field.input_type is InputType.LINES else None
        for number, part in enumerate(parts or _parts(form, field, active, size, hint, secrets, roomy)):
            positions.append(FieldPosition(len(rows), at, number))
            if active and number == form.row:
                focus_range = (len(rows), len(rows))
            rows += part
        rows += _below(form, field, active, size, roomy)
        if active:
            focus_range = (focus_range[0], len(rows) - 1)
        if roomy:
            rows.append(BLANK)
    if not form.group.fields:
        rows += [BLANK, ((" No changes yet.", "muted"),)]
    return RenderedFields(tuple(rows), tuple(positions), focus_range)


def _parts(
    form: Form, field: Field, active: bool, size: _Size, hint: Line, secrets: SecretValues, roomy: bool
) -> Iterator[list[Line]]:
    """Yields the screen lines for each input row of a form field: its value, then any suggestions and error."""
    texts, at = form.rows_of(field), form.group.fields.index(field)
    digits = {place: str(digit) for digit, place in enumerate(form.numbered, 1)}
    saved = {field.syntax.join([value]) for value in form.saved.get(field.name, ()) if form.by_rows(field)}
    wraps = roomy or form.page > 0 or form.by_rows(field) or len(form.group.fields) <= _FEW_FIELDS
    for number, text in enumerate(texts):
        focused = active and number == form.row
        label = field.label + ("*" if field.required else "") if number == 0 else ""
        changed = bool(text) and text not in saved if saved else number == 0 and form.changed(field.name)
        digit = digits.get((at, number), " " if text else "+") if form.one_section and form.by_rows(field) else ""
        shown = line(
            (sym("marked") if changed else " ", "accent"),
            *fit(((label, "strong bold" if active else "muted"),), size.label - 2 * len(digit)),
            (digit and f"{digit} ", "strong bold" if form.picking else "faint"),
        )
        visible = text if field.is_masked else redacted_text(secrets.text(text))
        value, *rest = _input_rows(form, field, visible, focused, size.value, _WRAPPED_ROWS if wraps or focused else 1)
        rows = [line(shown, value, "  ", () if number else cut_line(hint, size.hint))]
        rows += [line(" " * (1 + size.label), piece) for piece in rest]
        if focused and form.suggestions is not None:
            rows += _suggestion_rows(form.suggestions, size)
        elif focused and form.one_section and not form.picking and (text or form.touched):
            review, down = form.keys.shown("values.review"), form.keys.shown("form.down")
            more = form.keys.shown("values.keep") if form.by_rows(field) and text else down
            rows += _text(size, f"{review} reviews the update; {more} to change more first", "muted", 2)
        problem = _row_problem(form, field, number, texts)
        rows += _finding_rows(problem, field.syntax.split(text), size, 2) if problem is not None else []
        yield rows


def _text_rows(form: Form, field: Field, active: bool, size: _Size, roomy: bool) -> list[Line]:
    """Draws a multi-line field below its label, showing the lines around the cursor with line numbers."""
    edit = form.edit if active else LineEdit(form.rows_of(field)[0])
    texts = edit.text.split("\n")
    cursor_line = edit.text.count("\n", 0, edit.cursor)
    max_lines = _ROOMY_LINES if roomy else _LINES
    first = max(0, min(cursor_line - max_lines // 2, len(texts) - max_lines))
    mark = (sym("marked") if form.changed(field.name) else " ", "accent")
    label = fit(((field.label, "strong bold" if active else "muted"),), size.label)
    rows = [line(mark, *label, " ", cut_line(_hint(form, field, active, 1), size.value + size.hint))]
    room = size.cells - 6
    for number, text in enumerate(texts[first : first + max_lines], first):
        bar = (sym("cursor") if active and number == cursor_line else " ", "accent")
        if active and number == cursor_line:
            column = edit.cursor - sum(len(previous) + 1 for previous in texts[:cursor_line])
            shown = LineEdit(text, column).render(room, "strong on_fieldf", pad=True)
        else:
            shown = ((fit(text, room), "strong on_field"),)
        rows.append(line(bar, (f"{number + 1:>4} ", "faint"), shown))
    return rows


def _row_problem(form: Form, field: Field, number: int, texts: tuple[str, ...]) -> Diagnostic | None:
    """Returns the validation error, if any, to show below one row of a list field such as ``--env``.

    ``texts`` holds the text of all the field's rows, and ``number`` is the index of the row to check.
    """
    if not form.by_rows(field) or not texts[number]:
        return None
    before = sum(len(field.syntax.split(text)) for text in texts[:number])
    indices = range(before, before + len(field.syntax.split(texts[number])))
    return next(
        (form.validation.rows[field.name, at] for at in indices if (field.name, at) in form.validation.rows), None
    )


def _input_rows(form: Form, field: Field, text: str, focused: bool, cells: int, limit: int) -> list[Line]:
    """Draws one value in up to ``limit`` rows. A longer one is cut, or scrolls while it is edited."""
    tint = "on_fieldf" if focused else "on_field"
    bar = (sym("cursor") if focused else " ", "accent" if field.spec.read_only_reason else f"accent {tint}")
    default = field.spec.default(form.view) or (field.flag.default if field.flag is not None else "")
    style = f"{'strong' if text else 'faint'} {tint}"
    if field.spec.read_only_reason:
        style, default = "muted", ""
    elif field.has_options:
        if field.input_type is InputType.SWITCH:
            text, default = {"true": "on", "false": "off"}.get(text, text), "on" if default == "true" else "off"
        style = f"{('strong bold' if text else 'bold') if focused else 'strong' if text else 'muted'} {tint}"
    elif field.is_masked:
        return [line(bar, (fit(sym("ok") * _DOTS if text else "", cells), tint))]
    elif focused and (form.picking or form.sending):
        style, default = "strong bold on_sel", ""
    elif focused:
        rows = chop_line(form.edit.render(cells * limit, f"strong {tint}"), cells)
        return [line(bar, row, (" " * (cells - line_width(row)), tint)) for row in rows]
    if limit > 1 and width(text) > cells:
        # Without the indent, the further rows would look like further values.
        pieces = ["  " * bool(at) + piece for at, piece in enumerate(wrap(text, cells - 2, limit=limit))]
    else:
        pieces = [(shorten_name(text, cells) if field.input_type is InputType.TEXT else text) or default]
    changed = form.changed(field.name)
    return [line(bar, (fit(piece, cells, truncate="m" if changed else "r"), style)) for piece in pieces or [""]]


def _hint(form: Form, field: Field, active: bool, rows: int) -> Line:
    hint = field.spec.hint(form.view)
    if hint is not None:
        return hint
    count = len(form.values.get(field.name, ()))
    if field.required and not count:
        return (("required", "muted"),)
    if active and not field.spec.read_only_reason:
        if field.input_type is InputType.SWITCH:
            return (("space toggles", "muted"),)
        if field.input_type is InputType.CHOICE:
            return ((f"← → {len([c for c in form.choices(field) if c.text])} choices", "muted"),)
        if field.input_type is InputType.LIST and count == rows == 1 and not form.enters_list:
            return (('", " adds another', "muted"),)
    if field.input_type is InputType.LIST and count > 1 and rows == 1:
        return ((f"{count} values", "muted"),)
    if active and field.input_type is InputType.TEXT and field.value_hint and not count:
        return ((field.value_hint, "faint"),)
    if active and field.spec.syntax and not count:
        return ((field.spec.syntax, "faint"),)
    return ()


def _suggestion_rows(suggestions: Suggestions, size: _Size) -> list[Line]:
    items, at = suggestions.items, suggestions.at
    first = max(0, min(at - MAX_SUGGESTIONS + 1, len(items) - MAX_SUGGESTIONS)) if at >= MAX_SUGGESTIONS else 0
    shown = items[first : first + MAX_SUGGESTIONS]
    pad = (" " * (1 + size.label), "")
    room = size.value + 2 + size.hint
    names = min(max((width(clean(_entry(item))) for item in shown), default=0) + 2, room * 3 // 5)
    short = fit_names(map(_entry, items), names)
    rows: list[Line] = []
    for number, candidate in enumerate(shown, first):
        selected = number == at
        base = "on_sel" if selected else "on_raised"
        bar = (sym("cursor") if selected else " ", f"accent {base}")
        name = ((short[_entry(candidate)], f"{'strong bold' if selected else 'text'} {base}"),)
        detail = fit(((candidate.detail, f"muted {base}"),), max(0, room - names))
        rows.append(line(pad, bar, *((t, s or base) for t, s in (*name, *detail))))
    more = f"{len(items)} total   " if len(items) > len(shown) else ""
    chosen = suggestions.chosen
    tab = "tab next field" if chosen is None else "tab create new" if chosen.creates else "tab accept"
    rows.append(line(pad, (f" {more}↓ ↑ choose   {tab}   esc close", "faint")))
    return rows


def _entry(candidate: Candidate) -> str:
    return f"+ create “{candidate.creates}”" if candidate.creates else re.sub(r".*=.*,(?=.)", "…,", candidate.text)


def _below(form: Form, field: Field, active: bool, size: _Size, roomy: bool) -> list[Line]:
    """Draws the lines below a field: errors, a proposed replacement value, the value before editing, and help."""
    in_rows = {id(f) for (name, _), f in form.validation.rows.items() if name == field.name}
    if not form.by_rows(field):
        in_rows = set()
    findings = [f for f in form.findings if f.flag == field.name and id(f) not in in_rows]
    findings = [f for f in findings if f.severity is not DiagnosticLevel.NOTE or active]
    if active and form.suggestions is not None and form.suggestions.chosen is not None:
        findings = []  # a partly typed name is not an error yet
    rows: list[Line] = []
    key, offer = form.keys.shown("form.offer"), form.offer if active else None
    # A pasted command can cause dozens of errors.
    max_rows = 3 if active or roomy or len(form.findings) <= 3 or form.spec.command is None else 1
    for number, finding in enumerate(findings[:3]):
        accept_hint = (key, f" use {offer.label}") if offer is not None and number == 0 else None
        rows += _finding_rows(finding, form.values.get(field.name, ()), size, max_rows, accept_hint)
    if offer is not None and not findings:
        rows += _text(size, f"{key} use {offer.label}", "muted", 1)
    values = form.values.get(field.name, ())
    if active and not findings and field.input_type is InputType.LIST and any(map(_TWO_IN_ONE, values)):
        rows += _text(size, "this counts as one value; separate values with a comma and a space", "muted", 2)
    if active and form.one_section and form.by_rows(field) and not form.edit.text and field.flag is not None:
        rows += _text(size, f"type to add ({field.value_hint or field.spec.extra_help or field.help})", "muted", 2)
    if form.replaced is not None and form.replaced[0] == field.name:
        restore = form.keys.shown("form.as-read")
        rows += _text(size, f"{sym('look')} typing replaced the earlier value; {restore} restores it", "warn", 2)
    elif active and field.is_masked and form.edit.selected:
        rows += _text(size, "typing replaces the whole value", "muted", 1)
    if active and form.enters_list and form.suggestions is None:
        rows += _text(size, f"{form.keys.shown('form.enter')} opens the list to add, change or delete", "muted", 1)
    if form.by_rows(field):
        for gone in (value for value in form.saved.get(field.name, ()) if value not in values):
            rows += _was(size, redacted_text(form_secrets(form).text(gone)))
    elif form.changed(field.name) and not field.spec.lines:
        old = form.saved.get(field.name, ())
        was = field.syntax.join(old) if field.input_type is InputType.LIST else (old[0] if old else "")
        if field.input_type is InputType.SWITCH:
            was = "on" if was == "true" else "off"
        rows += _was(size, redacted_text(form_secrets(form).text(was)).partition("@sha256:")[0] or "empty")
    below = field.spec.below(form.view) if (roomy or active) and not findings else None
    if below is not None:
        rows.append(line((" " * (2 + size.label), ""), cut_line(below, size.value + 2 + size.hint)))
    if active and form.read_only_reason:
        rows += _text(size, form.read_only_reason, "muted", 2)
    if active and form.shows_help:
        rows += help_rows(form, field, size.cells, indent=2 + size.label)
    return rows


def _was(size: _Size, value: str) -> list[Line]:
    """Shortens an old value in the middle, because its end, such as an image's tag, is what usually changes."""
    return _text(size, f"was {cut_text(clean(value), size.cells - size.label - 7, 'm')}", "muted", 1)


def _shortened(message: str, values: Iterable[str], room: int) -> str:
    """Truncates quoted values and overlong words in an error message, so that the reason stays visible."""
    for value in values:
        if width(value) > _QUOTED_VALUE and (start := message.find(value[:_QUOTED_VALUE])) >= 0:
            # The message may quote only the start of the value.
            end = start + sum(takewhile(bool, map(str.__eq__, value, message[start:], strict=False)))
            message = message[:start] + cut_text(value, _QUOTED_VALUE, "m") + message[end:].removeprefix("…")
    return " ".join(cut_text(word, _QUOTED_VALUE, "m") if width(word) > room else word for word in message.split(" "))


def _finding_rows(
    finding: Diagnostic, values: Iterable[str], size: _Size, max_rows: int, offer: tuple[str, str] | None = None
) -> list[Line]:
    symbol, style = _SEVERITY_STYLES[finding.severity]
    spans: list[Span] = [(f"{sym(symbol)} " if symbol else "", style), (finding.message.strip(), style)]
    if finding.suggestion:
        spans.append((f"   {finding.suggestion}", "muted"))
    if offer is not None:
        spans += [("   ", ""), (offer[0], "strong bold"), (offer[1], "muted")]
    room = size.value + 1 + size.hint
    rows = wrap_line(tuple(spans), room)
    if len(rows) > max_rows:
        spans[1] = (_shortened(clean(spans[1][0]), map(clean, values), room - 2), style)
        rows = wrap_line(tuple(spans), room)
    if len(rows) > max_rows:
        rows = [*rows[: max_rows - 1], cut_line(line(rows[max_rows - 1], " ", rows[max_rows], " " * room), room)]
    return [line(" " * (2 + size.label), row) for row in rows]


def _text(size: _Size, text: str, style: str, max_rows: int) -> list[Line]:
    return wrapped(text, size.cells - 1, style, indent=2 + size.label, limit=max_rows)


def help_rows(form: Form, field: Field, cells: int, indent: int = 0) -> list[Line]:
    """Renders a form field's help: its docker flag, the CLI's help text, its type and minimum API version."""
    flag, about = field.flag, field.spec.extra_help
    texts = []
    if flag is not None:
        facts = [flag.type.name, "repeatable" if flag.repeatable else ""]
        facts += [f"default {flag.default}" if flag.default else "", f"API {flag.since}" if flag.since else ""]
        texts.append((f"{flag.display_name}  {', '.join(filter(None, facts))}", "strong"))
        texts.append((f"{flag.help}.", ""))
        if field.value_hint and field.input_type is not InputType.SWITCH and flag.type.name != "strings":
            texts.append((f"Value: {field.value_hint}.", "muted"))
    elif not about:
        texts.append((form.spec.verb.usage, "strong"))
    if about:
        texts.append((about, "muted"))
    if field.input_type is InputType.LIST and not form.by_rows(field):
        texts.append(
            ('Separate values with a comma and a space; if a value contains them, put it in "quotes".', "muted")
        )
    elif field.input_type is InputType.LIST:
        texts.append(("One value per row; the last row adds one.", "muted"))
    return [row for text, style in texts for row in wrapped(text, cells, style, indent=indent)]


def error_rows(form: Form, field: Field, cells: int) -> list[Line]:
    """Renders a field's errors in full. Under the field, they are cut after three rows."""
    rows: list[Line] = []
    for finding in form.findings:
        if finding.flag == field.name and finding.severity is DiagnosticLevel.ERROR:
            rows += wrapped(f"{sym('fail')} {clean(finding.message).strip()}", cells, "err")
            rows += wrapped(clean(finding.suggestion), cells, "muted") if finding.suggestion else []
    return rows


def side_rows(form: Form, cells: int) -> list[Line]:
    return [part for row in form.spec.side(form.view, cells) for part in wrap_line(row, cells, indent=3)]


def foot_row(form: Form) -> Line:
    """Renders the note below a form's fields: what ``*`` means, and how to find the other docker flags."""
    star = "* required. " if any(field.required for field in form.group.fields) else ""
    command = sent_as(form.spec)
    find = form.keys.shown("form.find")
    flags = f"other flags of {command if command.startswith(OWN_PROGRAM) else f'docker {command}'}"
    rest = f"Press {find} for the {flags}." if find else f"See the sections for the {flags}."
    rest = rest if len(form.groups) > 1 and len(all_fields(form.spec)) > len(form.group.fields) else ""
    return ((f" {star}{rest}", "faint"),)


def section_index(form: Form, cells: int) -> list[Line]:
    """Names the other sections, for a screen that is too narrow for ``section_rows``."""
    key = form.keys.shown
    keys = hints.keys((key("form.find"), "go to a section or field"), (key("form.section"), "next section"))
    titles = " · ".join(group.title for group in form.groups[1:])
    return [line(" ", keys), *wrapped(titles, cells - 1, "muted", indent=1)]


def one_section_notes(form: Form, cells: int) -> list[Line]:
    """Says what typing does, and which changes outside the section would be submitted with it."""
    note = "Typing replaces the marked text; an arrow key keeps it." if form.edit.selected else ""
    if form.picking:
        how = "a row's number" if form.numbered else form.keys.shown("values.change")
        note = f"Type to add a value; press {how} to change one." if form.edit.text else ""
    elif form.field is None or form.field.has_options:
        note = ""
    others = [f.label for f in all_fields(form.spec).values() if form.changed(f.name) and f not in form.group.fields]
    also = wrapped(f"Also changed: {listing(others)}.", cells - 1, "warn", indent=1) if others else []
    return [*also, *wrapped(note, cells - 1, "muted", indent=1)]


def section_rows(form: Form, cells: int, height: int = 99) -> list[Line]:
    """Renders the list of a form's sections, followed by the key hints that fit into ``height``.

    Each section shows how many values, changes or errors it has.
    """
    rows: list[Line] = [(("  SECTION", "muted"),)]
    for number, group in enumerate(form.groups):
        current = number == form.page
        count = _count(form, group)
        room = max(4, cells - line_width(count) - 4)
        title = fit(((group.title, "strong bold" if current else ""),), room)
        bar = (sym("cursor") if current else " ", "accent")
        row = line(bar, " ", title, " ", count)
        pad = (" " * max(0, cells - line_width(row)), "")
        rows.append(tuple((t, f"{s} on_sel" if current else s) for t, s in line(row, pad)))
    rows.append(BLANK)
    key = form.keys.shown
    sections = f"{key('form.section-before')} {key('form.section')}".strip()
    keys = [(sections if len(groups_of(form.spec)) > 1 else "", "section"), (key("form.find"), "find a field")]
    if form.spec.edits:
        rows += [line("  ", (sym("marked"), "accent"), (" changed", "muted")), BLANK]
        keys += [(key("form.as-read"), "reset field"), (key("form.changed"), "show changed")]
    rows += [line("  ", (shown, "strong bold"), (f" {word}", "muted")) for shown, word in keys if shown]
    rows.append(BLANK)
    whole = rows + wrapped("Paste a docker command to fill in the form", cells - 1, "faint", indent=2)
    return whole if len(whole) <= height else rows[: max(height, len(form.groups) + 1)]


def _count(form: Form, group: FieldGroup) -> Line:
    """Formats the badge beside a form section's title: ``1 error``, ``◆ 2`` (changed fields) or ``5 set``."""
    names = {field.name for field in group.fields}
    errors = sum(1 for f in form.findings if f.flag in names and f.severity is DiagnosticLevel.ERROR)
    if errors:
        return ((plural(errors, "error"), "err"),)
    if any(f.flag in names and f.severity is DiagnosticLevel.WARNING for f in form.findings):
        return ((sym("look"), "warn"),)
    changed = sum(1 for name in names if form.changed(name))
    if changed:
        return ((f"{sym('marked')} {changed}", "accent"),)
    count = sum(len(form.values.get(name, ())) for name in names)
    return ((f"{count} set", "muted"),) if count else ()


def command_rows(form: Form, cells: int, max_rows: int) -> list[Line]:
    """Draws the equivalent docker command. A single one is cut in the middle: its end names the image or object."""
    text = form.validation.masked_line
    if form.saved:  # an edit's command lacks the unchanged values, whose secrets may recur in it
        text = form_secrets(form).text(text)
    if not text or (form.spec.edits and not form.touched):
        return [(("no changes" if form.spec.edits else "nothing yet", "faint"),)]
    rows = command_lines(text, cells)
    if len(rows) > max_rows:
        more = f" ({plural(len(rows) - max_rows, 'more row')})"
        tail = 0 if isinstance(form.validation.request, RequestSequence) else min(2, max_rows - 1)
        *head, last = rows[: max_rows - tail]
        rows = [*head, line(cut_line(last, max(8, cells - len(more))), (more, "faint")), *rows[len(rows) - tail :]]
    return rows


def button_row(form: Form, mark: str, cells: int, state: Line = (), *, focused: bool = True) -> Line:
    """Draws the form's submit button, followed by a status text.

    By default, the status text says what submitting will do, or why the button is disabled. Pass ``state`` to show a
    different text.

    ``mark`` is the cluster's configured label. If it is ``"production"``, a PRODUCTION badge precedes the button.
    """
    focused = focused and form.field is None and form.search is None
    invalid = form.validation.request is None if form.spec.command is not None else bool(form.validation.errors)
    blocked = invalid or (form.spec.edits and not form.touched) or form.sending
    label = f"  {form.spec.button}{'…' if mark == 'production' and form.spec.edits else ''}  "
    style = "onaccent on_accent bold" if focused and not blocked else "strong bold on_field"
    if blocked:
        style = "muted on_fieldf" if focused else "faint on_field"
    chip: Line = ((" PRODUCTION ", "strong bold on_prodbg"), ("  ", "")) if mark == "production" else ()
    return cut_line(line(" ", chip, (label, style), "   ", state or _state(form)), cells)


def _state(form: Form) -> Line:
    if form.sending:
        return line((f"{sym('changing')} ", "chg"), f"waiting for {'your answer' if form.asking else 'the engine'}")
    if not form.ready:
        if form.fetched.problem:
            return bad(form.fetched.problem)
        return line((f"{sym('changing')} ", "chg"), "loading")
    errors = [f for f in form.findings if f.severity is DiagnosticLevel.ERROR]
    if errors:
        if not errors[0].flag:
            return bad(errors[0].message)
        sections = list(dict.fromkeys(_section_with(form, error.flag) for error in errors if error.flag))
        where = listing(sections) if len(sections) <= 2 else plural(len(sections), "section")
        text = f"{sym('fail')} {plural(len(errors), 'error')} in {where}"
        return line(
            (text, "err"), ("   ", ""), (form.keys.shown("form.error"), "strong bold"), (" go to error", "muted")
        )
    if form.validation.missing:
        labels = [all_fields(form.spec)[name].label for name in form.validation.missing]
        labels = [labels[0], *(label[:1].lower() + label[1:] for label in labels[1:])]
        return ((f"{listing(labels)} {'is' if len(labels) == 1 else 'are'} required.", "muted"),)
    impact = form.spec.edit.impact(form.view) if form.spec.edit is not None else None
    if impact is not None:
        return impact
    warnings = [f for f in form.findings if f.severity is DiagnosticLevel.WARNING]
    if warnings:
        text = f"{sym('look')} {plural(len(warnings), 'warning')}"
        return line((text, "warn"), (f"; you can {form.spec.button.lower()} anyway", "muted"))
    if form.spec.edits and not form.touched:
        return (("no changes", "muted"),)
    return ()


def _section_with(form: Form, name: str) -> str:
    """Returns the title of a section that shows a field, preferably the current one."""
    groups = (form.group, *groups_of(form.spec))
    return next((group.title for group in groups if any(field.name == name for field in group.fields)), name)


def find_rows(form: Form, cells: int) -> tuple[list[Line], int]:
    """Renders the form's "Find a field" search and its matches. Returns the rows and the selected row's index."""
    search = form.search
    rows: list[Line] = []
    if search is not None:
        rows.append(line((" Find a field  ", "strong bold"), search.render(cells - 18, "strong on_fieldf", pad=True)))
    rows.append(BLANK)
    matches = form.matches
    at = min(form.search_at, max(0, len(matches) - 1))
    for number, field in enumerate(matches):
        selected = number == at
        flag = f"--{field.name}" if field.flag is not None else field.name
        page = next((group.title for group in groups_of(form.spec) if field in group.fields), "")
        row = line((sym("cursor") if selected else " ", "accent"))
        for text, style, size in ((field.label, "strong bold" if selected else "", 26), (flag, "muted", 24)):
            row = line(row, *fit(((text, style),), size), " ")
        row = fit(line(row, (page, "muted")), cells)
        rows.append(tuple((t, f"{s} on_sel") for t, s in row) if selected else row)
    about = (matches[at].help or matches[at].spec.extra_help) if matches else "No field matches."
    rows += [BLANK, *wrapped(about, cells, indent=1)]
    return rows, 2 + at
