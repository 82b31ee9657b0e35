"""Asks where to move a service, where to save a backup, and which backup to restore."""

from __future__ import annotations

import os
import time
from collections.abc import Sequence
from typing import Protocol

from msgspec.structs import replace

from backends.change.cli.flag_error import BadCommand
from backends.change.transfer.archive.files import reading
from backends.change.transfer.backup.old_copy_plan import names_old_copy
from backends.change.transfer.move.consent import is_replaced_by_pin
from backends.model import Key, Node, Snapshot
from backends.state.constraints import parse_constraint, without_stop
from backends.state.data.stores import DataStore
from backends.state.placement import placement
from backends.state.relations import node_of, relations
from backends.util import folders
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.sequences import common_prefix_length
from tui.actions.data import service_to_move
from tui.actions.line.paths import backups, paths
from tui.screens.change.backup_dialog import BackupDialog
from tui.screens.change.protocol import ChangeDialogUi
from tui.screens.change.waiting import WaitingUi
from tui.screens.name_picker import NamePicker
from tui.screens.protocol import PageUi
from tui.text.ago import ago, size
from tui.text.line_edit import LineEdit
from tui.text.names import shorten_name
from tui.text.span import Line, line, muted
from tui.text.symbols import sym
from tui.views.backup_contents import method_of
from tui.views.details.data import copy_state, data_of
from tui.views.details.objects import name_of
from tui.views.render import RenderContext


def _submit(ui: PageUi, *words: str, targets: Sequence[Key] = ()) -> None:
    """A command that is refused opens in the command line, where it can be corrected."""
    command = command_line("dnet-tui", *words)
    ui.change(command, targets=targets, typed=command)


def _unique_name(node: Node, snapshot: Snapshot) -> str:
    return node.id if sum(other.name == node.name for other in snapshot.nodes.values()) > 1 else node.name


def _file_argument(path: str) -> str:
    return f"./{path}" if path.startswith("-") else folders.expand(path)


class MovePrompt(NamePicker):
    """Lists the nodes that can take the service first."""

    headings = ("NODE", "DATA", "CAN RUN IT")

    def __init__(self, ui: WaitingUi, key: Key) -> None:
        snapshot = ui.cluster.snapshot
        service, source = service_to_move(snapshot, key)
        assert service is not None
        self._service = service
        own = without_stop(service.constraints)
        kept = tuple(text for text in own if not is_replaced_by_pin(text, service, snapshot))
        verdicts = placement(replace(service, constraints=kept), snapshot).nodes
        self._nodes = {_unique_name(v.node, snapshot): v for v in verdicts}
        self._source = [name for name, verdict in self._nodes.items() if verdict.node.id == source]
        self._here = {task.node_id for task in relations(snapshot).tasks_of(service.id) if task.is_active}
        rank = {name: (v.node.id in self._here, not v.fits, name) for name, v in self._nodes.items()}
        super().__init__(ui, sorted(rank, key=rank.__getitem__), self._move)
        ui.start_task(self._look_for_copies(ui), "volumes")

    async def _look_for_copies(self, ui: WaitingUi) -> None:
        await ui.cluster.read_storage(ui.cluster.snapshot.nodes, (self._service.id,), connects=False)
        if ui.prompt_pane.prompt is self:
            ui.prompt_pane.redraw()

    @property
    def _stores(self) -> list[DataStore]:
        return [data for data in data_of(self._service, self._ui.cluster.snapshot) if data.at_risk]

    def title(self) -> str:
        return f"Move {self._service.name}{''.join(f' from {name}' for name in self._source)} to a node"

    def row(self, name: str, ctx: RenderContext) -> Sequence[Line]:
        verdict = self._nodes[name]
        id = verdict.node.id
        copies = (copy_state(data, copy) for data in self._stores if (copy := data.copy_on(id)))
        none = "not checked" if any(id in data.unknown for data in self._stores) else "no copy"
        unmet = (test for test in verdict.tests if test.passed is False)
        reasons = (f"needs {test.name}" if parse_constraint(test.name) else test.text for test in unmet)
        fits = line("yes") if verdict.fits else line((f"{sym('fail')} {next(reasons)}", "warn"))
        return (line(name), next(copies, muted(none)), muted("is there now") if id in self._here else fits)

    def _move(self, node: str) -> None:
        # Moving to data that was left behind returns to that data.
        is_home = any(stray.home == self._nodes[node].node.id for data in self._stores for stray in data.strays)
        source = (f"--from={name}" for name in self._source or [node] * is_home)
        _submit(self._ui, "move", *source, self._service.name, node, targets=(self._service.key,))


class _FileUi(ChangeDialogUi, WaitingUi, Protocol): ...


