"""Every action with its keys and ``:`` command, grouped by where it works."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace

from scripts.reference import table
from tui.actions.keys.modes import MODES
from tui.actions.keys.names import display, parse_key
from tui.actions.keys.presets import PRESETS
from tui.actions.registry import actions_for
from tui.actions.spec import ActionSpec
from tui.views.catalog import LISTS, VIEWS
from tui.views.tables.registry import TABLES
from tui.views.tabs import title

_HEAD = """# Keys and commands

`?` shows the focused view's keys, and why one is unavailable. `^d` means `ctrl+d`. Use the IDs to
[rebind keys](../configuration.md#key-bindings). Copying uses your terminal's clipboard, so it works over SSH.
See also [filters](../using.md#filters).

**Where** is a kind of row (lowercase) or a view (capitalized). The All view shows the output of `:all`, the Inside
view a container's processes, and the Reach view a node's SSH settings. `swarm` and `engine` are rows about a whole
swarm or engine."""

_MODES = """Dock, forms and secrets

These override global keys; `^q`, `^p` and `F9` work everywhere but in a shell. Press `^]` before a
dock key. Text fields also take `←` `→` `home` `end` `^a` `^u` `^k` `^w`, unless listed here."""

_TEXT_PAGES = next(action.views for action in actions_for(TABLES) if action.id == "page.next")
_HEADINGS = {"Everywhere": "Everywhere", "Views": "Views", "List": "Lists", "Object": "On a row", "Page": "On a page"}


def page() -> str:
    actions = list(_without_repetition(one for one in actions_for(TABLES) if not re.match(r"sort\..*\.", one.id)))
    groups = _grouped((action for action in actions if not action.mode), lambda action: action.heading)
    parts = [f"{_HEAD} Text pages are {', '.join(_titles(_TEXT_PAGES))}."]
    for group in {**_HEADINGS, **groups}:
        parts += [f"## {_HEADINGS.get(group, group)}", _actions(groups[group], by_place=group in ("Object", "Page"))]
    parts += [
        f"## {_MODES}",
        *(
            f"### {place}\n\n{_actions(same)}"
            for place, same in _grouped((action for action in actions if action.mode), _mode).items()
        ),
        "## Sort orders\n\nPress again to reverse. IDs are `sort.LIST.COLUMN`, such as `sort.nodes.name`. "
        "Where the ID uses another word than the screen, that word is in parentheses.",
        table(("List", "Keys"), _sort_rows()),
        "## Presets\n\nThe default `keymap` is `k9s`.",
        *(table(("ID", f"Keys in `{name}`"), _preset_rows(name)) for name, keys in PRESETS.items() if keys),
    ]
    return "\n\n".join(parts) + "\n"


def _without_repetition(actions: Iterable[ActionSpec]) -> Iterator[ActionSpec]:
    for action in actions:
        text = action.help
        if action.id.startswith("view."):
            text = re.sub(r": list of \w+\.$", ".", text)
        yield replace(action, help=text)


def _grouped[T](items: Iterable[T], key: Callable[[T], str]) -> dict[str, list[T]]:
    groups: dict[str, list[T]] = {}
    for item in items:
        groups.setdefault(key(item), []).append(item)
    return groups


def _code(texts: Iterable[str]) -> str:
    return " ".join(f"`{text}`" for text in dict.fromkeys(texts))


def _actions(actions: Sequence[ActionSpec], *, by_place: bool = False) -> str:
    if by_place:
        actions = sorted(actions, key=lambda action: (" " not in _where(action), _where(action).lower()))
    series = _grouped(actions, lambda action: re.sub(r"-\d$", "-N", action.id)).values()
    return table(("Where", "Key", "Command", "Action", "ID"), map(_row, series))


def _row(series: Sequence[ActionSpec]) -> tuple[str, ...]:
    """One action, or a numbered series such as the dock's tabs."""
    action = series[0]
    usage = f":{action.verb} {action.arguments}".rstrip()
    command = _code((usage, *(f":{alias}" for alias in action.aliases))) if action.verb else ""
    keys, text = _code(map(display, action.keys)), action.help
    if len(series) > 1:
        keys, text = f"{keys}…{_code(map(display, series[-1].keys))}", text.replace("1", f"1…{len(series)}")
    return "" if action.mode else _where(action), keys, command, text, _code(one.id for one in series)


def _mode(action: ActionSpec) -> str:
    mode = MODES[action.mode]
    return mode.title if mode.title == title(mode.view) else f"{title(mode.view)}: {mode.title.lower()}"


def _where(action: ActionSpec) -> str:
    if action.kinds:
        return "any row" if len(action.kinds) > 9 else ", ".join(sorted(kind.value for kind in action.kinds))
    if len(action.views & {view.id for view in LISTS}) > 9:
        return "lists, pages" if action.views & {"yaml", "logs"} else "lists"
    if action.views >= _TEXT_PAGES:
        return ", ".join(("text pages", *_titles(action.views - _TEXT_PAGES)))
    return ", ".join(_titles(action.views))


def _titles(views: frozenset[str]) -> list[str]:
    return [title(view) for view in VIEWS if view in views]


def _sort_rows() -> Iterator[tuple[str, str]]:
    def named(title: str, ident: str) -> str:
        return title if title.lower() == ident else f"{title} (`{ident}`)"

    for spec in TABLES.values():
        keys = [f"`{one.sort_key.upper()}` {named(one.title.lower(), one.id)}" for one in spec.columns if one.sort_key]
        if keys:
            yield named(spec.title, spec.id), ", ".join(keys)


def _preset_rows(name: str) -> list[tuple[str, str]]:
    by_keys = _grouped(PRESETS[name], lambda ident: _code(display(parse_key(key)) for key in PRESETS[name][ident]))
    return [(_code(ids), keys) for keys, ids in by_keys.items()]
