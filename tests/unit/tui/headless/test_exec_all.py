"""Outputs of all replicas side by side."""

from __future__ import annotations

import pytest

from backends.operations import exec_results as results
from backends.operations.exec_results import ExecResult, grouped, worst
from tests.unit.tui.headless.given import given
from tests.unit.tui.headless.test_exec import StubSession, Swarm
from tui.headless.execute import exec_all
from tui.headless.settle import ConnectedCluster


def result(name: str, out: bytes, code: int = 0, err: bytes = b"") -> ExecResult:
    return ExecResult(name, "n1", f"id-{name}", code=code, stdout=out, stderr=err, effective_code=code)


def test_equal_results_are_grouped_largest_first() -> None:
    # GIVEN one that differs, before two that agree
    groups = grouped([result("a", b"1"), result("b", b"2"), result("c", b"2")])
    # WHEN they are grouped THEN the majority is the baseline
    assert [([r.name for r in g.results], g.differs) for g in groups] == [(["b", "c"], False), (["a"], True)]


def test_the_same_output_with_another_code_or_stream_differs() -> None:
    same = [result("a", b"x"), result("b", b"x", code=1), result("c", b"", err=b"x")]
    assert len(grouped(same)) == 3


@pytest.mark.parametrize(
    ("codes", "skipped", "expected"), [((0, 0), False, 0), ((0, 0), True, 3), ((1, 126), True, 126), ((), True, 3)]
)
def test_the_worst_exit_code_wins(codes: tuple[int, ...], skipped: bool, expected: int) -> None:
    assert worst([result("a", b"", code) for code in codes], skipped) == expected


async def test_lines_that_differ_are_marked(capfd: pytest.CaptureFixture[str]) -> None:
    # GIVEN three replicas, one with a different second line
    swarm = Swarm(
        {
            "web.1": StubSession(b"a\nb\n"),
            "web.2": StubSession(b"a\nB\n", err=b"oh\n", code=4),
            "web.3": StubSession(b"a\nb\n"),
        }
    )
    # WHEN a command is run on all
    code = await exec_all.run(
        ConnectedCluster(swarm.cluster), given("exec", target="web", all=True, positionals=("x",))
    )
    # THEN equal output is printed once, and differences are marked
    assert code == 4
    assert capfd.readouterr().out == (
        "web.1 on mgr, web.3 on mgr  exit 0\n  a\n  b\nweb.2 on mgr  exit 4  differs\n  a\n! B\n! 2> oh\n"
    )


async def test_long_output_is_truncated_with_a_note(capfd: pytest.CaptureFixture[str]) -> None:
    # GIVEN a replica that writes more than is kept
    swarm = Swarm({"web.1": StubSession(b"x" * (results.MAX_OUTPUT + 2048))})
    # WHEN its output is shown
    await exec_all.run(ConnectedCluster(swarm.cluster), given("exec", target="web", all=True, positionals=("x",)))
    out = capfd.readouterr().out
    # THEN the rest is counted
    assert out.endswith("  2 KiB more omitted\n")
    assert out.count("x") == results.MAX_OUTPUT + 1


async def test_binary_output_is_base64(capfd: pytest.CaptureFixture[str]) -> None:
    swarm = Swarm({"web.1": StubSession(b"\xff\x00")})
    await exec_all.run(
        ConnectedCluster(swarm.cluster), given("exec", target="web", all=True, json=True, positionals=("x",))
    )
    out = capfd.readouterr().out
    assert '"encoding":"base64","stdout":"/wA="' in out
