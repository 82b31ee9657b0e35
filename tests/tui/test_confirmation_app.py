"""What a confirmation shows at 80x24, with long names."""

from __future__ import annotations

import json
from collections.abc import Sequence

import pytest

from backends.change.outline import outline
from tests.needs import needs_compose
from tests.tui.stage import screen_text
from tests.tui.test_changing_app import Stage, stage
from tui.app.dialogs import open_prompt

STACK = "storefront-production"
API, DB = f"{STACK}_recommendation-engine", f"{STACK}_postgres-primary"
IMAGE = "registry.example.com:5000/platform-engineering/storefront/recommendation-engine"
CREATE = f"docker service create --update-monitor 10ms --label com.docker.stack.namespace={STACK} --name"
UPDATE = "docker service update"
NETWORK = "myoverlaynetwork"
ALIAS = f"--network-rm {NETWORK} --network-add name={NETWORK},alias=suggestions"
MANY = " ".join(f"--env-add RECOMMENDATION_FEATURE_FLAG_{n}={'long-value-' * 9}" for n in range(40))
#: Commands, and what their first screen says, in order.
PLANS = {
    f"docker service rollback {API}": ("NOW AFTER", "image tag 29-b71e0d3 18-4f9c2ab", "env POOL 20 5", "y roll back"),
    f"{UPDATE} --label-add a=b {MANY} {API}": ("NOW AFTER env", " more", "downtime none expected", "y update"),
    f"{UPDATE} {ALIAS} {API}": ("do not register a new alias", "as suggestions"),
    f"{UPDATE} --force --update-parallelism 0 {API}": (f"downtime {API} is down until a new task runs",),
    f"{UPDATE} --force --update-order start-first {DB}": ("downtime none expected",),
    f"{UPDATE} --mount-rm /data {DB}": ("✗", "no longer mounts", "NOW AFTER", f"downtime {DB} is down until"),
    f"docker service scale {API}=0": ("replicas 2 0", "down indefinitely", "y scale"),
    f"docker service rm {API} {DB}": (f"Remove {API} and {DB}?", "Permanently", "2 running removed", "y remove"),
    "docker service rm observe_node-exporter": ("down indefinitely",),  # has a task on a node that is down
    f"docker stack rm {STACK}": ("Permanently", "NOW AFTER", "2 services are down indefinitely"),
    f"dnet-tui stop {STACK}": ("NOW AFTER", "replicas 2 0", "y stop"),
    "docker node update --availability drain worker-1": ("stays on", "AFTER", "no node", "downtime", "y drain"),
    "docker node demote manager-2": ("managers up 3 of 3 2 of 2", "role manager worker", "y demote"),
    "docker swarm leave --force": ("NOW AFTER managers up", "y leave"),
    "docker swarm init --force-new-cluster": ("✗ Changes that only", "permanently dropped", "becomes the only manager"),
    "docker swarm join-token --rotate worker": ("y rotate",),
}


async def first_screen(s: Stage, *lines: str) -> str:
    s.app.workspace.change(*lines, targets=())
    await s.see("details and command")
    if "[x] Pin" in screen_text(s.app):  # without the pin, a plan has more to warn of
        await s.pilot.press("space")
        await s.see("[ ] Pin")
    return " ".join(screen_text(s.app).partition("╭")[2].replace("│", " ").split())


def assert_in_order(text: str, parts: Sequence[str]) -> None:
    rest = text.replace(" ", "")  # a row can end inside a word
    for part in filter(None, (part.replace(" ", "") for part in parts)):
        assert part in rest, f"{part!r} in {text}"
        rest = rest.partition(part)[2]


