"""Rows of the join page and the tokens page."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from backends.model import Swarm
from backends.operations.joining.checks import PreflightResults, evaluate
from backends.operations.joining.join import STEPS, JoinPhase, JoinProgress
from backends.operations.joining.join_queue import JoinCandidate
from backends.operations.joining.ports import PortFix, PortResults
from backends.util.errors import Unreachable
from tests.unit.backends.change.world import NOW, world
from tests.unit.backends.operations.joining.test_checks import preflight, probes
from tui.text.fit import line_width
from tui.text.line_edit import LineEdit
from tui.text.span import joined
from tui.views.details.machines.join import Candidates, fixes, join_rows
from tui.views.details.machines.tokens import (
    MANAGER,
    UNLOCK,
    WORKER,
    RevealedToken,
    clipboard_text,
    secret_of,
    tokens_rows,
)
from tui.views.render import RenderContext

CTX = RenderContext(world(), NOW)
TOKEN = f"SWMTKN-1-{'a' * 50}-{'b' * 25}"


def row(results: PreflightResults | None = None, **more: Any) -> JoinCandidate:
    results = preflight() if results is None else results
    role = more.get("role", "worker")
    return JoinCandidate(
        1, **{"text": "root@10.1.0.9", "preflight": results, "checks": evaluate(results, role, world()), **more}
    )


def page(*rows: JoinCandidate, cells: int = 76, **more: Any) -> str:
    lines, _ = join_rows(Candidates(rows, **more), CTX, cells)
    assert all(line_width(line) <= cells for line in lines)
    return joined(lines)


@pytest.mark.parametrize("cells", [40, 76, 156])
def test_nothing_is_wider_than_the_page(cells: int) -> None:
    bad = row(preflight(ports=PortResults(probes(u7946="in", t7946="out", t2377="in"))))
    running = row(progress=JoinProgress("worker", done=STEPS[:3], started_at=NOW, command="ssh x docker swarm join"))
    for candidate in (
        row(),
        bad,
        row(PreflightResults(problem=Unreachable("No route."))),
        running,
        row(PreflightResults(), checking=True),
    ):
        page(candidate, cells=cells)
    page(cells=cells, edit=LineEdit.of("root@" + "x" * 300), problem="It is no machine.")


def test_empty_page_explains_the_checks() -> None:
    text = page(edit=LineEdit(), suggestions=("worker-6", "db"))
    assert "tab completes worker-6  db" in text
    assert "Nothing is changed until you join it." in " ".join(text.split())


def test_narrow_table_shows_the_worst_port_in_one_column() -> None:
    lines = page(row(preflight(ports=PortResults(probes(u7946="in")))), cells=78).splitlines()
    at = next(number for number, text in enumerate(lines) if "MACHINE" in text)
    assert lines[at + 1][lines[at].index("PORTS")] == "✗"


def test_problem_is_shown_with_its_fix() -> None:
    fix = PortFix(7946, "udp", "iptables -I INPUT -p udp --dport 7946 -j ACCEPT")
    bad = row(preflight(ports=PortResults(probes(u7946="in"), fixes=(fix,))))
    text = page(bad, cells=156)
    assert "1 problem" in text
    assert "1: copy   iptables -I INPUT -p udp --dport 7946 -j ACCEPT" in text
    assert fixes(bad)[0] == "iptables -I INPUT -p udp --dport 7946 -j ACCEPT"
    # and each node has a row
    assert "NODE" in text
    assert "m1" in text


def test_running_join_shows_its_steps() -> None:
    text = page(row(progress=JoinProgress("worker", done=("connect", "token"), started_at=NOW)))
    assert "✓ connect" in text
    assert "◐ send join" in text
    assert "○ ready" in text


def test_pending_join_shows_options() -> None:
    progress = JoinProgress(
        "manager",
        JoinPhase.PENDING,
        STEPS[:3],
        NOW - 131,
        "It may still join.",
        node_state="pending",
        polled_at=NOW - 2,
    )
    text = page(row(progress=progress), cells=110)
    assert "1  cancel the join: docker swarm leave --force" in text
    assert "2  rotate the manager token" in text
    assert "pending, for 2 min 11 s" in text
    assert "checked 2 s ago" in text


def secrets(**more: Any) -> str:
    snapshot = world(swarm=Swarm(id="c", autolock=True, cert_expiry=90 * 86400.0))
    lines = tokens_rows(RevealedToken(**more), RenderContext(snapshot, NOW), 76)
    assert all(line_width(line) <= 76 for line in lines)
    return joined(lines)


def test_secrets_are_masked_until_revealed() -> None:
    # GIVEN nothing shown THEN there are dots of one length, whatever is behind
    text = secrets()
    assert text.count("hidden") == 3
    assert "SWMTKN-1-••••" in text
    # WHEN one is shown THEN it is whole, with the time that is left, and the others stay dots
    shown = secrets(which=MANAGER, value=TOKEN, until=NOW + 24)
    assert "shown, hides in 24 s" in shown
    assert TOKEN in shown.replace("\\\n", "")
    assert shown.count("hidden") == 2
    # and it is in no representation
    assert TOKEN not in repr(RevealedToken(MANAGER, TOKEN))


def test_copy_gives_join_command_or_unlock_key() -> None:
    response = {"JoinTokens": {"Worker": TOKEN, "Manager": "x"}}
    assert secret_of(response, WORKER) == TOKEN
    assert secret_of({"UnlockKey": "SWMKEY-1-k"}, UNLOCK) == "SWMKEY-1-k"
    assert secret_of(None, WORKER) == secret_of({}, MANAGER) == ""
    assert clipboard_text(WORKER, TOKEN, CTX).startswith(f"docker swarm join --token {TOKEN} ")
    assert clipboard_text(UNLOCK, "SWMKEY-1-k", CTX) == "SWMKEY-1-k"


def test_without_autolock_no_unlock_key_is_offered() -> None:
    plain = replace(world(), swarm=Swarm(id="c"))
    text = joined(tokens_rows(RevealedToken(), RenderContext(plain, NOW, keys={"tokens.autolock": "a"}), 76))
    assert "To unlock" not in text
    assert "a turn on" in text
