"""Which parts of the header are dropped first when it is narrow."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.tui.stage import NOW, FakeCluster, live
from tui.text.bar import BarItem, bar_line, place_items
from tui.text.span import plain
from tui.views.render import RenderContext
from tui.widgets.frame.header import header
from tui.widgets.frame.session import Session
from tui.widgets.frame.tally import Counts

BAD = (("down", "err", 1),)


def shown(counts: Counts, width: int) -> str:
    session = Session(cluster=FakeCluster(live()), context="demo", demo=True, readonly=True)
    parts = header(RenderContext(live(), NOW), session, counts, width)
    left = [BarItem(piece.row, piece.act, piece.drop_order) for piece in parts.left]
    right = [BarItem(piece.row, piece.act, piece.drop_order) for piece in parts.right]
    return "".join(plain(placed.item.row) for placed in place_items(left, right, width))


@pytest.mark.parametrize("width", [56, 58, 60, 62])
def test_count_with_faults_outlasts_the_node_name(width: int) -> None:
    # WHEN a node is down and there is no room for all
    row = shown(Counts(nodes=BAD), width)
    # THEN the count is shown, and the name of this node is not
    assert "✗ 1 node down" in row
    assert "manager-1" not in row


def test_count_without_faults_is_dropped_first() -> None:
    row = shown(Counts(services=(("failing", "err", 1),)), 62)
    assert "✗ 1 failing" in row
    assert "nodes" not in row


@pytest.mark.parametrize("width", [60, 80, 100])
def test_outages_outlast_everything_else(width: int) -> None:
    snapshot = replace(live(), manager_problem="No leader.")
    ctx = RenderContext(snapshot, NOW, stack_scope="storefront-staging", pending_confirmations=("Remove web",))
    session = Session(cluster=FakeCluster(snapshot), context="production-frankfurt", readonly=True)
    parts = header(ctx, session, Counts(nodes=BAD, services=(("failing", "err", 3),)), width)
    row = plain(bar_line(place_items(parts.left, parts.right, width)))
    assert all(text in row for text in ("no quorum", "1 node down", "1 prompt"))


BUSY = (("displaced", "err", 1), ("failing", "err", 1), ("pending", "warn", 1), ("updating", "chg", 1))


@pytest.mark.parametrize(
    ("width", "text"),
    [
        (111, "✗ 1 node down  services: ✗ 2 faulty  ▲ 1 pending  ◐ 1 updating"),
        (101, "✗ 1 node down  services: ✗ 2 faulty  ▲ 1 pending"),
        (90, "✗ 1 node down  ✗ 2 faulty  ▲ 1 pending"),
    ],
)
def test_services_are_labelled_and_updates_counted_while_the_problems_fit(width: int, text: str) -> None:
    assert shown(Counts(nodes=BAD, services=BUSY), width).rstrip().endswith(text)
