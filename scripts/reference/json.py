"""The fields of ``--json``, from the declarations beside the code that prints them."""

from __future__ import annotations

import ast
import inspect
import re
from collections.abc import Iterator, Mapping
from importlib import import_module
from itertools import pairwise

from backends.change.effects import Action
from scripts.reference import table
from tui.headless.commands import COMMANDS
from tui.headless.commands.lists import ListCommand
from tui.headless.commands.spec import Subcommand
from tui.headless.plain import SKIPPED_FIELDS
from tui.views.tables.registry import TABLES

#: A field's name, and the names inside it.
FIELD = re.compile(r"(\w+)(?:\[(.*?)\])?")
_INTRODUCTION = """# JSON output

With `--json`, a [command](commands.md) prints one object per line. Later versions may add fields, but remove none;
use the current names in new scripts. Times are RFC 3339 in UTC, sizes are bytes, and non-ASCII characters are escaped.
An unknown string is `""`; any other unknown value is `null`. `a[b c]` is an object, or an array of objects, with the
fields `b` and `c`. Each section lists its self-explanatory fields first, and the others in a table.

If nodes were [skipped](../headless.md#skipped-nodes), this object comes last (first in `events --follow`):"""


def declared() -> dict[str, Mapping[str, Mapping[str, str]]]:
    """Returns the kinds of object that each command prints: their captions and fields."""
    return {
        name: {"": TABLES[command.view or name].fields}
        if issubclass(command, ListCommand)
        else import_module(f"tui.headless.{_json_module(command)}").JSON
        for name, command in COMMANDS.items()
        if hasattr(command, "json")
    }


def _json_module(command: type[Subcommand]) -> str:
    return getattr(command, "json_module", "") or command.runner.partition(":")[0]


def page() -> str:
    parts, commands = [_INTRODUCTION, *_fields(SKIPPED_FIELDS)], declared()
    for name, objects in commands.items():
        alike = [other for other in commands if commands[other] is objects]
        if name == alike[0]:
            parts.append(f"## {', '.join(alike)}")
            for caption, fields in objects.items():
                parts += [caption and f"{caption}.", *_fields(fields)]
    return "\n\n".join(filter(None, (*parts, *_actions()))) + "\n"


def _fields(fields: Mapping[str, str]) -> Iterator[str]:
    yield _names(" ".join(names for names, meaning in fields.items() if not meaning))
    if rows := [(_names(names), meaning) for names, meaning in fields.items() if meaning]:
        yield table(("Field", "Meaning"), rows)


def _names(names: str) -> str:
    return ", ".join(f"`{match[0]}`" for match in FIELD.finditer(names))


def _actions() -> Iterator[str]:
    meanings = {}
    for pair in pairwise(ast.iter_child_nodes(ast.parse(inspect.getsource(Action)).body[0])):
        match pair:
            case ast.Assign(value=ast.Constant(action)), ast.Expr(ast.Constant(docstring)):
                text = " ".join(docstring.partition("\n\n")[0].split())
                meanings[action] = text.replace("``", "`").replace("PredictedEffect.", "")
    yield "## Actions of effects"
    yield f"As in Docker: {_names(' '.join(action for action in Action if action not in meanings))}."
    yield table(("Action", "Meaning"), ((f"`{action}`", meaning) for action, meaning in meanings.items()))
