"""Renders the page for editing a node's SSH settings: the form, and where each current setting comes from."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from backends.folders import abbreviate as short_path
from backends.model import Node
from tui.details.machines.access import access_line, address, facts_grid, step_rows
from tui.details.sheet import Sheet
from tui.details.ssh_prompts import field_row
from tui.frame.line_edit import LineEdit
from tui.frame.mapping import FIELDS, SUDO, MappingDraft, entry_lines, problem, ssh_line
from tui.look.symbols import sym
from tui.tables.spec import RenderContext
from tui.text.fit import cut_line, fit, wrap, wrap_line
from tui.text.span import BLANK, Line, line

if TYPE_CHECKING:
    from backends.ssh.report import NodeAccessStatus
    from backends.ssh.target import SshTarget

#: Width of the form's labels.
_LABEL = 9
#: Width of the source column, and the minimum page width for showing it.
_SOURCE, _ROOMY = 20, 48
_LABELS = {"host": "Host", "port": "Port", "user": "User", "key": "Key", "jump": "Jump", "socket": "Socket"}
_LABELS |= {"sudo": "Sudo", "name": "For"}
_DEFAULTS = {"jump": "direct", "socket": "/var/run/docker.sock", "key": "SSH agent, then ~/.ssh/id_*"}


@dataclass(frozen=True, slots=True)
class MappingForm:
    """State of the form that edits a node's SSH settings."""

    draft: MappingDraft
    saved: MappingDraft
    at: int
    """Index of the field under the cursor. The index after the last field selects the button."""
    edit: LineEdit
    names: Sequence[str]
    """Names under which the node's settings can be saved in the configuration file."""
    path: str
    active: bool = True
    target: SshTarget | None = None
    """The SSH settings currently in effect, shown as placeholders in empty fields."""
    hostname: str = ""
    save_key: str = "^s"


def form_rows(form: MappingForm, cells: int) -> tuple[list[Line], list[int]]:
    """Renders the SSH settings form at a width of ``cells``.

    Returns the rows, and the index of the first row of each field. The last index is that of the Save button.
    """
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
    return [*rows, (("Equivalent command", "strong bold"),), *_wrapped(by_hand, cells)], starts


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
    """Returns the text below a form field: its error, old value or help.

    There is always at least one row, so that the layout does not jump.
    """
    error = problem(form.draft, field)
    if error:
        rows = wrap(f"{sym('fail')} {error}", max(10, cells - _LABEL))
        return [line(" " * _LABEL, (row, "err")) for row in rows]
    note = f"was {form.saved.value(field) or 'empty'}" if changed else _help(field) if selected else ""
    return [cut_line(line(" " * _LABEL, (note, "faint")), cells)]


def _choice(form: MappingForm, field: str, value: str, selected: bool, room: int) -> Line:
    labels = {"": "global setting", "yes": "yes", "no": "no"}
    options = [(one, labels[one]) for one in SUDO] if field == "sudo" else [(name, name) for name in form.names]
    style = "strong on_fieldf" if selected else "on_field"
    shown = next((word for one, word in options if one == value), value)
    arrows = ("← → ", f"muted {style.split()[-1]}") if selected and len(options) > 1 else (" ", style)
    return line(arrows, *((t, style) for t, _ in fit(((shown, ""),), max(4, room - len(arrows[0])))))


def _source(field: str, value: str, facts: Mapping[str, object]) -> str:
    if field == "name":
        return "nodes to apply to"
    if value:
        return "this form"
    return str(getattr(facts.get(field), "source", ""))


def _help(field: str) -> str:
    return {
        "host": "name or address; empty uses the node's own",
        "port": "1 to 65535; empty uses ssh_config",
        "user": "login name; empty uses ssh_config",
        "key": "path of a private key; no other key is then tried",
        "jump": '[user@]host[:port], comma-separated; "none" for no jump host',
        "socket": "path of the engine's socket on the node",
        "sudo": "runs sudo -n docker system dial-stdio on the node",
        "name": "apply to this node, or to a name pattern",
    }[field]


def login_rows(
    node: Node,
    access_status: NodeAccessStatus | None,
    tested: NodeAccessStatus | None,
    trying: str,
    ctx: RenderContext,
    cells: int,
) -> list[Line]:
    """Renders a node's SSH status and settings.

    ``trying`` is the progress message of a running test login, and ``tested`` is the result of a finished one.
    """
    sheet = Sheet(ctx, cells, label=11)
    if trying:
        sheet.text((f"{sym('changing')} ", "chg"), trying)
        sheet.gap()
    elif tested is not None:
        _tested(sheet, tested)
    sheet.fact("now", access_line(node, ctx))
    used = access_status.link.target if access_status is not None and access_status.link is not None else None
    if access_status is None or (used is None and not access_status.targets):
        sheet.text(("Not connected yet; ", "muted"), (ctx.hint("t"), "strong bold"), (" to connect.", "muted"))
        return list(sheet.lines)
    target = used or access_status.targets[0]
    sheet.fact(
        "login", address(target), (f"  {access_status.link.login}" if access_status.link is not None else "", "muted")
    )
    others = [address(one) for one in access_status.targets if one is not target]
    sheet.fact("also tried", (", ".join(others), "muted"))
    if access_status.problem is not None:
        sheet.fact("why", (str(access_status.problem), "err"))
        sheet.fact("fix", access_status.problem.hint)
    for message in access_status.skipped:
        sheet.fact("skipped", (message, "muted"))
    sheet.head("Sources", "in order of priority")
    sheet.rows += facts_grid(target, cells)[1:]
    if access_status.steps:
        sheet.head("Attempts")
        for row in step_rows(access_status):
            sheet.text(row, hang=9)
    if access_status.note:
        sheet.text((access_status.note, "muted"))
    sheet.gap()
    sheet.text(("A refused login is not retried automatically: servers may ban repeated attempts.", "muted"))
    return list(sheet.lines)


def _tested(sheet: Sheet, tested: NodeAccessStatus) -> None:
    sheet.head("Connection test")
    if tested.problem is None:
        sheet.text((f"{sym('ok')} ", "ok"), f"The engine responds: {tested.access_method}.")
    else:
        sheet.text((f"{sym('fail')} ", "err"), str(tested.problem), hang=2)
        sheet.text((tested.problem.hint, "muted"), indent=2)
    for row in step_rows(tested):
        sheet.text(row, hang=9)
    sheet.gap()
