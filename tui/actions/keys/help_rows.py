"""Builds the help page's lists of keys, in groups, from the current key bindings."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from backends.model import Kind
from tui.actions.keys.keymap import Keymap, availability
from tui.actions.keys.modes import GLOBAL_ACTIONS, INPUT_ONLY_VIEWS, MODES, is_typed
from tui.actions.keys.names import display, normalize_key
from tui.actions.spec import ActionContext, ActionSpec, Applies
from tui.text.symbols import ASCII, SYMBOLS
from tui.views.tabs import title

#: Status symbols with their colour and meaning.
LEGEND: tuple[tuple[str, str, str], ...] = (
    ("ok", "ok", "running, healthy, ready"),
    ("changing", "chg", "changing: starting, updating"),
    ("look", "warn", "warning: pending, filling up, stale"),
    ("fail", "err", "failed, down, refused"),
    ("ended", "off", "stopped normally, or absent"),
    ("drained", "off", "drained"),
    ("paused", "warn", "paused"),
    ("unknown", "off", "unknown"),
    ("leader", "accent", "leader"),
    ("marked", "accent", "marked"),
)

#: Examples of the filters that ``tui.views.filter`` compiles, with their meaning.
FILTER_EXAMPLES: tuple[tuple[str, str], ...] = (
    ("web", "contains “web”"),
    ("web api", "contains both"),
    ("!web", "does not contain “web”"),
    ("~wbp", "fuzzy name match: these letters, in this order"),
    ("web.*1$", "regular expression"),
    ("state=failing", "field matches"),
    ("node!=worker-1", "field does not match"),
    ("label=tier=web", "label matches"),
    ("cpu>50%", "above a value: cpu, mem, net, disk or a count column"),
    ("mem>1g", "sizes in bytes, k, m, g or t"),
)

#: Readline-style editing keys. They are listed here because they are not actions.
TYPING_KEYS: tuple[tuple[str, str], ...] = (
    ("← → home end", "move; hold ctrl for words"),
    ("^u ^k ^w", "delete to start, to end, one word"),
    ("← → space", "cycle through a short list of choices"),
)

#: Actions that share one row: their IDs and the combined label. Keys are shown in the order of the IDs.
SHARED_ROWS: tuple[tuple[tuple[str, ...], str], ...] = (
    (("move.down", "move.up"), "move"),
    (("move.first", "move.last"), "first, last"),
    (("move.page-down", "move.page-up"), "page down, up"),
    (("move.left", "move.right"), "columns left, right"),
    (("history.back", "history.forward"), "previous, next view"),
    (("replay.previous-event", "replay.next-event"), "previous, next event"),
    (("replay.previous-minute", "replay.next-minute"), "previous, next minute"),
    (("page.next", "page.previous"), "next, previous match"),
    (("pane.next", "pane.previous"), "next, previous pane"),
    (("form.next", "form.previous"), "next, previous field"),
    (("form.down", "form.up"), "down, up"),
    (("form.section", "form.section-before"), "next, previous section"),
    (("form.side-down", "form.side-up"), "scroll down, up"),
    (("form.list-down", "form.list-up"), "choose"),
    (("form.find-down", "form.find-up"), "choose"),
    (("dock.previous", "dock.next"), "previous, next tab"),
    (("dock.grow", "dock.shrink"), "larger, smaller"),
    (("conflict.down", "conflict.up"), "next, previous"),
    (("reach.story-down", "reach.story-up"), "scroll down, up"),
)
#: Maximum number of keys shown in a shared row.
_MAX_KEYS = 4
#: What a new user needs on the first screen, besides the keys of the view.
_ESSENTIAL = frozenset({"palette", "command", "filter", "scope", "tab.previous", "tab.next", "back", "quit", "help"})
_HEADINGS = ("Everywhere", "List", "Sort by", "Views", "Program")


@dataclass(frozen=True, slots=True)
class HelpRow:
    """A row of the help page: the key or command, its description, and whether it is available."""

    key: str
    text: str
    applies: Applies = True
    message: str = ""
    """Full help text, shown while searching."""
    extra: str = ""
    """The equivalent ``:`` command with its arguments."""
    style: str = "strong bold"


@dataclass(frozen=True, slots=True)
class HelpGroup:
    title: str
    rows: tuple[HelpRow, ...]


def help_groups(
    keymap: Keymap,
    context: ActionContext,
    *,
    kind: Kind | None = None,
    ascii: bool = False,
    fold: bool = True,
) -> tuple[HelpGroup, ...]:
    """Returns the sections of the keyboard help, starting with those for the current page.

    With ``fold``, related shortcuts such as "page down" and "page up" share one row, and commands without a key are
    left to the search.
    """
    view = context.location.view
    dock = HelpGroup(f"Dock, after {keymap.prefix_label}", _rows(keymap.mode_keys.of_view("dock"), context, fold))
    if view == "dock":
        return (dock,)
    visible = unshadowed(keymap, view, keymap.actions_in(view=view, kind=kind))
    if fold and kind is None:  # without a selection, a key that depends on the object is explained for a service
        of_services = {key for action in visible if Kind.SERVICE in action.kinds for key in action.keys}
        visible = [a for a in visible if not a.kinds or Kind.SERVICE in a.kinds or of_services.isdisjoint(a.keys)]
    by_heading: dict[str, list[ActionSpec]] = {name: [] for name in (title(view), *_HEADINGS)}
    for action in sorted(visible, key=lambda action: (action.heading != "Page", action.rank)):
        by_heading.setdefault(_heading(action, view), []).append(action)
    if context.ui.is_replay:
        by_heading = {"Replay": [], **by_heading}
    elif fold:
        by_heading["Views"] += [action for action in by_heading.pop("Replay", ()) if action.when(context) is True]
    if fold:
        by_heading.pop("Swarm", None)
    groups = _modes(keymap, context, fold)
    groups += [HelpGroup(name, _rows(actions, context, fold)) for name, actions in by_heading.items()]
    if view not in INPUT_ONLY_VIEWS:
        groups.append(HelpGroup("Filter", tuple(HelpRow(*example) for example in FILTER_EXAMPLES)))
        groups.append(_more(keymap) if fold else dock)
    signs = tuple(HelpRow(SYMBOLS[name][ascii], text, style=style) for name, style, text in LEGEND)
    signs += (
        HelpRow(SYMBOLS["look"][ascii], "metric: throttled, or near limit", style="warn"),
        HelpRow(ASCII["≥"] if ascii else "≥", "at least: some nodes not connected", style="muted"),
    )
    groups.append(HelpGroup("Symbols", signs))
    return tuple(group for group in groups if group.rows)


def _heading(action: ActionSpec, view: str) -> str:
    if action.sorts_by:
        return "Sort by"
    if action.id in _ESSENTIAL or (action.id.startswith("view.") and action.keys):
        return "Everywhere"
    if action.heading == "Everywhere" and view not in INPUT_ONLY_VIEWS:
        return title(view) if action.changes and action.footer else "Program"
    return {"Page": title(view), "Object": title(view), "Panes": "Views"}.get(action.heading, action.heading)


def _more(keymap: Keymap) -> HelpGroup:
    rows = (
        HelpRow(keymap.key("search"), "searches all keys and commands, and says why one is dimmed"),
        HelpRow(f"{keymap.prefix_label} {keymap.key('help')}", "keys of the shell and log panes"),
        HelpRow(":swarm", "swarm administration"),
    )
    return HelpGroup("More", rows)


def _modes(keymap: Keymap, context: ActionContext, fold: bool) -> list[HelpGroup]:
    """Builds the help sections for keys that work only on the current page, such as the keys of a form.

    If ``fold`` is set, related shortcuts share one row.
    """
    by_heading: dict[str, list[ActionSpec]] = {}
    actions = keymap.mode_keys.of_view(context.location.view)
    for action in actions:
        by_heading.setdefault(MODES[action.mode].title, []).append(action)
    groups = [HelpGroup(heading, _rows(members, context, fold)) for heading, members in by_heading.items()]
    if any(MODES[action.mode].typed for action in actions):
        groups.append(HelpGroup("Typing", tuple(HelpRow(key, text) for key, text in TYPING_KEYS)))
    return groups


def unshadowed(keymap: Keymap, view: str, actions: Sequence[ActionSpec]) -> list[ActionSpec]:
    """Returns copies of ``actions`` without the shortcuts that do not work on one page. ``view`` is the page's name.

    A shortcut does not work if the page uses the same key for something else, such as text input.
    """
    if view in INPUT_ONLY_VIEWS:
        active = [action for action in actions if action.id in GLOBAL_ACTIONS or action.id == "back"]
        return [replace(action, keys=tuple(key for key in action.keys if not is_typed(key))) for action in active]
    taken = {
        normalize_key(key)
        for own in keymap.mode_keys.of_view(view)
        if MODES[own.mode].overrides_app_keys
        for key in own.keys
    }
    visible = []
    for action in actions:
        keys = tuple(key for key in action.keys if normalize_key(key) not in taken)
        if keys or not action.keys:
            visible.append(action if keys == action.keys else replace(action, keys=keys))
        elif action.verb:
            visible.append(replace(action, keys=()))
    return visible


def _rows(actions: Sequence[ActionSpec], context: ActionContext, fold: bool) -> tuple[HelpRow, ...]:
    rest = [action for action in actions if action.keys or (action.verb and not fold)]
    if not fold:
        return tuple(_row(action, context) for action in rest)
    rows: list[HelpRow] = []
    done: set[str] = set()
    for action in rest:
        if action.id in done:
            continue
        members, text = _shared_row_of(action, rest)
        done |= {member.id for member in members}
        if len(members) > 1:
            rows.append(HelpRow(_keys(members), text))
        else:
            rows.append(replace(_row(action, context), text=action.sorts_by or action.title))
    return tuple(rows)


def _shared_row_of(action: ActionSpec, actions: Sequence[ActionSpec]) -> tuple[list[ActionSpec], str]:
    """Returns the actions that share one help row with ``action``, such as up and down, and that row's label."""
    if action.id.startswith("view.") and action.keys and action.keys[0] in "123456789":
        views = [
            other for other in actions if other.id.startswith("view.") and other.keys and other.keys[0] in "123456789"
        ]
        return views, f"{views[0].title} … {views[-1].title}"
    together = [
        other for other in actions if other.shared and other.shared == action.shared and other.mode == action.mode
    ]
    if len(together) > _MAX_KEYS:
        return together, action.shared
    for ids, text in SHARED_ROWS:
        if action.id in ids:
            return [other for other in actions if other.id in ids], text
    return [action], action.title


def _keys(members: Sequence[ActionSpec]) -> str:
    """Formats the keys of several actions that share one help row.

    Lists each action's primary key and then the secondary keys (``j k ↓ ↑``), or shows a range (``1 … 9``).
    """
    if len(members) > _MAX_KEYS:
        return f"{display(members[0].keys[0])} … {display(members[-1].keys[0])}"
    ranks = max(len(member.keys) for member in members)
    keys = [display(member.keys[at]) for at in range(ranks) for member in members if at < len(member.keys)]
    return " ".join(keys[: max(_MAX_KEYS, len(members))])


def _row(action: ActionSpec, context: ActionContext) -> HelpRow:
    keys = " ".join(dict.fromkeys(display(key) for key in action.keys)) or f":{action.verb}"
    commands = " ".join(f":{word}" for word in (action.verb, *action.aliases) if word)
    return HelpRow(
        keys, action.title, availability(action, context), action.help, f"{commands} {action.arguments}".strip()
    )
