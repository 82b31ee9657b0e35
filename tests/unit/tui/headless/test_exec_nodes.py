"""``exec --nodes``: commands on machines, as scripts see them."""

from __future__ import annotations

import json
from typing import cast

import pytest

from backends.cluster.combined import EngineCluster
from backends.model import Kind, Node
from backends.model.api import Completed
from backends.nodes.cluster_api import Cluster
from backends.util.errors import Unreachable
from tests.unit.backends.cluster.scripted import NODE, ManualClock, ScriptedEngine, populate
from tests.unit.tui.headless.given import given
from tui.app.cli import parse
from tui.config.options import UsageError
from tui.headless import arguments
from tui.headless.commands.spec import Subcommand
from tui.headless.execute import exec_nodes
from tui.headless.settle import ConnectedCluster


class Machines:
    """Swarm nodes with scripted command results."""

    remote = True
    local = False

    def __init__(self, results: dict[str, Completed | Exception]) -> None:
        self.results, self.lines = results, list[str]()

    def access_status(self, node_id: str) -> None:
        return None

    async def run(self, node_id: str, command: str, *, limit: float = 30.0) -> Completed:
        self.lines.append(command)
        result = self.results[node_id]
        if isinstance(result, Exception):
            raise result
        return result


class Swarm(EngineCluster):
    """Three nodes."""

    machines: Machines | None = None

    @property
    def nodes(self) -> Machines | None:  # type: ignore[override]
        return self.machines


async def run_on_nodes(results: dict[str, Completed | Exception], args: Subcommand) -> tuple[int, Machines]:
    clock = ManualClock()
    engine = ScriptedEngine(clock)
    populate(engine)
    engine.drop(*[node.key for node in engine.objects[Kind.NODE].values()])  # type: ignore[attr-defined]
    engine.put(*(Node(id=name, hostname=name) for name in (NODE, "w1", "w2")))
    cluster = Swarm(engine, clock=clock)
    cluster.machines = Machines(results)
    await cluster.start()
    try:
        await clock.advance(1.0)
        return await exec_nodes.run(ConnectedCluster(cast(Cluster, cluster)), args), cluster.machines
    finally:
        await cluster.aclose()


def completed(out: bytes, status: int = 0) -> Completed:
    return Completed(status, out, b"")


async def test_equal_output_is_grouped_and_unreachable_nodes_reported(capfd: pytest.CaptureFixture[str]) -> None:
    # GIVEN two nodes with the same output, and an unreachable one
    results: dict[str, Completed | Exception] = {
        NODE: completed(b"6.1\n"),
        "w1": completed(b"6.1\n"),
        "w2": Unreachable("No route."),
    }
    # WHEN a command is run on all
    code, machines = await run_on_nodes(results, given("exec", nodes=True, positionals=("uname", "-r")))
    # THEN the two are grouped, and the third is reported with its reason
    out, err = capfd.readouterr()
    assert out == f"{NODE}, w1  exit 0\n  6.1\n"
    assert err == "dnet-tui: w2 could not be queried: No route.\n"
    assert (code, set(machines.lines)) == (3, {"uname -r"})


async def test_worst_exit_code_wins_and_json_lists_each_node(capfd: pytest.CaptureFixture[str]) -> None:
    results: dict[str, Completed | Exception] = {
        NODE: completed(b"a"),
        "w1": completed(b"b", 4),
        "w2": Completed(-1, b"", b""),
    }
    code, _ = await run_on_nodes(results, given("exec", nodes=True, json=True, positionals=("x",)))
    rows = {row["name"]: row for row in map(json.loads, capfd.readouterr().out.splitlines())}
    assert code == 4
    assert [rows[name]["exit_code"] for name in (NODE, "w1", "w2")] == [0, 4, None]
    assert rows["w1"]["node"] == "w1"
    assert "signal" in rows["w2"]["problem"]


async def test_node_option_selects_one_node(capfd: pytest.CaptureFixture[str]) -> None:
    code, machines = await run_on_nodes(
        {"w1": completed(b"", 7)}, given("exec", nodes=True, node="w1", positionals=("exit 7",))
    )
    assert (code, machines.lines) == (7, ["exit 7"])


@pytest.mark.parametrize(
    ("command_args", "line"),
    [
        (("df -h | tail -1",), "df -h | tail -1"),
        (("echo", "a b", "$HOME"), "echo 'a b' '$HOME'"),
        (("uptime",), "uptime"),
    ],
)
def test_single_argument_is_a_shell_line(command_args: tuple[str, ...], line: str) -> None:
    assert exec_nodes.line_of(command_args) == line


@pytest.mark.parametrize(
    ("argv", "command_args"),
    [
        (["--nodes", "--", "uptime"], ("uptime",)),
        (["--nodes", "--", "sh", "-c", "exit 1"], ("sh", "-c", "exit 1")),
        (["--nodes", "sh", "-c", "exit 1"], ("sh", "-c", "exit 1")),
        (["--nodes", "--node", "w1", "--json", "uptime"], ("uptime",)),
    ],
)
def test_trailing_arguments_are_the_command(argv: list[str], command_args: tuple[str, ...]) -> None:
    args = arguments.parse(parse(["exec", *argv]))
    assert (args.nodes, args.target, args.positionals) == (True, "", command_args)


@pytest.mark.parametrize("argv", [["--nodes"], ["--nodes", "-t", "--", "x"], ["--nodes", "-u", "me", "--", "x"]])
def test_invalid_arguments_are_refused(argv: list[str]) -> None:
    with pytest.raises(UsageError, match="--nodes"):
        arguments.parse(parse(["exec", *argv]))
