"""Every dialog takes the same keys."""

from __future__ import annotations

import asyncio
import importlib
import pkgutil
import string
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from textual import events

import tui.screens
from backends.change.cli.flag_error import FilePosition, FlagError
from backends.change.line import parse_line
from backends.change.maintenance.rolling_state import MaintainState, QueuedNode
from backends.change.network_survey import survey
from backends.change.request import Request
from backends.change.run.bound import Prepared
from backends.change.run.changer import Changer
from backends.change.verbs import verb_of
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.faults.fix_plan import ShellFix
from backends.diagnosis.faults.fix_run import FixResult
from backends.model.access.relay_service import RelayPlan
from backends.nodes.probe.probes import PrivilegeMethod
from backends.operations.files.writing import Overwrite
from tests.tui.test_changing_app import Stage, stage
from tui.app.menu import ActionMenu
from tui.app.questions import HostKeysDialog, SecretDialog, UnknownHostKeyDialog
from tui.app.quitting import LeavePrompt
from tui.screens.change.file_error import FileErrorDialog
from tui.screens.change.fix import DockerFixDialog, FixDialog, FixOffer, FixResultDialog
from tui.screens.change.maintenance import MaintenanceDialog
from tui.screens.change.network_connect import ConnectDialog
from tui.screens.change.network_in_use import NetworkInUseDialog
from tui.screens.change.network_prune import PruneDialog
from tui.screens.change.node_dialog import availability_dialog
from tui.screens.change.plan_dialog import DryRunDialog, PlanDialog
from tui.screens.change.rows_dialog import RowsDialog
from tui.screens.change.transfer import TransferDialog
from tui.screens.change.usage_dialog import UsageDialog
from tui.screens.dialog import Dialog, DialogWidget
from tui.screens.form.conflict import ConflictDialog
from tui.screens.helper_consent import HelperConsentDialog
from tui.screens.join.force_dialog import JoinAnyway
from tui.screens.overwrite import OverwriteDialog
from tui.screens.picker import ReplicaPicker
from tui.screens.prompt import Prompt
from tui.screens.reaching import HostKeyList, MissingKey, ReachDialog
from tui.screens.yes_no import YesNo
from tui.views.details.reaching import Choices

#: Keys that open dialogs, and all others but ``y``, ``n`` and those that move the focus.
OTHER_KEYS = [
    *(key for key in string.ascii_letters if key not in "yn"),
    *(f"ctrl+{key}" for key in "dklrs"),
    "space",
    "delete",
]
#: Base classes, and those that have no buttons and confirm nothing.
NO_DIALOGS = {"QuestionDialog", "ConfirmDialog", "LogSourcesDialog", "BackupDialog", ActionMenu.__name__}


def subclasses(base: type) -> Iterator[type]:
    for subclass in base.__subclasses__():
        yield subclass
        yield from subclasses(subclass)


async def dialogs(s: Stage) -> list[Callable[[], Dialog | YesNo]]:
    """A factory for each kind of dialog."""
    workspace = s.app.workspace
    request = parse_line("docker service rm webapp1")
    assert isinstance(request, Request)
    prepared = await workspace.parts.change_flow.changer.prepare(request, expected=())
    assert isinstance(prepared, Prepared)
    networks = await survey(workspace.cluster)
    snapshot = networks.snapshot
    service = next(service for service in snapshot.services.values() if service.name == "webapp1")
    network = next(network for network in snapshot.networks.values() if network.name == "myoverlaynetwork")
    node = next(iter(workspace.ctx.snapshot.nodes.values()))
    stub: Any = SimpleNamespace(name="x", rows=(), kind="password", echo=False, fingerprint="", tools=None)
    stub.now = stub

    fault, fix = NetworkFault(FaultCause.FIREWALL, "Blocked."), ShellFix("true", node.id, node.hostname)

    state = MaintainState(queue=(QueuedNode(id=node.id, name=node.name, availability="active"),))
    maintenance = replace(prepared, plan=replace(prepared.plan, compiled=replace(prepared.compiled, procedure=state)))

    def ignore(*_: object) -> None: ...

    return [
        lambda: YesNo(workspace, "Continue?", ("Something.",), "continue", ignore),
        lambda: LeavePrompt(workspace, "Quit", ("A change.",), (), ignore),
        lambda: PlanDialog(workspace, prepared, False, ignore),
        lambda: DryRunDialog(workspace, prepared, ignore),
        lambda: OverwriteDialog(workspace, Overwrite(("/a",)), "web", False, ignore),
        lambda: PruneDialog(workspace, networks),
        lambda: NetworkInUseDialog(workspace, network, networks),
        lambda: ConnectDialog(workspace, service.key),
        lambda: availability_dialog(workspace, (node.key,)),
        lambda: FileErrorDialog(workspace, [FlagError("Wrong.", file=FilePosition("-", 1))], ignore),
        lambda: UsageDialog(workspace, verb_of(prepared.plan.request), ""),
        lambda: ConflictDialog(workspace, stub, "", ignore),
        lambda: HelperConsentDialog(workspace, (), ignore, "test", optional=True),
        lambda: ReachDialog(workspace, ignore, Choices(obstacles={}, plans=(RelayPlan("n"),)), (), optional=False),
        lambda: HostKeyList(workspace, ignore, ()),
        lambda: MissingKey(workspace, ignore, {}),
        lambda: JoinAnyway(workspace, stub, ignore),
        lambda: ReplicaPicker(workspace, service.key, (), stub),
        lambda: UnknownHostKeyDialog(workspace.prompts, stub),
        lambda: SecretDialog(workspace.prompts, stub),
        lambda: FixDialog(FixOffer(workspace, fault, 0.0, lambda: True, ignore), fix, PrivilegeMethod.ROOT, ignore),
        lambda: DockerFixDialog(FixOffer(workspace, fault, 0.0, lambda: True, ignore), (), prepared, ignore),
        lambda: FixResultDialog(workspace, FixResult(fix, 0)),
        lambda: HostKeysDialog(workspace, node),
        lambda: TransferDialog(workspace, prepared),
        lambda: RowsDialog(workspace, prepared, False, ignore, stub),
        lambda: MaintenanceDialog(workspace, maintenance),
    ]


