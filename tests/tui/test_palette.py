"""The palette's search among many names."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tui.app.palette import closest

from backends.model import Container, Key, Kind
from tests.tui.stage import live, make_app
from tests.tui.test_app_start import shows, until

MANY = [f"shop_worker.{number}" for number in range(10_000)]


def search(query, *names):
    return [name for name, _ in closest(query, [(name, Key(Kind.CONTAINER, name)) for name in names])]


def test_the_last_of_many_is_found() -> None:
    assert search("REDIS", *MANY, "Redis") == ["Redis"]


def test_few_are_shown_and_the_closest_first() -> None:
    shown = search("er.12", *MANY)
    assert shown[:2] == ["shop_worker.12", "shop_worker.120"]
    assert len(shown) == 30
    assert search("web", "w-e-b", "my-web-server", "bew") == ["my-web-server", "w-e-b"]


@pytest.mark.parametrize("query", ["]", "^", "\\", "[a-", ".*", "a b", "--", "&&", "漢"])
def test_query_is_literal_text(query) -> None:
    assert search(query, "plain", f"x{query}y") == [f"x{query}y"]


async def test_a_name_with_many_equal_characters_is_found() -> None:
    container = Container(id="c" * 64, name=f"runner-{'0' * 27}1-job")
    app = make_app(replace(live(), containers={container.id: container}))
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, "shop/web:1"))
        await pilot.press("ctrl+p", *"r00000000000001")
        await until(pilot, shows(app, "1-job  container"))
