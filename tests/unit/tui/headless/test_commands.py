"""The declarations of the subcommands, and what derives from them."""

from __future__ import annotations

from typing import get_type_hints

import pytest

from backends.util import own_container
from backends.util.errors import ReadOnly
from tests.unit.tui.headless.test_arguments import parse
from tui.app.cli import main
from tui.headless import program
from tui.headless.commands import COMMANDS
from tui.headless.commands.spec import SwarmCommand, WithYes, declared_in
from tui.headless.help import main_help

CHANGES = {
    "exec": "web -- id",
    "run": "web -- id",
    "cp": "-- -file web:/",
    "forward": "web 80",
    "do": "-- docker service rm web",
    "recover": "undo",
    "backup": "shop shop.tar",
    "restore": "shop.tar",
    "move": "shop_postgres worker-2",
    **dict.fromkeys(("drain", "activate", "maintain"), "worker-2"),
    "rebalance": "shop",
    "copy-image": "shop/api:2.8.1 worker-4",
    "update-network": "--mtu=1400 shop_default",
    **dict.fromkeys(("deploy", "rollback", "stop", "start", "restart", "update-images"), "shop"),
}


def test_a_command_must_say_whether_it_changes_anything() -> None:
    class Drain(SwarmCommand):
        name = summary = runner = "drain"

    with pytest.raises(TypeError, match="drain must declare changes"):
        declared_in({"Drain": Drain})


@pytest.mark.parametrize("name", COMMANDS)
def test_the_runner_takes_the_declared_arguments(name: str) -> None:
    args = COMMANDS[name]()
    *_, accepted, _ = get_type_hints(args.load_runner()).values()
    assert isinstance(args, accepted)


@pytest.mark.parametrize("name", sorted({*CHANGES, *(name for name, command in COMMANDS.items() if command.changes)}))
def test_read_only_mode_refuses_a_change_before_connecting(name: str, capfd, monkeypatch) -> None:
    monkeypatch.delattr(program, "_demo")
    assert main(["--demo", "--readonly", name, *CHANGES[name].split()]) == 1
    assert str(ReadOnly(True)) in capfd.readouterr().err
    assert issubclass(COMMANDS[name], WithYes)  # the question about missing safeguards suggests --yes


@pytest.mark.parametrize("name", CHANGES)
@pytest.mark.parametrize("obstacle", ["", "--via-swarm", "no configuration"])
def test_read_only_mode_keeps_its_released_exit_codes(name: str, obstacle: str, tmp_path, capfd, monkeypatch) -> None:
    monkeypatch.setattr(own_container, "config_missing", lambda: obstacle == "no configuration")
    monkeypatch.setattr(program.plain, "can_ask", lambda: False)
    flags = ["-H", f"unix://{tmp_path}/s", "--readonly", *[obstacle] * obstacle.startswith("-")]
    code = main([*flags, name, *CHANGES[name].split()])
    assert code == (2 if obstacle and name in ("cp", "recover") else 1)
    assert (str(ReadOnly(True)) in capfd.readouterr().err) is (code == 1)


@pytest.mark.parametrize("line", ["stop --plan shop", "cp web:/etc .", "recover", "plan -- service rm web"])
def test_looking_is_no_change(line: str) -> None:
    assert not parse(*line.split())[1].is_change


def test_help_says_which_commands_act_on_a_whole_stack() -> None:
    (group,) = (text for text in main_help().split("\n\n") if "\n  restart " in text)
    assert "whole stack" in group.splitlines()[0]


def test_drain_says_that_the_label_alone_adds_no_replica() -> None:
    rule, _, label = COMMANDS["drain"].notes.partition("dnet-tui.singleton=false")
    assert "if under half of its replicas" in rule
    assert label.startswith(" to apply the same rule")
