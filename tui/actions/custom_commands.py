"""User-defined commands. Each runs a program on this machine, and can pass it fields of the selected row."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from backends.model import Key, Snapshot
from tui.actions.spec import ActionContext, ActionSpec
from tui.actions.views import VIEWS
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


@dataclass(frozen=True, slots=True, kw_only=True)
class CustomCommand:
    """A user-defined command from the configuration file.

    An instance is callable, so it can serve as the ``run`` handler of an ``ActionSpec``.
    """

    name: str
    run: tuple[str, ...]
    """The program and its arguments. No shell is involved, so substituted fields are not word-split."""
    title: str = ""
    key: str = ""
    where: tuple[str, ...] = ("containers",)
    """IDs of the list views in which the command is available, such as ``containers``."""
    ask: bool = False
    changes: bool = True
    """True if the command may make changes, and is therefore refused in a read-only session."""

    def __call__(self, context: ActionContext) -> None:
        context.ui.prompt("own-command", *context.targets[:1], label=self.name)

    def argv(self, snapshot: Snapshot, key: Key) -> tuple[str, ...]:
        """Returns the program and its arguments, with placeholders filled in from the object ``key``."""
        row = get(snapshot, key)
        return tuple(_FIELD.sub(lambda match: FIELDS[match[1]](snapshot, key, row), word) for word in self.run)


def unknown_field(word: str) -> str:
    """Returns the first unknown ``{placeholder}`` name in one argument of a user-defined command.

    The known names are the keys of ``FIELDS``. Returns an empty string if all are known.
    """
    return next((name for name in _FIELD.findall(word) if name not in FIELDS), "")


def custom_actions(commands: Mapping[str, CustomCommand]) -> Iterator[ActionSpec]:
    """Yields an action for each custom command, so that it can be run as ``:NAME``."""
    for name, command in commands.items():
        yield ActionSpec(
            id=f"own.{name}",
            title=command.title or name,
            help=f"Runs {command.run[0]}, a custom command from your configuration.",
            kinds=frozenset(kind for view in command.where for kind in VIEWS[view].kinds),
            views=frozenset(command.where),
            verb=name,
            arguments="[NAME]",
            footer=12,
            changes=command.changes,
            run=command,
        )
