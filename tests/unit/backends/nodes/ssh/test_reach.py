"""How the SSH state of nodes is shown: lists, notices, details, the header, prompts and host keys."""

from __future__ import annotations

from dataclasses import replace

import msgspec
import pytest

from backends.model import ClockOffset, Key, Kind, LinkState
from backends.model.access.questions import Question, QuestionKind
from backends.model.access.status import LinkPhase
from tests.unit.backends.nodes.ssh import reach_world as world
from tests.unit.tui.actions.support import MANAGER, WEB
from tui.actions.exec_targets import exec_targets
from tui.screens.picker_rows import equivalent_command_rows, picker_rows
from tui.text.fit import line_width
from tui.text.line_edit import LineEdit
from tui.text.span import joined, plain
from tui.views.details.machines.access import access_line, access_text, logins_waiting, question_of
from tui.views.details.node import node_detail
from tui.views.details.ssh_prompts import (
    changed_key_rows,
    known_key_rows,
    question_title,
    secret_rows,
    unknown_key_rows,
)
from tui.views.locations import Location
from tui.views.tables.registry import TABLES
from tui.views.tables.unconnected import MAX_ROWS, coverage_note, unconnected_rows
from tui.widgets.frame.header import header
from tui.widgets.frame.session import Session
from tui.widgets.frame.tally import Tally


@pytest.mark.parametrize(
    ("node", "expected"),
    [
        ("n1", "● ssh deploy"),
        ("n2", "● ssh via worker-1"),
        ("n3", "● ssh, with sudo"),
        ("n4", "✗ host key changed"),
        ("n5", "✗ host key unknown"),
        ("n6", "▲ needs a passphrase"),
        ("n7", "◐ connecting"),
        ("n8", "? no response, 6m"),
        ("n9", "✗ login refused"),
        ("n10", "✗ access denied"),
        (MANAGER, "● this engine"),
    ],
)
def test_node_list_shows_connection_state(node: str, expected: str) -> None:
    ctx = world.context(world.PASSPHRASE)
    assert plain(access_line(ctx.snapshot.nodes[node], ctx)) == expected


@pytest.mark.parametrize(
    ("node", "expected"),
    [
        (
            "n1",
            "ssh deploy: deploy@10.0.0.1:22; from ~/.ssh/config, Host worker-*, the node's address; forwarded socket",
        ),
        ("n2", "ssh via worker-1: "),
        ("n4", "host key changed: "),
        ("n7", "connecting"),
        ("n9", "login refused: "),
        (MANAGER, "this engine"),
    ],
)
def test_script_output_adds_details_to_the_same_state(node: str, expected: str) -> None:
    ctx = world.context(world.PASSPHRASE)
    listed = ctx.snapshot.nodes[node]
    text = access_text(listed, ctx)
    assert text.startswith(expected)
    assert text.startswith(plain(access_line(listed, ctx)).partition(" ")[2])
    assert access_text(msgspec.structs.replace(listed, id="nobody"), ctx) == "via the managers"


def test_retried_node_shows_as_connecting() -> None:
    # GIVEN a node whose login was refused, and that is being tried
    ctx = world.context()
    reach = {**ctx.access_status, "n9": world.access_status("10.0.0.9", LinkPhase.OPENING)}
    # THEN it shows as connecting (an unresponsive node is retried constantly, and keeps its state)
    ctx = replace(ctx, access_status=reach)
    assert plain(access_line(ctx.snapshot.nodes["n9"], ctx)) == "◐ connecting"


def test_detail_shows_login_sources_and_engine_access() -> None:
    ctx = world.context()
    text = joined(node_detail(ctx.snapshot.nodes["n1"], ctx, 60).lines)
    for part in ("deploy@10.0.0.1:22", "Host worker-*", "forwarded socket", "s shell"):
        assert part in text
    assert world.OLD in "".join(text.split())
    # AND for an unreachable node, the attempts and a hint
    text = joined(node_detail(ctx.snapshot.nodes["n4"], ctx, 60).lines)
    for part in ("host key changed", "remove the old key", "Attempts", "connect"):
        assert part in " ".join(text.split())


def test_detail_shows_clock_skew() -> None:
    ctx = world.context()

    def clock_rows(ahead: float, error: float = 0.1) -> list[str]:
        clocks = {"n1": ClockOffset(ahead=ahead, error=error, at=ctx.now)}
        off = replace(ctx, snapshot=replace(ctx.snapshot, clocks=clocks))
        detail = node_detail(off.snapshot.nodes["n1"], off, 70)
        return [" ".join(plain(row).split()) for row in (*detail.lines, *detail.compact) if "clock" in plain(row)]

    # GIVEN skewed clocks THEN both forms of the detail show the offset and the adjustment
    assert clock_rows(37.4) == ["clock 37 s ahead; event times are adjusted for this"] * 2
    assert clock_rows(-125.0)[0].startswith("clock 2 min 5 s behind;")
    # AND a small skew, or one within the measuring error, is not shown
    assert clock_rows(1.9) == clock_rows(30.0, error=40.0) == []