def answers(s: Stage, dialog: Any, *keys: str) -> list[bool]:
    """Opens a dialog with the focus on its first button, presses keys, and returns the answers that it got."""
    workspace, given = s.app.workspace, list[bool]()
    if isinstance(dialog, YesNo):
        dialog._on_answer = given.append
        workspace.prompt_pane.open(dialog)
    else:
        yes = dialog.yes
        dialog.at, dialog.on_button = dialog.fields, lambda act: given.append(act == yes)
        workspace.dialog.open(dialog)
    for key in keys:
        s.app.main.on_key(events.Key(key, None))
    workspace.prompt_pane.close()
    workspace.dialog.close()
    return given


async def test_every_dialog_takes_the_same_keys(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in pkgutil.walk_packages([str(Path(tui.screens.__file__).parent)], "tui.screens."):
        importlib.import_module(module.name)
    monkeypatch.setattr(DialogWidget, "redraw", lambda self: None)
    monkeypatch.setattr(DialogWidget, "fit", lambda self: None)
    async with stage() as s:
        workspace = s.app.workspace
        for name in ("copy", "call", "go", "edit_command"):
            monkeypatch.setattr(workspace, name, lambda *_, **__: None)
        monkeypatch.setattr(workspace.input_guard, "call_if_fresh_press", lambda call: call())
        hints: list[str] = []
        monkeypatch.setattr(workspace, "hint", hints.append)
        factories = await dialogs(s)
        # GIVEN all dialogs there are; one that adds only texts to YesNo has its keys
        special = {kind for kind in subclasses(Dialog) if not issubclass(kind, Prompt)}
        special |= {kind for kind in subclasses(YesNo) if kind.press is not YesNo.press}
        missing = {kind.__name__ for kind in special - {type(factory()) for factory in factories}}
        assert missing == NO_DIALOGS, "add the new dialog to dialogs()"
        for factory in factories:
            dialog = factory()
            name = type(dialog).__name__
            # THEN y confirms, where there is something to confirm, and a button shows a key that does
            confirms = not isinstance(dialog, HostKeysDialog | FixResultDialog | TransferDialog)
            assert answers(s, dialog, "y") == ([True] if confirms else []), name
            shown = [key for key, _ in factory().button_keys() if key in ("y", "enter")]
            assert any(answers(s, factory(), key) == [True] for key in shown) == confirms, name
            # AND n, esc and ^c decline
            for key in ("n", "escape", "ctrl+c"):
                assert answers(s, factory(), key) == [False], (name, key)
            # AND no other key confirms, however often it is pressed; r only reads a faulty file again
            others = [key for key in OTHER_KEYS if (name, key) != ("FileErrorDialog", "r")]
            assert True not in answers(s, factory(), *(key for key in others for _ in range(2))), name
            # AND an unbound key shows a hint with the valid keys
            hints.clear()
            answers(s, factory(), "z")
            assert "n or esc" in hints[-1], name


async def test_the_stop_key_pressed_twice_stops_no_container() -> None:
    async with stage("containers") as s:
        await s.line("docker run -d --name habit nginx:1.27")
        await s.until(lambda: s.outcomes == ["done"], "the container")
        await s.line("containers habit")
        await s.see("▌ habit")
        await s.pilot.press("s")
        await s.see("Stop habit on manager-1?")
        await s.pilot.press("s", "s")
        await s.see("y: stop; n or esc: cancel")
        assert s.outcomes == ["done"]
        await s.pilot.press("y")
        await s.see("habit stopped")


async def test_a_key_pressed_again_during_planning_asks_once(monkeypatch: pytest.MonkeyPatch) -> None:
    async with stage("containers") as s:
        await s.line("docker run -d --name habit nginx:1.27")
        await s.until(lambda: s.outcomes == ["done"], "the container")
        await s.line("containers habit")
        await s.see("▌ habit")
        release, prepare, calls = asyncio.Event(), Changer.prepare, []

        async def slowly(*arguments: Any, **more: Any) -> Any:
            calls.append(arguments)
            await release.wait()
            return await prepare(*arguments, **more)

        monkeypatch.setattr(Changer, "prepare", slowly)
        await s.pilot.press("s", "s")
        await s.see("querying the engine for habit")
        release.set()
        await s.see("Stop habit on manager-1?")
        assert len(calls) == 1


async def test_y_is_plain_text_when_a_name_must_be_typed() -> None:
    async with stage(mark="production") as s:
        # GIVEN a terminal so narrow that the plan covers the row of hints
        await s.pilot.resize_terminal(80, 24)
        await s.line("rm webapp1")
        await s.see("Type webapp1 to continue")
        # WHEN y is pressed in the field, and on the buttons THEN nothing is sent
        await s.pilot.press("y", "backspace", "tab", "y")
        await s.see('type "webapp1" to confirm')
        assert s.outcomes == []
        await s.pilot.press(*"webapp1", "enter")
        await s.until(lambda: s.outcomes == ["done"], "the removal")
