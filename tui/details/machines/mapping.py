"""Page that edits a node's SSH settings: the form, and where the current login comes from."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from backends.folders import abbreviate as short_path
from backends.model import Node
from tui.details.machines.reach import address, facts_grid, reached_line, step_rows
from tui.details.sheet import Sheet
from tui.details.ssh_prompts import field_row
from tui.frame.line_edit import LineEdit
from tui.frame.mapping import FIELDS, SUDO, MappingDraft, entry_lines, problem, ssh_line
from tui.look.symbols import sym
from tui.tables.spec import RenderContext
from tui.text.fit import cut_line, fit, wrap, wrap_line
from tui.text.span import BLANK, Line, line

if TYPE_CHECKING:
    from backends.ssh.report import Reach
    from backends.ssh.target import SshTarget

#: Width of the form's labels.
_LABEL = 9
#: Width of the source column, and the minimum page width for showing it.
_SOURCE, _ROOMY = 20, 48
_LABELS = {"host": "Host", "port": "Port", "user": "User", "key": "Key", "jump": "Jump", "socket": "Socket"}
_LABELS |= {"sudo": "Sudo", "name": "For"}
_DEFAULTS = {"jump": "directly", "socket": "/var/run/docker.sock", "key": "the agent's, then ~/.ssh/id_*"}


@dataclass(frozen=True, slots=True)
class MappingForm:
    """State of the form."""

    draft: MappingDraft
    saved: MappingDraft
    at: int
    """Index of the field under the cursor; one past the last is the button."""
    edit: LineEdit
    names: Sequence[str]
    """Names that the entry may have."""
    path: str
    active: bool = True
    target: SshTarget | None = None
    """Login in use: its values are shown in empty fields."""
    hostname: str = ""
    save_key: str = "^s"


def form_rows(form: MappingForm, cells: int) -> tuple[list[Line], list[int]]:
    """Returns the form's rows at a width, and the first row of each field and of the button."""
    facts = {fact.field: fact for fact in form.target.facts} if form.target is not None else {}
    defaults = {field: fact.value for field, fact in facts.items()}
    rows: list[Line] = [BLANK]
    starts: list[int] = []
    for number, field in enumerate(FIELDS):
        starts.append(len(rows))
        rows += _field(form, field, form.active and number == form.at, defaults, facts, cells)
    rows.append(BLANK)
    button = form.active and form.at == len(FIELDS)
    starts.append(len(rows))
    changed = form.draft != form.saved
    save = ("  Save  ", "onaccent on_accent bold" if button else "strong on_field")
    rows.append(
        line(" " * _LABEL, save, (f"   {form.save_key}", "strong bold"), ("" if changed else "   no changes", "muted"))
    )
    rows.append(BLANK)
    same = form.draft == form.saved
    rows += _wrapped(f"Saved in {short_path(form.path)}", cells, "strong bold")
    for text in entry_lines(form.draft, unchanged=same):
        rows += _wrapped(text, cells, "muted")
    rows += [*_wrapped("Passwords and passphrases are never stored.", cells, "faint"), BLANK]
    by_hand = ssh_line(form.draft, form.target, form.hostname)
    return [*rows, (("Equal command", "strong bold"),), *_wrapped(by_hand, cells)], starts


def _wrapped(text: str, cells: int, style: str = "") -> list[Line]:
    return list(wrap_line(((text, style),), cells, indent=2))


def _field(
    form: MappingForm, field: str, selected: bool, defaults: Mapping[str, str], facts: Mapping[str, object], cells: int
) -> list[Line]:
    value = form.draft.value(field)
    changed = value != form.saved.value(field)
    mark = (sym("marked") if changed else " ", "accent")
    head = line(mark, " ", *fit(((_LABELS[field], "strong bold" if selected else "muted"),), _LABEL - 2))
    source = _source(field, value, facts)
    room = max(12, cells - _LABEL - (_SOURCE + 2 if cells >= _ROOMY else 0))
    if field in ("sudo", "name"):
        body = _choice(form, field, value, selected, room)
    elif selected:
        body = field_row(form.edit, room, hidden=False, active=True)
    elif value:
        body = line((" ", "on_field"), *((t, "strong on_field") for t, _ in fit(((value, ""),), room - 1)))
    else:
        shown = short_path(defaults.get(field, "")) if field != "jump" else defaults.get(field, "")
        shown = "" if shown == "none" else shown
        body = line(
            (" ", "on_field"),
            *((t, "muted on_field") for t, _ in fit(((shown or _DEFAULTS.get(field, ""), ""),), room - 1)),
        )
    tail = line("  ", *fit(((source, "muted"),), _SOURCE)) if cells >= _ROOMY else ()
    return [(*head, *body, *tail), *_below(form, field, selected, changed, cells)]