def test_unconnected_nodes_are_listed_with_pending_prompts_first() -> None:
    # GIVEN more unconnected nodes than rows
    ctx = world.context(world.PASSPHRASE)
    rows = [plain(row) for row in unconnected_rows(ctx, Location("containers"), Kind.CONTAINER, 100)]
    # THEN pending prompts come first, then by severity, each with a key hint, and the rest is counted
    assert rows[0].startswith("▲ worker-6  needs a passphrase")
    assert rows[0].endswith("A open")
    assert rows[1].startswith("✗ worker-10")
    assert rows[1].endswith("t retry")
    assert next(row for row in rows if row.startswith("✗ worker-4")).endswith("K show keys")
    assert "more nodes" in rows[MAX_ROWS - 1]
    # AND also where a list of 11 lines has place for three only
    few = [plain(row) for row in unconnected_rows(ctx, Location("containers"), Kind.CONTAINER, 76)]
    assert [row.split()[1] for row in few[:2]] == ["worker-6", "worker-10"]
    assert "more nodes" in few[2]
    assert coverage_note(ctx, Location("containers")) == f"on 4 of {len(ctx.snapshot.nodes)} nodes"


def test_unresponsive_node_is_dimmed_with_data_age() -> None:
    # GIVEN the list of one node that has stopped responding
    ctx, location = world.context(), Location("containers", (Key(Kind.NODE, "n8"),))
    (row,) = unconnected_rows(ctx, location, Kind.CONTAINER, 140)
    # THEN the row says since when, and what is dimmed
    assert "no response for 6 min. Its 1 container is shown as of" in plain(row)
    assert plain(row).endswith("t retry now")
    # AND its container is faint, without metrics
    spec = TABLES["containers"]
    container = spec.row(ctx.snapshot, Location("containers"), Key(Kind.CONTAINER, "ctr-web-5"))  # type: ignore[misc]
    assert spec.style is not None
    assert spec.style(container, ctx) == "faint"
    state = next(column for column in spec.columns if column.id == "state")
    cell = state.cell(container, ctx)
    assert not isinstance(cell, str)
    assert plain(cell) == "? 6m ago"


@pytest.mark.parametrize("cells", [20, 60, 78, 160])
def test_no_row_is_wider_than_the_list(cells: int) -> None:
    ctx = world.context(world.PASSPHRASE)
    for kind in (Kind.CONTAINER, Kind.VOLUME, Kind.IMAGE, Kind.NETWORK):
        for row in unconnected_rows(ctx, Location("containers"), kind, cells):
            assert line_width(row) <= cells


def test_header_counts_engines_and_pending_logins() -> None:
    # GIVEN a passphrase that one node waits for, and a live engine
    state = replace(world.snapshot(), link=world.link(LinkState.LIVE))
    ctx = world.context(world.PASSPHRASE, state=state)
    assert logins_waiting(ctx) == 1
    session = Session(cluster=None, context="prod")  # type: ignore[arg-type]
    counts = Tally().count(state, world.NOW)
    wide = header(ctx, session, counts, 160)
    text = "".join(plain(piece.row) for piece in wide.right)
    assert "▲ 1 pending login A open" in text
    assert "ssh 3 of 10" in text
    # AND it still fits at 80 columns
    narrow = "".join(plain(piece.row) for piece in header(ctx, session, counts, 80).right)
    assert "▲ 1 pending login A open" in narrow


@pytest.mark.parametrize("question", [world.PASSPHRASE, world.PASSWORD, world.HOST_KEY])
def test_a_question_is_found_for_the_node_that_waits(question: Question) -> None:
    ctx = world.context(question)
    assert question_of(ctx.access_status["n6"], ctx) == question
    assert question_of(ctx.access_status["n7"], ctx) is None
    assert question_title(question, ctx)


def test_secret_is_masked_with_fixed_length() -> None:
    # GIVEN a short and a long passphrase WHEN hidden THEN they look the same, and neither is there
    ctx = world.context(world.PASSPHRASE)
    rendered = []
    for text in ("x", "a very long passphrase indeed"):
        rows = secret_rows(world.PASSPHRASE, ctx, 50, LineEdit.of(text), shown=False, active=True)
        assert text not in joined(rows) or text == "x"
        rendered.append(joined(rows))
    assert rendered[0] == rendered[1]
    # AND ^v shows it
    rows = secret_rows(world.PASSPHRASE, ctx, 50, LineEdit.of("geheim"), shown=True, active=True)
    assert "geheim" in joined(rows)
    assert "worker-6" in joined(rows)


