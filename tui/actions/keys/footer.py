"""The footer: as many key hints for the focused pane as fit, plus the keys for the action menu and help."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from backends.model import Kind, Snapshot
from backends.state.projects import is_standalone
from tui.actions.keys.keymap import Keymap, availability
from tui.actions.keys.modes import is_typed
from tui.actions.keys.names import display
from tui.actions.spec import ActionContext, ActionSpec
from tui.actions.views import ROW_KINDS
from tui.text import hints
from tui.text.fit import cut_line, line_width
from tui.text.fit import width as cells
from tui.text.span import Line, Span

#: Actions whose hints come last, and are never dropped for lack of space.
_ALWAYS = ("filter", "search", "back")
#: Maximum number of key hints on a page that has its own key bindings.
MAX_HINTS = 8
#: Minimum width for a three-cell gap between hints; narrower footers use two.
_WIDE = 100


def footer_actions(
    keymap: Keymap, context: ActionContext, *, kind: Kind | None, pane: str = "list"
) -> tuple[ActionSpec, ...]:
    """Returns the actions whose shortcuts the footer may show, most important first; one action per shortcut."""
    by_key: dict[str, ActionSpec] = {}
    actions = keymap.actions_in(view=context.location.view, kind=kind, pane=pane)
    ranked = [action for action in actions if action.footer or kind in action.footer_kinds]
    searched = bool(context.location.filter)
    # A page's own keys come before the actions on its object.
    ranked.sort(key=lambda action: not action.needs_page)
    ranked.sort(key=lambda action: (not action.leads_footer(context), action.footer))
    for action in sorted(ranked, key=lambda a: (a.heading != "Page", not (searched and a.searching))):
        if _arrives(keymap, action) and action.keys[0] not in by_key and (searched or not action.searching):
            by_key[action.keys[0]] = action
    return tuple(by_key.values())


def footer(
    keymap: Keymap,
    context: ActionContext,
    width: int,
    *,
    kind: Kind | None = None,
    pane: str = "list",
    without: frozenset[str] = frozenset(),
) -> Line:
    """Renders the footer, which shows the key hints for the focused pane.

    ``kind`` is the type of object that the keys act on, such as a service. The set ``without`` holds the IDs of actions
    to hide.
    """
    gap = "   " if width >= _WIDE else "  "
    right = _right_hints(keymap, width)
    actions = [action for action in footer_actions(keymap, context, kind=kind, pane=pane) if action.id not in without]
    # Whoever has set a filter knows its key, which makes room for the key that clears it.
    kept = [id for id in _ALWAYS if id != "filter" or not context.location.filter]
    last = [hint for id in kept for action in actions if action.id == id and (hint := _hint(action, context))]
    room = width - 1 - line_width(right) - sum(line_width(hint) + len(gap) for hint in last)
    parts: list[list[Span]] = []
    for action in sorted(actions, key=lambda action: action.id in _ALWAYS):
        if action.id not in kept and (hint := _hint(action, context)) and all(hint[1] != part[1] for part in parts):
            room -= line_width(hint) + len(gap)
            if room < 0:
                break
            parts.append(hint)
    left: list[Span] = [(" ", "")]
    for number, hint in enumerate((*parts, *last)):
        left += [*([(gap, "")] if number else []), *hint]
    pad = width - line_width(left) - line_width(right)
    return (*left, (" " * pad, ""), *right) if pad > 0 else cut_line(tuple(left), width)


def replay_keys(keymap: Keymap, width: int, *, is_file: bool) -> Line:
    """Renders the key hints for stepping through a recording. During a replay, they come first in the footer."""
    wide = width >= _WIDE
    groups = {
        "event": ("previous-event", "next-event"),
        "minute": ("previous-minute", "next-minute"),
        "differences" if wide else "diff": ("differences",),
        "end" if is_file else "live": ("toggle",),
    }
    row: list[Span] = []
    for label, names in groups.items():
        if keys := [key for name in names if (key := keymap.key(f"replay.{name}"))]:
            row += [span for key in keys for span in ((" ", ""), (key, "strong bold"))]
            row += [(f" {label}", "muted"), ("  " if wide else " ", "")]
    return tuple(row)


def mode_footer(
    keymap: Keymap,
    context: ActionContext,
    width: int,
    modes: Sequence[str],
    *,
    typed: bool = True,
    labels: Mapping[str, str] | None = None,
    without: frozenset[str] = frozenset(),
    leave: str = "back",
) -> Line:
    """Renders the footer of a page that has its own key bindings, such as a form.

    The footer shows at most eight key hints: the page's keys, then help and back. Their labels are shortened if space
    is tight.

    - ``typed``: whether the user is entering text on the page.
    - ``labels``: custom labels, by action ID.
    - ``without``: the IDs of actions to hide.
    - ``leave``: the label of the back key. Pass an empty string if the page binds that key itself.
    """
    groups: dict[str, list[ActionSpec]] = {}
    actions = keymap.mode_keys.of(modes)
    arriving = [action for action in actions if _arrives(keymap, action)]
    for action in sorted(arriving, key=lambda action: action.footer):
        if action.footer and action.id not in without and availability(action, context) is True:
            groups.setdefault(action.shared or action.id, []).append(action)
    ends = [(_usable_key(keymap, "palette", typed), "actions")] if len(arriving) < len(actions) else []
    ends += [(_usable_key(keymap, "help", typed), "keys" if typed else "help")]
    ends += [(_usable_key(keymap, "back", typed) or "esc", leave)] if leave else []
    ends = [(key, word) for key, word in ends if key]
    for short in (False, True) if width >= _WIDE else (True,):
        gap = "  " if short else "   "
        room = width - 2 + len(gap) - sum(cells(f"{key} {word}{gap}") for key, word in ends)
        pairs = [_pair(members, labels or {}, short) for members in list(groups.values())[: MAX_HINTS - len(ends)]]
        lengths = [cells(f"{key} {word}{gap}") for key, word in pairs]
        fitting = sum(sum(lengths[: at + 1]) <= room for at in range(len(pairs)))
        if fitting == len(pairs):
            break
    row: list[Span] = [(" ", "")]
    for number, (key, word) in enumerate((*pairs[:fitting], *ends)):
        row += [*([(gap, "muted")] if number else []), (key, "strong bold"), (f" {word}", "muted")]
    return tuple(row)


def _arrives(keymap: Keymap, action: ActionSpec) -> bool:
    """Whether the action has a key that no multiplexer intercepts."""
    return not keymap.intercepted.issuperset(action.keys)


def _pair(members: Sequence[ActionSpec], labels: Mapping[str, str], short: bool) -> tuple[str, str]:
    first = members[0]
    title = labels.get(first.id) or first.shared or (first.short if short else "") or first.title
    return " ".join(display(member.keys[0]) for member in members), title


def _usable_key(keymap: Keymap, action_id: str, typed: bool) -> str:
    """Returns the keyboard shortcut to show in the footer for an action; empty if there is none.

    ``typed`` means that the user is entering text. Shortcuts that would just type a character are then skipped.
    """
    action = keymap.by_id(action_id)
    keys = [key for key in action.keys if not (typed and is_typed(key))] if action is not None else []
    return display(keys[0]) if keys else ""


def keeps_place(action: ActionSpec, context: ActionContext) -> bool:
    """Returns whether a common action is dimmed if the row's state rules it out, so that the others stay put."""
    return bool(action.kinds and action.footer) and availability(action, context, check_when=False) is True


def _hint(action: ActionSpec, context: ActionContext) -> list[Span]:
    key = display(action.keys[0])
    if availability(action, context) is True:
        title = action.footer_title(context) if action.footer_title else action.title
        return [(key, "strong bold"), (f" {title}", "muted")]
    return [(key, "faint"), (f" {action.title}", "faint")] if keeps_place(action, context) else []


def _right_hints(keymap: Keymap, width: int) -> Line:
    command = keymap.key("command") if width >= _WIDE else ""
    pairs = (keymap.key("palette"), "actions"), (command, "command"), (keymap.key("help"), "help")
    return (*hints.keys(*pairs), (" ", ""))


def only_kind(view: str, snapshot: Snapshot) -> Kind | None:
    """Returns the kind of object that a view lists, or ``None`` if it does not list exactly one kind."""
    if view == "stacks":
        return Kind.PROJECT if is_standalone(snapshot) else Kind.STACK
    kinds = ROW_KINDS.get(view, frozenset())
    return next(iter(kinds)) if len(kinds) == 1 else None