def _below(form: MappingForm, field: str, selected: bool, changed: bool, cells: int) -> list[Line]:
    """Returns a field's error, old value or help; at least one row, so that the layout does not jump."""
    error = problem(form.draft, field)
    if error:
        rows = wrap(f"{sym('fail')} {error}", max(10, cells - _LABEL))
        return [line(" " * _LABEL, (row, "err")) for row in rows]
    note = f"was {form.saved.value(field) or 'empty'}" if changed else _help(field) if selected else ""
    return [cut_line(line(" " * _LABEL, (note, "faint")), cells)]


def _choice(form: MappingForm, field: str, value: str, selected: bool, room: int) -> Line:
    labels = {"": "general setting", "yes": "yes", "no": "no"}
    options = [(one, labels[one]) for one in SUDO] if field == "sudo" else [(name, name) for name in form.names]
    style = "strong on_fieldf" if selected else "on_field"
    shown = next((word for one, word in options if one == value), value)
    arrows = ("← → ", f"muted {style.split()[-1]}") if selected and len(options) > 1 else (" ", style)
    return line(arrows, *((t, style) for t, _ in fit(((shown, ""),), max(4, room - len(arrows[0])))))


def _source(field: str, value: str, facts: Mapping[str, object]) -> str:
    if field == "name":
        return "which nodes"
    if value:
        return "set here"
    return str(getattr(facts.get(field), "source", ""))


def _help(field: str) -> str:
    return {
        "host": "name or address; empty takes the node's own",
        "port": "1 to 65535; empty as in ssh_config",
        "user": "login name; empty as in ssh_config",
        "key": "path of a private key; no other is tried then",
        "jump": "[user@]host[:port], several with commas; none connects directly",
        "socket": "path of the engine's socket there",
        "sudo": "runs sudo -n docker system dial-stdio there",
        "name": "this node, or all like it",
    }[field]


def login_rows(
    node: Node, reach: Reach | None, tested: Reach | None, trying: str, ctx: RenderContext, cells: int
) -> list[Line]:
    """Returns where a node's current login comes from, below the result of testing the draft."""
    sheet = Sheet(ctx, cells, label=11)
    if trying:
        sheet.text((f"{sym('changing')} ", "chg"), trying)
        sheet.gap()
    elif tested is not None:
        _tested(sheet, tested)
    sheet.fact("now", reached_line(node, ctx))
    used = reach.link.target if reach is not None and reach.link is not None else None
    if reach is None or (used is None and not reach.targets):
        sheet.text(("Not needed so far; ", "muted"), (ctx.hint("t"), "strong bold"), (" connects.", "muted"))
        return list(sheet.lines)
    target = used or reach.targets[0]
    sheet.fact("login", address(target), (f"  {reach.link.login}" if reach.link is not None else "", "muted"))
    others = [address(one) for one in reach.targets if one is not target]
    sheet.fact("also tried", (", ".join(others), "muted"))
    if reach.problem is not None:
        sheet.fact("why", (str(reach.problem), "err"))
        sheet.fact("to fix it", reach.problem.hint)
    for message in reach.skipped:
        sheet.fact("passed over", (message, "muted"))
    sheet.head("Sources", "the first one wins")
    sheet.rows += facts_grid(target, cells)[1:]
    if reach.steps:
        sheet.head("Attempts")
        for row in step_rows(reach):
            sheet.text(row, hang=9)
    if reach.note:
        sheet.text((reach.note, "muted"))
    sheet.gap()
    sheet.text(("A refused login is not retried by itself: servers ban for that.", "muted"))
    return list(sheet.lines)


def _tested(sheet: Sheet, tested: Reach) -> None:
    sheet.head("Test of this draft")
    if tested.problem is None:
        sheet.text((f"{sym('ok')} ", "ok"), f"The engine answers: {tested.how}.")
    else:
        sheet.text((f"{sym('fail')} ", "err"), str(tested.problem), hang=2)
        sheet.text((tested.problem.hint, "muted"), indent=2)
    for row in step_rows(tested):
        sheet.text(row, hang=9)
    sheet.gap()
