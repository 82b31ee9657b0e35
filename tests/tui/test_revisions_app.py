"""The Stacks view: drift, revisions, image updates, and stopping and starting a stack."""

import asyncio
import copy

from backends.change.diagnostic import error
from backends.demo.make.storage import add_config
from backends.model import LOCK_LABEL, STOPPED_LABEL
from backends.util.errors import BackendError, TimedOut
from tests.tui.stage import screen_text
from tests.tui.test_changing_app import stage
from tui.actions.changing import request_of


def image_of(s, name):
    return s.spec(name)["TaskTemplate"]["ContainerSpec"]["Image"]


def change_by_hand(s, name, env):
    world = s.server.world
    service = world.find("service", name)
    service["Spec"] = copy.deepcopy(service["Spec"])
    service["Spec"]["TaskTemplate"]["ContainerSpec"]["Env"] = env
    world.changed("service", service)
    world.emit_swarm("service", "update", service["ID"], {"name": name})


async def confirm(s, title):
    await s.see(title)
    await s.pilot.press("tab", "enter")


async def test_drift_follows_a_colleague_and_is_read_only_after_changes(monkeypatch):
    from backends.change.stack import drift

    reads, read_drift = [], drift.read_drift

    async def counted(engine, snapshot, stack, revisions):
        reads.append((stack, revisions is None))
        return await read_drift(engine, snapshot, stack, revisions)

    monkeypatch.setattr(drift, "read_drift", counted)
    async with stage("stacks") as s:
        await s.see("5 ▲ drifted")
        await s.pilot.press("G", "d")
        await s.see("Changed by hand")
        # WHEN a colleague changes services in this stack and in another
        change_by_hand(s, "edge_whoami", ["A=1"])
        change_by_hand(s, "shop_redis", ["REDIS_PASSWORD=hunter2"])
        # THEN the change is shown without the secret, and the revisions were read only once
        await s.see("env REDIS_PASSWORD  none → ***")
        assert {stack for stack, _ in reads} == {"shop"}
        assert sum(with_revisions for _, with_revisions in reads) == 1
        before = len(reads)
        s.app.workspace.bridge.flush(whole=True)
        await asyncio.sleep(0.05)
        assert len(reads) == before
        # WHEN someone takes the lock, THEN the difference does not count as drift
        world = s.server.world
        lock = add_config(world, "dnet-tui.shop.lock", "", labels={LOCK_LABEL: "shop", f"{LOCK_LABEL}.user": "eve@m"})
        world.emit_swarm("config", "create", lock["ID"], {"name": "dnet-tui.shop.lock"})
        await s.see("eve@m is changing the stack")
        assert "Changed by hand" not in screen_text(s.app)


async def test_a_damaged_revision_makes_the_drift_unknown():
    async with stage("services") as s:
        config = s.server.world.find("config", "dnet-tui.shop.revision-5")
        config["Spec"]["Data"] = "AAAA"
        s.server.world.changed("config", config)
        await s.pilot.press("7")
        await s.see("5 ? unknown")
        await s.line("revisions shop")
        await s.see("cannot be read: its data is damaged")
        await s.see("running → revision 4")


async def test_revisions_are_compared_and_one_is_restored():
    async with stage("stacks") as s:
        # WHEN the revisions are opened, THEN the cursor is on the one that undoes the changes by hand
        await s.pilot.press("G", "ctrl+l")
        await s.see("running → revision 5")
        # WHEN two are marked, THEN they are compared
        await s.pilot.press("down", "down", "space", "down", "space")
        await s.see("revision 1 → 3")
        await s.see("shop/api:2.7.3 → 2.7.4-rc1")
        # WHEN one is chosen, THEN the stack is rolled back, and the list shows the new revisions
        await s.pilot.press("escape", "g", "g", "ctrl+l")
        await s.see("Roll back shop to revision 5")
        await s.pilot.press("y")
        await s.until(lambda: image_of(s, "shop_worker").startswith("shop/worker:1.9@"), "the rollback")
        await s.see("changed by hand: api")


async def test_a_rollback_can_be_planned_again_with_the_login(monkeypatch):
    from backends.change.deploy import rollback

    async def check_images(compiled, *_, **__):
        is_denied = compiled.request.revision == "1" and compiled.request.lacks("with-registry-auth")
        return compiled, [("shop_api", error("it denies access", "with-registry-auth"))] * is_denied

    monkeypatch.setattr(rollback, "check_images", check_images)
    async with stage("stacks") as s:
        # WHEN the key is pressed in the plan, or a refusal is answered, THEN the new plan has the flag
        for revision, offer, key in ((5, "L send my login", "L"), (1, "Send your registry login?", "y")):
            await s.line(f"dnet-tui rollback shop {revision}")
            await s.see(offer)
            await s.pilot.press(key)
            await s.gone(offer)
            await s.see(f"Roll back shop to revision {revision}?")
            await s.pilot.press("d")
            await s.see(f"dnet-tui rollback --with-registry-auth shop {revision}")
            await s.pilot.press("escape")


async def test_marked_images_are_updated():
    async with stage("stacks") as s:
        redis, api = image_of(s, "shop_redis"), image_of(s, "shop_api")
        await s.pilot.press("G", "i")
        await s.see("3 with a newer digest")
        await s.pilot.press("down", "down", "space", "enter")
        await confirm(s, "Update the images of shop")
        await s.see("2 with a newer digest")
        assert image_of(s, "shop_redis") != redis
        assert image_of(s, "shop_api") == api


async def test_an_image_update_without_changes_reports_what_was_not_checked(monkeypatch):
    async def look_up(recorder, image, headers):
        if "redis" in image:
            recorder.unresolved[image] = TimedOut("No response.")

    monkeypatch.setattr("backends.change.deploy.operate.look_up", look_up)
    async with stage("stacks") as s:
        await s.pilot.press(*":dnet-tui update-images shop", "enter")
        await s.see("shop_redis was not checked")


async def test_a_stack_is_stopped_and_started():
    async with stage("stacks") as s:
        await s.pilot.press("home", "s")
        await confirm(s, "Stop edge")
        await s.see("edge stopped")
        await s.see("○ stopped")
        await s.pilot.press("s")
        await confirm(s, "Start edge")
        await s.until(lambda: STOPPED_LABEL not in s.spec("edge_whoami")["Labels"], "the start")
        assert s.replicas("edge_whoami") == 2


async def test_readonly_shows_revisions_but_changes_nothing():
    async with stage("stacks", readonly=True) as s:
        await s.pilot.press("G", "r")
        await s.see("restart: this session is read-only")
        await s.pilot.press("ctrl+l")
        await s.see("running → revision 5")
        await s.pilot.press("enter")
        await s.see("roll back: this session is read-only")


async def test_a_failed_read_is_shown_and_repeated(monkeypatch):
    async def fail(*_):
        raise BackendError("The engine is busy.")

    monkeypatch.setattr("tui.app.drift._RETRY", 0.1)
    with monkeypatch.context() as broken:
        broken.setattr("backends.change.stack.drift.read_stack", fail)
        async with stage("stacks") as s:
            await s.see("5 ? unknown")
            await s.pilot.press("G", "ctrl+l")
            await s.see("The revisions cannot be read: The engine is busy.")
            broken.undo()
            await s.see("running → revision 5")


async def test_the_removal_of_a_stack_names_its_revisions():
    async with stage("stacks") as s:
        prepared = await s.app.workspace.parts.change_flow.changer.prepare(
            request_of("docker stack rm shop"), expected=()
        )
        assert "dnet-tui.shop.revision-3" in {effect.name for effect in prepared.plan.effects}
