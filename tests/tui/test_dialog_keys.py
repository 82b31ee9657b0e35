"""Every dialog takes the same keys."""

from __future__ import annotations

import asyncio
import importlib
import pkgutil
import string
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from textual import events

import tui.screens
from backends.change.cli.flag_error import FilePlace, FlagError
from backends.change.line import parse_line
from backends.change.request import Request
from backends.change.run.changer import Changer, Prepared
from backends.files.writing import Overwrite
from backends.network_survey import survey
from tests.tui.test_changing_app import Stage, stage
from tui.screens.box import Box, Content
from tui.screens.change.file_error import FileError
from tui.screens.change.leaving import Leaving
from tui.screens.change.network_connect import ConnectBox
from tui.screens.change.network_held import HeldBox
from tui.screens.change.network_prune import PruneBox
from tui.screens.change.node_box import availability_box
from tui.screens.change.plan_box import DryRun, PlanContent
from tui.screens.change.prompts import Confirm
from tui.screens.entering import HelperQuestion
from tui.screens.form.conflict import ConflictContent
from tui.screens.join.anyway import JoinAnyway
from tui.screens.overwrite import OverwriteQuestion
from tui.screens.picker import ReplicaPicker
from tui.screens.questions import HostKeyContent, KeysContent, SecretContent
from tui.screens.yes_no import YesNo

#: Keys that open dialogs, and all others but ``y``, ``n`` and those that move the focus.
OTHER_KEYS = [
    *(key for key in string.ascii_letters if key not in "yn"),
    *(f"ctrl+{key}" for key in "dklrs"),
    "space",
    "delete",
]
#: A base class, and a panel beside the log that has no buttons and asks nothing.
NO_DIALOGS = {"QuestionContent", "LogSources"}


def subclasses(base: type) -> Iterator[type]:
    for subclass in base.__subclasses__():
        yield subclass
        yield from subclasses(subclass)


async def dialogs(s: Stage) -> list[Callable[[], Content | YesNo]]:
    """A factory for each kind of dialog."""
    screen = s.app.main
    request = parse_line("docker service rm webapp1")
    assert isinstance(request, Request)
    prepared = await screen.change_flow.changer.prepare(request, meant=())
    assert isinstance(prepared, Prepared)
    networks = await survey(screen.cluster)
    snapshot = networks.snapshot
    service = next(service for service in snapshot.services.values() if service.name == "webapp1")
    network = next(network for network in snapshot.networks.values() if network.name == "myoverlaynetwork")
    node = next(iter(screen.moment.snapshot.nodes.values()))
    stub: Any = SimpleNamespace(name="x", rows=(), kind="password", echo=False, fingerprint="", tools=None)
    stub.now = stub

    def ignore(*_: object) -> None: ...

    return [
        lambda: YesNo(screen, "Go on?", ("Something.",), "goes on", ignore),
        lambda: Confirm(screen, prepared.plan, ignore),
        lambda: Leaving(screen, ("A change.",), ()),
        lambda: PlanContent(screen, prepared, False, ignore),
        lambda: DryRun(screen, prepared, ignore),
        lambda: OverwriteQuestion(screen, Overwrite(("/a",)), "web", False, ignore),
        lambda: PruneBox(screen, networks),
        lambda: HeldBox(screen, network, networks),
        lambda: ConnectBox(screen, service.key),
        lambda: availability_box(screen, (node.key,)),
        lambda: FileError(screen, FlagError("", "Wrong."), FilePlace("-", 1), ignore),
        lambda: ConflictContent(screen, stub, "", ignore),
        lambda: HelperQuestion(screen, (), ignore, without=True),
        lambda: JoinAnyway(screen, stub, ignore),
        lambda: ReplicaPicker(screen, service.key, (), stub),
        lambda: HostKeyContent(screen.asking, stub),
        lambda: SecretContent(screen.asking, stub),
        lambda: KeysContent(screen, node),
    ]


def answers(s: Stage, dialog: Any, *keys: str) -> list[bool]:
    """Opens a dialog with the focus on its first button, presses keys, and returns the answers that it got."""
    screen, given = s.app.main, list[bool]()
    if isinstance(dialog, YesNo):
        dialog._hear = given.append
        screen.prompt_pane.open(dialog)
    else:
        yes = dialog.yes
        dialog.at, dialog.chosen = dialog.fields, lambda act: given.append(act == yes)
        screen.box.open(dialog)
    for key in keys:
        screen.on_key(events.Key(key, None))
    screen.prompt_pane.close()
    screen.box.close()
    return given


async def test_every_dialog_takes_the_same_keys(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in pkgutil.walk_packages([str(Path(tui.screens.__file__).parent)], "tui.screens."):
        importlib.import_module(module.name)
    monkeypatch.setattr(Box, "again", lambda self: None)
    monkeypatch.setattr(Box, "fit", lambda self: None)
    async with stage() as s:
        main = s.app.main
        for name in ("copy", "call", "go", "edit_command"):
            monkeypatch.setattr(main, name, lambda *_: None)
        monkeypatch.setattr(main.hearing, "if_pressed_anew", lambda call: call())
        hints: list[str] = []
        monkeypatch.setattr(main, "hint", hints.append)
        factories = await dialogs(s)
        # GIVEN all dialogs there are; one that adds only texts to YesNo has its keys
        special = {*subclasses(Content), *(kind for kind in subclasses(YesNo) if kind.press is not YesNo.press)}
        missing = {kind.__name__ for kind in special - {type(factory()) for factory in factories}}
        assert missing == NO_DIALOGS, "add the new dialog to dialogs()"
        for factory in factories:
            dialog = factory()
            name = type(dialog).__name__
            # THEN y confirms, where there is something to confirm, and is shown
            confirms = not isinstance(dialog, KeysContent)
            assert answers(s, dialog, "y") == ([True] if confirms else []), name
            assert ("y" in dict(dialog.all_keys() if isinstance(dialog, Content) else dialog.keys())) == confirms, name
            # AND n, esc and ^c decline
            for key in ("n", "escape", "ctrl+c"):
                assert answers(s, factory(), key) == [False], (name, key)
            # AND no other key confirms, however often it is pressed; r only reads a faulty file again
            others = [key for key in OTHER_KEYS if (name, key) != ("FileError", "r")]
            assert True not in answers(s, factory(), *(key for key in others for _ in range(2))), name
            # AND a key that means nothing says which do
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
        await s.see("y does it, n or esc cancels")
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
        await s.see("asking the engine for habit")
        release.set()
        await s.see("Stop habit on manager-1?")
        assert len(calls) == 1


async def test_y_is_a_letter_where_a_name_must_be_typed() -> None:
    async with stage(mark="production") as s:
        # GIVEN a terminal so narrow that the plan covers the row of hints
        await s.pilot.resize_terminal(80, 24)
        await s.line("rm webapp1")
        await s.see("Type webapp1 to continue")
        # WHEN y is pressed in the field, and on the buttons THEN nothing is sent
        await s.pilot.press("y", "backspace", "tab", "y")
        await s.see("type webapp1 first")
        assert s.outcomes == []
        await s.pilot.press(*"webapp1", "enter")
        await s.until(lambda: s.outcomes == ["done"], "the removal")