class _FilePrompt(NamePicker):
    """A picker whose text is a local path."""

    _ui: _FileUi
    hint = "type a path"
    _enter = "show the plan"

    def note(self) -> str:
        return (
            f"in {shorten_name(folders.abbreviate(self._ui.parts.change_flow.changer.environment.absolute('.')), 24)}"
        )

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("enter", self._enter), ("↓↑", "choose"), ("tab", "complete the path"))

    def press(self, key: str, character: str | None) -> None:
        if key != "tab":
            super().press(key, character)
        elif found := [path for path, _ in paths(self._edit.text)]:
            self._type(LineEdit.of(found[0][: common_prefix_length(*found)]))


#: The flags and the result of each method.
_METHODS = {
    "pause writers": (("--pause",), line("no restart; the copy is like one after a power cut")),
    "stop writers": ((), line("a clean copy; they start again afterwards")),
    "live": (("--live",), line("no downtime, but ", ("a database may be corrupt", "warn"))),
}


class BackupPrompt(_FilePrompt):
    headings = ("METHOD", "RESULT")

    def __init__(self, ui: _FileUi, key: Key) -> None:
        super().__init__(ui, [*_METHODS], self._back_up)
        snapshot = ui.cluster.snapshot
        self._key, self._name = key, name_of(snapshot, key)
        node = snapshot.nodes.get(node_of(snapshot, key))
        self._nodes = [_unique_name(node, snapshot)] if node else []
        self._file = f"{'demo-' * ui.session.demo}{os.path.basename(self._name)}-{time.strftime('%Y%m%d-%H%M%S')}.tar"
        self._edit = LineEdit.selecting(self._file)

    def title(self) -> str:
        return f"Back up {self._key.kind} {self._name}" + "".join(f" on {node}" for node in self._nodes)

    def row(self, name: str, ctx: RenderContext) -> Sequence[Line]:
        _, result = _METHODS[name]
        return (line(name), result)

    def _type(self, edit: LineEdit) -> None:
        self._edit = edit

    def _back_up(self, method: str) -> None:
        path = folders.expand(self._edit.text.strip())
        path = os.path.join(path, self._file) if not os.path.basename(path) or os.path.isdir(path) else path
        method_flags, _ = _METHODS[method]
        flags = [f"--type={self._key.kind}", *(f"--from={node}" for node in self._nodes), *method_flags]
        _submit(self._ui, "backup", *flags, self._name, _file_argument(path), targets=(self._key,))


class RestorePrompt(_FilePrompt):
    headings = ("FILE", "SIZE", "SAVED", "METHOD")
    _enter = "look inside"

    def __init__(self, ui: _FileUi) -> None:
        super().__init__(ui, (), self._look_inside)
        self._methods: dict[str, Line] = {}
        self._type(self._edit)

    def title(self) -> str:
        return "Restore a backup"

    def _look_inside(self, path: str) -> None:
        environment = self._ui.parts.change_flow.changer.environment
        if names_old_copy(path, environment):
            _submit(self._ui, "restore", path)
        else:
            self._ui.open_dialog(BackupDialog(self._ui, _file_argument(path), environment))

    def row(self, name: str, ctx: RenderContext) -> Sequence[Line]:
        if (file := self._files.get(name)) is None:
            return (muted(name),)
        if name not in self._methods:
            self._methods[name] = ()
            self._ui.start_task(self._read_method(name), "backup")
        return (line(name), line(size(file.st_size)), muted(ago(file.st_mtime, ctx.now)), self._methods[name])

    async def _read_method(self, path: str) -> None:
        try:
            with reading(_file_argument(path)) as archive:
                manifest = await archive.begin()
            method = method_of(manifest)
            self._methods[path] = line((f"{sym('look')} {method}", "warn")) if manifest.live else muted(method)
        except BackendError, BadCommand, OSError:
            self._methods[path] = muted("unknown")
        if self._ui.prompt_pane.prompt is self:
            self._ui.prompt_pane.redraw()

    def press(self, key: str, character: str | None) -> None:
        chosen = self._names[self._row] if self._names else ""
        if chosen and (key == "tab" or (key == "enter" and chosen.endswith("/"))):
            self._type(LineEdit.of(chosen))
        else:
            super().press(key, character)

    def _type(self, edit: LineEdit) -> None:
        self._edit, self._selected, self._files = edit, "", backups(edit.text)
        typed = [edit.text] if os.path.basename(edit.text) else []
        self._names = [*self._files, *(path for path, _ in paths(edit.text) if path.endswith("/"))] or typed
        self.hint = "type a path" if self._files else "no backup here; type a path"
        self.no_match = " no backup there"
