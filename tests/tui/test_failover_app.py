"""What the user sees after a switch to another manager."""

from __future__ import annotations

from dataclasses import replace

from backends.model import Changes
from tests.tui.stage import cluster_of, live, make_app, screen_text
from tests.tui.test_app_start import shows, until


async def test_a_switch_is_reported_and_the_header_names_the_manager() -> None:
    app = make_app(live(), view="services")
    async with app.run_test(size=(80, 24)) as pilot:
        cluster = cluster_of(app)
        await until(pilot, lambda: cluster.started)
        # WHEN the cluster has switched
        cluster.change(replace(cluster.snapshot, failover="Switched to manager-1: it failed."), Changes(links=True))
        # THEN a message says why, and the header shows the manager in use
        await until(pilot, shows(app, "Switched to manager-1: it failed."))
        assert "via manager-1" in screen_text(app).splitlines()[0]
