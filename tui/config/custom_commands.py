"""User-defined commands. Each runs a program on this machine, and can pass it fields of the selected row."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from backends.model import Key, Snapshot
from tui.actions.spec import ActionContext, ActionSpec
from tui.actions.views import ROW_KINDS
from tui.config.values import BOOL, KEY, LISTS, TEXT, SettingType, argv, setting
from tui.text.spelling import nearest
from tui.views.details.objects import get, name_of

_FIELD = re.compile(r"\{(\w+)\}")
#: Row fields that an argument can reference as ``{name}``.
FIELDS: Mapping[str, Callable[[Snapshot, Key, Any], str]] = {
    "name": lambda snapshot, key, _: name_of(snapshot, key),
    "id": lambda _, key, __: key.id.rpartition("/")[2],
    "kind": lambda _, key, __: key.kind.value,
    "node": lambda snapshot, _, row: snapshot.node_name(getattr(row, "node_id", "") or snapshot.node_id),
    "image": lambda _, __, row: str(getattr(row, "image", "")),
    "service": lambda _, __, row: str(getattr(row, "service_name", "")),
    "stack": lambda _, __, row: str(getattr(row, "stack", "")),
    "address": lambda _, __, row: str(getattr(row, "address", "")),
}


def _read_run(value: Any) -> tuple[str, ...]:
    words = argv(value, 'a list of arguments, such as ["trivy", "image", "{image}"]')
    if unknown := next((name for word in words for name in _FIELD.findall(word) if name not in FIELDS), ""):
        raise ValueError(f"Unknown field {unknown}; valid fields are {', '.join(FIELDS)}.{nearest(unknown, FIELDS)}")
    return words


@dataclass(frozen=True, slots=True, kw_only=True)
class CustomCommand:
    """A user-defined command from the configuration file.

    An instance is callable, so it can serve as the ``run`` handler of an ``ActionSpec``.
    """

    name: str
    run: tuple[str, ...] = setting(SettingType("list", _read_run), None, "The program and its arguments. Required.")
    title: str = setting(TEXT, "", "The label in the footer, instead of the name.")
    key: str = setting(KEY, "", "The key that runs it.")
    where: tuple[str, ...] = setting(LISTS, ["containers"], "The lists in which it is available.")
    ask: bool = setting(BOOL, False, "Asks for confirmation first.")
    changes: bool = setting(BOOL, True, "`false` allows it in read-only mode.")

    def __call__(self, context: ActionContext) -> None:
        context.ui.prompt("own-command", *context.targets[:1], label=self.name)

    def argv(self, snapshot: Snapshot, key: Key) -> tuple[str, ...]:
        """Returns the program and its arguments, with placeholders filled in from the object ``key``."""
        row = get(snapshot, key)
        return tuple(_FIELD.sub(lambda match: FIELDS[match[1]](snapshot, key, row), word) for word in self.run)


def custom_actions(commands: Mapping[str, CustomCommand]) -> Iterator[ActionSpec]:
    """Yields an action for each custom command, so that it can be run as ``:NAME``."""
    for name, command in commands.items():
        yield ActionSpec(
            id=f"own.{name}",
            title=command.title or name,
            help=f"Runs {command.run[0]}, a custom command from your configuration.",
            kinds=frozenset(kind for view in command.where for kind in ROW_KINDS[view]),
            views=frozenset(command.where),
            verb=name,
            arguments="[NAME]",
            footer=12,
            changes=command.changes,
            run=command,
        )
