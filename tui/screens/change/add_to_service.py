"""Asks which service gets the selected secret, config or network."""

from __future__ import annotations

from backends.model import Key
from backends.state.relations import relations
from backends.util.quoting import command_line
from tui.screens.change.protocol import ChangeDialogUi
from tui.screens.name_picker import NamePicker
from tui.views.details.objects import name_of
from tui.views.scope import in_scope


class AddToService(NamePicker):
    headings = ("SERVICE",)

    def __init__(self, ui: ChangeDialogUi, key: Key) -> None:
        snapshot = ui.cluster.snapshot
        self._kind, self._name = key.kind, name_of(snapshot, key)
        self._services = {
            s.name: s.key for s in snapshot.services.values() if in_scope(snapshot, s.key, ui.ctx.stack_scope)
        }
        users = {service.name for service in relations(snapshot).users(key).services}
        super().__init__(ui, sorted(self._services.keys() - users), self._add)

    def title(self) -> str:
        return f"Add {self._kind} {self._name} to a service"

    def _add(self, service: str) -> None:
        line = command_line("docker service update", f"--{self._kind}-add", self._name, service)
        self._ui.change(line, targets=(self._services[service],))