@pytest.mark.parametrize("mark", ["", "production"])
async def test_every_kind_of_plan_fits_the_first_screen(mark) -> None:
    async with stage(mark=mark) as s:
        await s.pilot.resize_terminal(80, 24)
        for line in (
            f"{CREATE} {API} --replicas 2 --network {NETWORK} -e POOL=5 -e DB_PASSWORD=hunter22 {IMAGE}:18-4f9c2ab",
            f"{CREATE} {DB} --constraint node.hostname==worker-1 --mount source={DB}-data,target=/data postgres:16",
        ):
            s.app.workspace.change(line, targets=())
        await s.until(lambda: s.outcomes == ["done"] * 2, "the services")
        await first_screen(
            s, f"{UPDATE} --image {IMAGE}:29-b71e0d3 --env-add POOL=20 --env-add DB_PASSWORD=hunter33 {API}"
        )
        await s.pilot.press("y")
        await s.until(lambda: s.outcomes == ["done"] * 3, "the update")
        for line, parts in PLANS.items():
            s.app.main.toast.hide()
            text, dialog = await first_screen(s, line), s.app.workspace.dialog.content
            assert_in_order(text, [f"enter ({p[2:]})" if dialog.typing and p.startswith("y ") else p for p in parts])
            whole = outline(dialog._plan, dialog._prepared.snapshot)
            assert_in_order(text, (dialog.title(), *whole.losses, *whole.warnings, whole.downtime))
            assert (text.count("esc cancel"), text.count("scroll"), text.count("hunter")) == (1, 0, 0), text
            await s.pilot.press("?" if dialog.typing else "d")
            await s.see(f"command     {line[:12]}")
            assert "hunter" not in screen_text(s.app)
            await s.pilot.press("escape")
            await s.gone("╭")
        assert "register" not in await first_screen(s, f"{UPDATE} --endpoint-mode dnsrr {ALIAS} {API}")


async def test_clean_up_runs_only_the_ticked_commands() -> None:
    async with stage() as s:
        await s.line("docker create --name spare nginx:1.27")
        await s.until(lambda: s.outcomes == ["done"], "the container")
        text = await first_screen(s, "docker container prune", "docker builder prune --all")
        assert_in_order(text, ("[x]", "stopped container", "logs and files are lost", "[x] build cache", "y remove"))
        await s.pilot.resize_terminal(80, 24)
        for length in range(20, 70):
            s.app.workspace.dialog.content._title = title = f"Go {'n' * length}"
            s.app.workspace.dialog.redraw()
            await s.see(f"{title}?")
            assert "cannot be undone" in screen_text(s.app)
        await s.pilot.press("space", "down", "space", "y")
        await s.see("nothing is ticked")
        await s.pilot.press("space", "y")
        await s.until(lambda: s.outcomes == ["done"] * 2, "the clean-up")
        assert s.server.world.find_container(s.server.world.hosts["manager-1"], "spare")


async def test_activate_is_preselected_on_an_inactive_node_and_enter_says_so() -> None:
    async with stage("nodes") as s:
        await s.line("docker node update --availability pause worker-1")
        nodes = lambda: [n.key for n in s.app.workspace.ctx.snapshot.nodes.values() if n.availability == "pause"]  # noqa: E731
        await s.until(lambda: bool(nodes()), "the pause")
        open_prompt(s.app.workspace, "node", tuple(nodes()))
        await s.see("▌ Activate")
        await s.see("enter activate")


@needs_compose
async def test_a_deploy_counts_the_services_that_it_prunes(tmp_path) -> None:
    async with stage() as s:
        await s.pilot.resize_terminal(80, 24)
        for count in (41, 1):
            services = {f"worker-{n:02}": {"image": "nginx", "deploy": {"replicas": 0}} for n in range(count)}
            (tmp_path / f"{count}.yml").write_text(json.dumps({"version": "3.8", "services": services}))
        deploy = f"docker stack deploy {STACK} --prune --resolve-image never -c {tmp_path}"
        await first_screen(s, f"{deploy}/41.yml")
        await s.pilot.press("y")
        await s.until(lambda: s.outcomes == ["done"], "the stack")
        text = await first_screen(s, f"{deploy}/1.yml")
        assert_in_order(text, (f"✗ Removes 40 services: {STACK}_worker-", "more."))
