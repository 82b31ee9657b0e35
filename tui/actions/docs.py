"""Generates ``docs/keys.md`` from the actions: ``python -m tui.actions.docs``."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Sequence
from pathlib import Path

from tui.actions.arrange import Tables
from tui.actions.keys.help_rows import FILTER_EXAMPLES
from tui.actions.keys.modes import MODES
from tui.actions.keys.names import display, parse_key
from tui.actions.keys.presets import PRESETS
from tui.actions.registry import actions_for
from tui.actions.spec import ActionSpec
from tui.actions.views import LISTS, VIEWS
from tui.views.tabs import title

_HEAD = """# Keys and commands

This page lists every key and `:` command. In dnet-tui, press `?` to see the keys of the focused view, and why a key is
unavailable. `python -m tui.actions.docs` generates this page; a test keeps it up to date.

- **Where** is the kind of row (lowercase) or the view (capitalized) in which the key works. `swarm` and `engine` are
  rows about the swarm or an engine as a whole. The **All** view shows the output of a command run on all replicas or
  nodes. The **Inside** view shows a container's processes and changed files. The **Reach** view shows a node's
  SSH connection and settings.
- **id** is the name to use under `[keys]` in `config.toml`. To refer to a whole group of actions there, use the
  part before the dot: `open` covers every id that starts with `open.`.

Keys that copy text use your terminal's clipboard, so they also work over SSH.
"""

_OWN = """## Text input and secrets

On the pages below, the page's own keys take precedence over the global keys. You cannot bind a printable character
where it would be typed as text, or bind one key to two actions in the same place. `^q`, `^p` and `F9` work everywhere
but in a shell. To use a key of the dock, press its prefix key, `^]`, first.
These editing keys work in any text field, unless the page uses them for something else: `←` `→` `home` `end` `^a` `^u`
`^k` `^w`.
"""

_SORT_ORDERS = "## Sort orders\n\nPress the key again to reverse the order.\n"
_PRESETS = '## Presets\n\n`keymap = "k9s"` is the default. The other presets change these keys:\n'

_GROUPS: tuple[tuple[str, str], ...] = (
    ("Object", "On a row"),
    ("Page", "On a page"),
    ("Everywhere", "Everywhere"),
    ("Views", "Views"),
    ("Panes", "Panes"),
    ("List", "Lists"),
    ("Replay", "Replay"),
    ("Program", "Program"),
)


def docs(tables: Tables) -> str:
    """Returns the contents of ``docs/keys.md``, the reference of all keys and commands."""
    actions = [
        action for action in actions_for(tables) if not action.id.startswith("sort.") or "." not in action.id[5:]
    ]
    parts = [_HEAD]
    for group, heading in _GROUPS:
        rows = [_row(action) for action in actions if action.heading == group and not action.mode]
        parts.append(_section(f"## {heading}\n", ("Key", "`:`", "Where", "Action", "id"), rows))
    examples = [(f"`{_cell(example)}`", meaning) for example, meaning in FILTER_EXAMPLES]
    presets = [
        (name, f"`{ident}`", _keys(map(parse_key, written)))
        for name, keys in PRESETS.items()
        for ident, written in keys.items()
    ]
    parts += [
        _section(_OWN, ("Key", "Where", "Action", "id"), [_mode_row(action) for action in actions if action.mode]),
        _section(_SORT_ORDERS, ("List", "Keys"), list(_sort_rows(tables))),
        _section("## Filter\n", ("Filter", "Shows rows where"), examples),
        _section(_PRESETS, ("Preset", "id", "Keys"), presets),
    ]
    return "\n".join(part for part in parts if part)


def _section(introduction: str, columns: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Returns ``introduction`` followed by a Markdown table; empty if there are no rows."""
    head, *body = (f"| {' | '.join(cells)} |" for cells in (columns, *rows))
    return "\n".join((introduction, head, "|" + "--|" * len(columns), *body, "")) if rows else ""


def _keys(keys: Iterable[str]) -> str:
    return " ".join(f"`{_cell(display(key))}`" for key in dict.fromkeys(keys))


def _row(action: ActionSpec) -> tuple[str, ...]:
    line = f":{action.verb} {action.arguments}".rstrip() if action.verb else ""
    also = f" (also {', '.join(action.aliases)})" if action.aliases else ""
    verb = f"`{_cell(line)}`{_cell(also)}" if line else ""
    return _keys(action.keys), verb, _where(action), _cell(action.help), f"`{action.id}`"


def _mode_row(action: ActionSpec) -> tuple[str, ...]:
    mode = MODES[action.mode]
    heading = mode.title if mode.title == title(mode.view) else f"{title(mode.view)}: {mode.title.lower()}"
    return _keys(action.keys), heading, _cell(action.help), f"`{action.id}`"


def _where(action: ActionSpec) -> str:
    if action.kinds:
        kinds = sorted(kind.value for kind in action.kinds)
        return "any row" if len(kinds) > 9 else ", ".join(kinds)
    if not action.views:
        return ""
    lists = frozenset(view.id for view in LISTS)
    if len(action.views & lists) > 9:
        return "lists" if not action.views & {"yaml", "logs"} else "lists, pages"
    return ", ".join(title(view) for view in VIEWS if view in action.views)


def _sort_rows(tables: Tables) -> Iterable[tuple[str, str]]:
    for table in tables.values():
        letters = [f"`{column.sort_key.upper()}` {column.title.lower()}" for column in table.columns if column.sort_key]
        if letters:
            yield table.title, ", ".join(letters)


def _cell(text: str) -> str:
    return text.replace("|", "\\|").replace("`", "'")


def main() -> None:
    """Writes ``docs/keys.md``, or the file given as the first command-line argument."""
    from tui.views.tables.registry import TABLES

    path = Path(sys.argv[1]) if len(sys.argv) > 1 else Path(__file__).parents[2] / "docs" / "keys.md"
    path.write_text(docs(TABLES), encoding="utf-8")


if __name__ == "__main__":
    main()
