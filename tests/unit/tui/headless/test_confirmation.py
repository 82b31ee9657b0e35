"""Which flags and answers confirm a script's change, at each risk level."""

from __future__ import annotations

import asyncio
from functools import cache
from unittest.mock import AsyncMock

import pytest

from tests.unit.backends.change.planned import planned
from tests.unit.tui.headless.given import given
from tui.config.options import UsageError
from tui.headless import do, plain

HARMLESS, STOPS, LOSES, NO_QUORUM = (
    "network create new",
    "service update --force web",
    "service rm web",
    "node demote mgr",
)
plan_of = cache(planned)


def confirms(line, production, **flags):
    try:
        return asyncio.run(do.confirm(plan_of(line), given("do", **flags), production))
    except UsageError:
        return False


@pytest.mark.parametrize(
    ("line", "production", "accepted"),
    [
        (STOPS, False, {"y", "yes"}),
        (STOPS, True, {"y", "yes"}),
        (LOSES, False, {"yes"}),
        (LOSES, True, {"web"}),
        (NO_QUORUM, False, {"mgr"}),
    ],
)
def test_only_the_requested_answer_confirms(line, production, accepted, monkeypatch) -> None:
    monkeypatch.setattr(plain, "can_ask", lambda: True)
    for answer in ("", "n", "y", "yes", "we", "web", "web2", "WEB", "mgr"):
        monkeypatch.setattr(plain, "prompt", AsyncMock(return_value=answer))
        assert confirms(line, production) is (answer in accepted), answer


@pytest.mark.parametrize(
    ("line", "production", "needed"),
    [
        (HARMLESS, True, {}),
        (STOPS, True, {"yes": True}),
        (LOSES, False, {"yes": True}),
        (LOSES, True, {"confirm": ("web",)}),
        (NO_QUORUM, False, {"confirm": ("mgr",)}),
    ],
)
def test_only_the_required_flag_confirms_without_a_terminal(line, production, needed, monkeypatch) -> None:
    monkeypatch.setattr(plain, "can_ask", lambda: False)
    assert confirms(line, production, **needed)
    for flags in ({}, {"yes": True}, {"confirm": ("we",)}, {"yes": True, "confirm": ("we",)}):
        assert confirms(line, production, **flags) is (needed.items() <= flags.items()), flags
