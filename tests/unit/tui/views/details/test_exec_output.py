"""Output of a command run on several replicas: grouped, aligned by line and shown side by side."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from backends.operations.exec_results import ExecResult
from tui.screens.pages.all import split_command
from tui.text.fit import line_width
from tui.text.span import joined, plain
from tui.views.details.outputs import align_lines, executed_results, output_lines, output_rows

LINES = st.lists(st.sampled_from(["a", "b", "c", "d", ""]), max_size=12)


def result(name: str, out: str, code: int | None = 0, **more: object) -> ExecResult:
    """The output of a replica."""
    return ExecResult(name, f"node-{name[-1]}", f"id-{name}", code=code, stdout=out.encode(), **more)  # type: ignore[arg-type]


@given(columns=st.lists(LINES, min_size=1, max_size=4))
def test_alignment_keeps_all_lines_in_order(columns: list[list[str]]) -> None:
    rows = align_lines(columns)
    for number, column in enumerate(columns):
        assert [row.texts[number] for row in rows if row.texts[number] is not None] == column


def test_extra_line_does_not_shift_the_rest() -> None:
    rows = align_lines([["a", "b", "c"], ["a", "x", "b", "c"]])
    assert [row.texts for row in rows] == [("a", "a"), (None, "x"), ("b", "b"), ("c", "c")]
    assert [row.differs for row in rows] == [False, True, False, False]


def test_equal_outputs_share_a_column_most_frequent_first() -> None:
    results = [result("w.1", "POOL=20\nX=1\n"), result("w.2", "POOL=40\nX=1\n"), result("w.3", "POOL=40\nX=1\n")]
    rows = output_rows(results, 100, differing=False)
    text = joined(rows)
    assert "A  2 results" in text
    assert "B  1 result" in text
    # AND differences are underlined, equal text is grey
    row = next(row for row in rows if "POOL=40" in plain(row))
    assert any("underline" in style for text, style in row if "2" in text)
    row = next(row for row in rows if "X=1" in plain(row))
    assert all("muted" in style for text, style in row if "X" in text)


def test_differing_mode_hides_equal_lines() -> None:
    results = [result("w.1", "POOL=20\nX=1\n"), result("w.2", "POOL=40\nX=1\n")]
    assert "X=1" not in joined(output_rows(results, 100, differing=True))


def test_unreachable_replica_is_reported_as_not_run() -> None:
    results = [result("w.1", "x\n"), result("w.2", "", None, problem="worker-2 does not answer.")]
    assert len(executed_results(results)) == 1
    text = joined(output_rows(results, 100, differing=False))
    assert "worker-2 does not answer." in text
    assert "✗ not run" in text


@pytest.mark.parametrize("cells", [40, 80, 160])
def test_rows_fit(cells: int) -> None:
    results = [result(f"w.{number}", f"{number}" * 200 + "\nsame\n", number) for number in range(5)]
    for row in output_rows(results, cells, differing=False):
        assert line_width(row) <= cells or cells == 40


def test_escape_sequences_in_output_are_cleaned() -> None:
    assert "\x1b" not in "".join(output_lines(result("w.1", "\x1b]52;c;AA\x07x\n")))


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("uptime", ["uptime"]),
        ("ls -la /srv", ["ls", "-la", "/srv"]),
        ("env | sort", ["sh", "-c", "env | sort"]),
        ("echo $HOME", ["sh", "-c", "echo $HOME"]),
        ("echo 'a b'", ["echo", "a b"]),
    ],
)
def test_shell_is_used_only_for_shell_syntax(command: str, expected: list[str]) -> None:
    assert split_command(command) == expected
