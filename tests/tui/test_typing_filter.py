"""Typing a filter: it starts empty, has footer keys and a history, and an empty result is explained."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import pytest

from backends.model import Key
from backends.model.api import LogBatch, LogLine, LogOptions
from tests.tui.stage import cluster_of, make_app, screen_text
from tests.tui.test_app_start import shows, until
from tests.tui.test_nav_app import row


async def test_a_new_filter_begins_empty_and_up_recalls_the_last_one() -> None:
    # GIVEN a list with a filter
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        await pilot.press("slash", "w", "e", "b", "enter")
        await until(pilot, shows(app, "━━ [Services] Tree  F3/F4  /web ━"))
        # WHEN another one is started, THEN what is typed is all of it
        await pilot.press("slash", "d", "b", "enter")
        await until(pilot, shows(app, "━━ [Services] Tree  F3/F4  /db ━"))
        # WHEN up is pressed before anything was typed, THEN earlier ones come, newest first
        await pilot.press("slash", "up", "up")
        await until(pilot, shows(app, "/web"))
        await pilot.press("down", "enter")
        await until(pilot, shows(app, "━━ [Services] Tree  F3/F4  /db ━"))
        # AND an empty one is none
        await pilot.press("slash", "enter")
        await until(pilot, lambda: "/db" not in row(app, 2))


@pytest.mark.parametrize("end", ["", "\r"])
async def test_filter_typed_while_the_page_loads_is_kept(end: str) -> None:
    app = make_app(view="overview")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "[Problems]"))
        # WHEN the first list is opened and filtered before it is there
        app.workspace.press("2")
        app.workspace.press("slash")
        app.workspace.filter_input.paste(f"wor{end}")
        # THEN it holds
        await until(pilot, shows(app, "━━ [Nodes] Grid  Disk  Swarm  F3/F4  /wor"))


async def test_footer_shows_filter_keys_while_typing() -> None:
    app = make_app(view="services")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "web"))
        before = row(app, 23)
        await pilot.press("slash", "w")
        await until(pilot, lambda: "enter apply  esc clear" in row(app, 23))
        await pilot.press("escape")
        await until(pilot, lambda: row(app, 23) == before)


async def test_empty_result_lists_the_available_values() -> None:
    app = make_app(view="tasks")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "web.1"))
        # WHEN a state is searched for that no task is in
        await pilot.press("slash", *"state", "equals_sign", *"zzz", "enter")
        # THEN the list says which there are
        await until(pilot, shows(app, "Nothing matches /state=zzz."))
        assert "States here: " in screen_text(app)
        assert cluster_of(app).snapshot.tasks


async def test_non_numeric_comparison_is_reported_on_enter() -> None:
    message = "cpu>x needs a number"
    app = make_app(view="services")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "web"))
        # WHEN it is typed THEN there is no error yet
        await pilot.press("slash", *"cpu", "greater_than_sign", "x")
        await until(pilot, shows(app, "/cpu>x"))
        assert message not in screen_text(app)
        assert not app.main.toast.text
        # WHEN it is entered THEN all rows stay, and the error is shown
        await pilot.press("enter")
        await until(pilot, lambda: app.main.toast.text.startswith(message))
        assert "/cpu>x" in row(app, 2)
        assert "web" in screen_text(app)


async def test_empty_result_names_the_unknown_field() -> None:
    app = make_app(view="services")
    async with app.run_test(size=(80, 24)) as pilot:
        await until(pilot, shows(app, "web"))
        await pilot.press("slash", *"nosuch", "equals_sign", "1", "enter")
        await until(pilot, shows(app, "Nothing matches /nosuch=1."))
        assert "Services has no field nosuch; fields are " in screen_text(app)
        assert not app.main.toast.text


async def test_empty_search_repeats_the_last_one() -> None:
    # GIVEN a text in which something was found
    app = make_app(view="services")
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        await pilot.press("d")
        await until(pilot, shows(app, "describe ━"))
        await pilot.press("slash", *"e", "enter")
        await until(pilot, shows(app, "match 1 of"))
        # WHEN the search is empty, THEN the last one continues from the current match
        await pilot.press("slash", "enter")
        await until(pilot, shows(app, "match 2 of"))


async def test_log_search_starts_at_the_newest_match(monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a log that is followed
    app = make_app(view="services")
    lines = tuple(LogLine(float(n), "stdout", f"{'order' if n in (3, 9) else 'line'} {n}", "t") for n in range(200))

    @asynccontextmanager
    async def logs(key: Key, options: LogOptions) -> AsyncIterator[Any]:
        async def batches() -> AsyncIterator[LogBatch]:
            yield LogBatch(lines)

        yield batches()

    monkeypatch.setattr(cluster_of(app), "logs", logs)
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "1/3"))
        await pilot.press("l")
        await until(pilot, shows(app, "line 199"))
        # WHEN something is searched for that is far above
        await pilot.press("slash", *"order", "enter")
        # THEN the newest match is shown
        await until(pilot, shows(app, "match 2 of 2"))
        assert "order 9" in screen_text(app)
