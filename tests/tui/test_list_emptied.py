"""A list filtered to one row whose object is then removed: no pane still shows the object."""

from __future__ import annotations

from dataclasses import replace
from types import MappingProxyType
from typing import Any, cast

import pytest

from backends.model import Changes, Image, Kind, Volume
from tests.tui.stage import cluster_of, live, make_app, screen_text
from tests.tui.test_app_start import until
from tests.unit.backends.change.world import NOW, world
from tui.screens.pages.list import ListPage

_FIELDS: dict[Kind, str] = {kind: f"{kind.value}s" for kind in Kind if kind not in (Kind.STACK, Kind.ENGINE)}


def _snapshot() -> Any:
    volume = Volume(name="cache", driver="local", node_id="mgr")
    image = Image(image_id="sha256:aa", tags=("nginx:1",), node_id="mgr")
    base = world()
    listed = MappingProxyType({**base.listed, Kind.VOLUME: NOW, Kind.IMAGE: NOW})
    more = {"volumes": MappingProxyType({volume.key.id: volume}), "images": MappingProxyType({image.key.id: image})}
    return live(replace(base, listed=listed, **cast(Any, more)))


@pytest.mark.parametrize(("size", "bigger"), [((80, 24), 0), ((80, 24), 1), ((80, 24), 2), ((160, 48), 0)])
@pytest.mark.parametrize(
    "view", ["services", "tasks", "nodes", "networks", "containers", "volumes", "images", "configs", "secrets"]
)
async def test_removed_object_is_shown_nowhere(view: str, size: tuple[int, int], bigger: int) -> None:
    # GIVEN a list filtered to one row, in each layout
    snapshot = _snapshot()
    app = make_app(snapshot, view=view)
    async with app.run_test(size=size) as pilot:
        page = cast(ListPage, app.workspace.page)
        await until(pilot, lambda: bool(page.table.keys))
        for _ in range(bigger):
            app.main.resize_detail()
        key = page.table.keys[0]
        objects = getattr(snapshot, _FIELDS[key.kind])
        name = getattr(objects[key.id], "name", "") or key.id
        page.set_filter(name)
        await until(pilot, lambda: page.table.shown < page.table.total or page.table.total == 1)
        gone = set(page.table.keys)
        # WHEN its object is removed
        left = {id: obj for id, obj in objects.items() if obj.key not in gone}
        after = replace(snapshot, **{_FIELDS[key.kind]: MappingProxyType(left)})
        cluster_of(app).change(after, Changes(keys=frozenset(gone)))
        await until(pilot, lambda: page.table.shown == 0)
        # THEN neither the title nor the detail shows it, and no command is copied for it
        assert page.shown is None
        assert page.shown_key is None
        detail_texts = [text for line in page.detail.lines for text, _ in line]
        has_others = left or view == "volumes"  # a container still shows a volume on another node
        assert detail_texts == ([f"Nothing matches /{name}."] if page.has_detail and has_others else [])
        if detail_texts:
            await until(pilot, lambda: f"Nothing matches /{name}." in screen_text(app))
        # AND not after a layout change either
        app.main.resize_detail()
        await pilot.pause()
        assert page.shown is None
        page.act("copy-command", ())
        await pilot.pause()
        assert "copied" not in screen_text(app)
