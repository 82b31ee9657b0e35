"""The short ways to everyday changes, on the simulated engine."""

from __future__ import annotations

from tests.tui.stage import screen_text
from tests.tui.test_changing_app import stage


async def test_a_secret_is_added_to_a_picked_service() -> None:
    async with stage("secrets") as s:
        await s.pilot.press("ctrl+p", *"attach", "enter")
        await s.see("to a service")
        await s.pilot.press(*"shop_web", "enter")
        await s.see("Update shop_web?")
        await s.see("none  /run/secrets/")


async def test_a_list_opens_from_the_essentials_and_the_filter_survives_the_edit() -> None:
    async with stage() as s:
        await s.line("services webapp1")
        await s.see("/webapp1")
        await s.pilot.press("e")
        await s.see("Update     no changes")
        await s.pilot.press(*["tab"] * 5)
        await s.see("enter opens the list")
        await s.pilot.press("enter", *"X=1", "escape", "escape")
        await s.see("enter opens the list")
        await s.pilot.press("ctrl+s")
        await s.see("details and command")
        await s.pilot.press("y")
        await s.until(lambda: s.app.workspace.location.view == "services", "the list")
        assert s.app.workspace.location.filter == "webapp1"


async def test_digits_after_an_accepted_trace_target_are_its_port() -> None:
    async with stage() as s:
        await s.pilot.press("slash", *"webapp1", "enter", "T")
        await s.see("Trace from")
        await s.pilot.press(*"shop_w", "tab", *"81")
        await s.see("shop_web:81")


async def test_the_users_own_later_change_is_no_overwrite() -> None:
    async with stage() as s:
        # GIVEN a change that cannot converge
        await s.line("docker service update --replicas 99 --replicas-max-per-node 5 webapp1")
        await s.until(lambda: s.replicas("webapp1") == 99, "the first change")
        (first,) = s.app.workspace.active_changes.sent
        await s.see("30/99")
        await s.line("scale webapp1=100")
        await s.until(lambda: first not in s.app.workspace.active_changes.sent, "its end")
        await s.pilot.pause()
        assert first.superseded
        assert "overwrote" not in screen_text(s.app)


async def test_prune_in_containers_means_containers() -> None:
    async with stage("containers") as s:
        await s.pilot.press("ctrl+p", *"prune")
        await s.see("▌ prune stopped")