def test_wrong_passphrase_is_shown_in_the_dialog() -> None:
    again = replace(world.PASSPHRASE, problem="This passphrase does not open the key.")
    rows = secret_rows(again, world.context(again), 50, LineEdit(), shown=False, active=True)
    assert "This passphrase does not open the key." in joined(rows)


@pytest.mark.parametrize("cells", [30, 50, 74, 100])
def test_fingerprints_are_never_cut(cells: int) -> None:
    # GIVEN an unknown key WHEN its dialog is drawn at any width THEN the fingerprint is there in full
    ctx = world.context(world.HOST_KEY)
    rows = unknown_key_rows(world.HOST_KEY, ctx, cells)
    assert world.NEW in joined(rows).replace("\n", "").replace(" ", "")
    # AND of a changed key both
    rows = changed_key_rows(ctx.snapshot.nodes["n4"], ctx.access_status["n4"], world.CHANGED, ctx, cells)
    text = joined(rows).replace("\n", "").replace(" ", "")
    assert world.OLD in text
    assert world.NEW in text
    assert all(line_width(row) <= max(cells, 30) for row in rows)


def test_unknown_key_shows_files_searched_and_written() -> None:
    text = joined(unknown_key_rows(world.HOST_KEY, world.context(world.HOST_KEY), 100))
    for part in (
        "/etc/ssh/ssh_known_hosts",
        "ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub",
        "the key is added to",
    ):
        assert part in text


def test_changed_key_shows_file_line_and_manual_steps() -> None:
    ctx = world.context()
    text = joined(changed_key_rows(ctx.snapshot.nodes["n4"], ctx.access_status["n4"], world.CHANGED, ctx, 100))
    for part in ("known_hosts line 14", "ssh-keygen -R 10.0.0.4", "so it does not connect", "attack"):
        assert part in text


def test_a_known_key_is_shown_too() -> None:
    ctx = world.context()
    text = joined(known_key_rows(ctx.snapshot.nodes["n1"], ctx.access_status["n1"], ctx, 100))
    assert world.OLD in text
    assert "known, unchanged" in text


def test_hostile_prompts_stay_text() -> None:
    # GIVEN a server that sends escape sequences as its prompt
    evil = Question(
        kind=QuestionKind.PROMPT,
        what="deploy@10.0.0.6 evil",
        wanted_by="deploy@10.0.0.6",
        prompt="\x1b]52;c;AAAA\x07code",
        instruction="a\x1b[31mb\nc",
    )
    rows = secret_rows(evil, world.context(evil), 50, LineEdit(), shown=False, active=True)
    # THEN no row has a line break; escape sequences are cleaned when painting
    assert all("\n" not in text for row in rows for text, _ in row)


# -- shells --------------------------------------------------------------------------------------------


def test_exec_targets_include_all_reachable_nodes() -> None:
    # GIVEN replicas on this node, a connected one, one not connected yet and an unresponsive one
    targets = exec_targets(world.snapshot(), WEB, can_connect=True)
    # THEN all but the last are targets: the local replica first, then the connected one
    assert not isinstance(targets, str)
    assert [target.name for target in targets] == ["web.1", "web.4", "web.2"]
    assert [target.key.kind for target in targets] == [Kind.CONTAINER, Kind.CONTAINER, Kind.TASK]


def test_exec_targets_without_ssh_are_local_only() -> None:
    state = replace(world.snapshot(), links={})
    targets = exec_targets(state, WEB, can_connect=False)
    assert not isinstance(targets, str)
    assert [target.name for target in targets] == ["web.1"]


def test_exec_on_unresponsive_node_reports_reason() -> None:
    error = exec_targets(world.snapshot(), Key(Kind.CONTAINER, "ctr-web-5"), can_connect=True)
    assert isinstance(error, str)
    assert "runs on worker-8, which is unreachable: No answer" in error


def test_picker_shows_slot_node_state_and_equivalent_command() -> None:
    ctx = world.context()
    targets = exec_targets(ctx.snapshot, WEB, can_connect=True)
    assert not isinstance(targets, str)
    text = joined(picker_rows(targets, 1, ctx, 90))
    assert "▌ 4" in text
    assert "● ssh deploy" in text
    line = joined(equivalent_command_rows(targets[1], ctx, 90))
    assert "ssh -t deploy@10.0.0.1 docker exec -it web.4.task-web-4" in line
