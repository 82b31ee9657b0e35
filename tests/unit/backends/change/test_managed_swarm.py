"""Plans on a swarm that another tool manages: overwrites, proxies, standalone containers and local images."""

from __future__ import annotations

import pytest

from backends.change.effects import RiskLevel
from backends.change.outline import outline
from backends.demo.handlers import read_swarm
from backends.demo.http import HttpError
from backends.demo.make.container import add_container
from tests.unit.backends.change import small_swarm
from tests.unit.backends.change.small_swarm import HOME, MANAGER, OTHER
from tests.unit.backends.change.transfer.test_copy_image import build

swarm = small_swarm.swarm
DOKPLOY, CAPROVER = "--container-label dokploy.application.id=a", "--label com.caprover.managed=true"
ROUTED = (
    "-l traefik.enable=true -l 'traefik.http.routers.web.rule=Host(`web.test`)' "
    "-l traefik.http.services.web.loadbalancer.server.port=80"
)
BUILT = "built-web:latest"


@pytest.fixture(autouse=True)
def registry_lacks_the_build(monkeypatch):
    def digest(image, known=read_swarm.registry_digest):
        if "built-web" in image:
            raise HttpError(403, "denied: requested access to the resource is denied")
        return known(image)

    monkeypatch.setattr(read_swarm, "registry_digest", digest)


async def warnings(swarm, line):
    return " ".join((await swarm.plan(line)).plan.all_warnings)


async def rows(swarm, line):
    return {row.name: row for row in (await swarm.plan(line)).plan.rows}


def constraints(swarm, name="db"):
    return swarm.spec(name)["TaskTemplate"]["Placement"]["Constraints"]


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("docker service scale web=2", "undoes this. Change it there too (Replicas)."),
        ("docker service update --env-add A=1 --publish-add 81:80 web", "(Environment; Ports)."),
        ("docker service update --constraint-add node.role==worker web", "(Swarm > Placement: node.role==worker)."),
        ("docker service rm web", "may undo the removal. Repeat it there."),
    ],
)
async def test_a_plan_says_what_the_tool_overwrites(swarm, line, expected):
    await swarm.create("web", DOKPLOY)
    assert expected in await warnings(swarm, line)


async def test_a_restart_or_a_drain_is_not_overwritten(swarm):
    await swarm.create("web", f"{DOKPLOY} --publish 81:80")
    assert "Dokploy" not in await warnings(swarm, "docker service update --force web")
    assert "Dokploy" not in await warnings(swarm, f"drain {HOME}")


@pytest.mark.parametrize("line", [f"move db {OTHER}", f"drain --service db=move:{OTHER} {HOME}"])
async def test_a_move_that_the_tool_would_undo_needs_consent(swarm, line):
    await swarm.create_db(DOKPLOY)
    assert f"(Swarm > Placement: node.hostname=={OTHER})" in await swarm.refusal(line)
    assert swarm.nodes() == [HOME]
    result = await swarm.do(f"{line} --allow-managed")
    assert swarm.nodes() == [OTHER]
    assert f"node.hostname=={OTHER}" in result.text
    assert "Compose" not in result.text


async def test_a_stack_s_tool_gets_the_line_for_its_file(swarm):
    await swarm.create_db("-l com.docker.stack.namespace=s -l dnet-tui.managed-by=CI")
    assert "deploy: {placement: {constraints:" in await swarm.refusal(f"move db {OTHER}")


async def test_caprover_gets_the_node_s_id(swarm):
    await swarm.create_db(CAPROVER)
    assert f"Node ID: {swarm.world.hosts[OTHER].node_id}" in await swarm.refusal(f"move db {OTHER}")


async def test_dokploy_s_default_constraint_gives_way_to_the_pin(swarm):
    swarm.write(small_swarm.OLD, MANAGER)
    await swarm.create("db", f"{small_swarm.TABLES} {DOKPLOY} --constraint node.role==manager", on=MANAGER)
    await swarm.do(f"move --allow-managed db {OTHER}")
    assert constraints(swarm) == [f"node.hostname=={OTHER}"]


async def test_the_user_s_own_constraint_is_not_dropped(swarm):
    swarm.write(small_swarm.OLD, MANAGER)
    await swarm.create("db", f"{small_swarm.TABLES} --constraint node.role==manager", on=MANAGER)
    assert "does not meet the constraint node.role==manager" in await swarm.refusal(f"move db {OTHER}")


async def test_a_drain_warns_of_a_deploy_while_the_database_waits(swarm):
    await swarm.create_db(DOKPLOY)
    assert "could start it without the data" in await warnings(swarm, f"drain {HOME}")


def standalone_proxy(swarm, **options):
    command = ["traefik", "--providers.swarm"]
    return add_container(swarm.world, swarm.world.hosts[HOME], "edge", "traefik:v3.5", command=command, **options)


async def test_a_drain_says_what_a_reboot_would_take_down(swarm):
    await swarm.create("web", ROUTED)
    standalone_proxy(swarm, restart="always")
    swarm.container("cron", restart="on-failure")
    swarm.container("shell")
    for line in (f"drain {HOME}", f"docker node update --availability drain {HOME}"):
        facts = [text for label, text in (await swarm.plan(line)).plan.facts if label == "if rebooted"]
        assert [text.partition(" (")[0] for text in facts] == [
            "Routes that go down with edge: web.test.",
            "edge: starts again",
            "cron: may stay stopped",
            "shell: stays stopped",
        ]
    assert (await rows(swarm, f"drain {HOME}"))["web"].note.startswith("no downtime")


@pytest.mark.parametrize(
    ("flags", "note"),
    [
        (f"--constraint node.hostname=={HOME} --publish 80:80", "down with edge"),
        ("--mode global --publish mode=host,published=80,target=80", "its proxy edge stops here"),
    ],
)
async def test_no_downtime_is_not_promised_behind_a_proxy_that_stops(swarm, flags, note):
    await swarm.create("web", ROUTED)
    await swarm.create("edge", flags, image="traefik:v3.5 --providers.swarm")
    row = (await rows(swarm, f"drain {HOME}"))["web"]
    assert (row.note, row.risk) == (note, RiskLevel.STOPS)
    assert "web.test" in await warnings(swarm, f"drain {HOME}")


async def test_docker_s_drain_expects_failed_requests_if_a_proxy_s_port_closes(swarm):
    await swarm.create("web", ROUTED, on=OTHER)
    flags = "--mode global --publish mode=host,published=80,target=80"
    await swarm.create("edge", flags, image="traefik:v3.5 --providers.swarm")
    prepared = await swarm.plan(f"docker node update --availability drain {HOME}")
    assert outline(prepared.plan, prepared.snapshot).downtime.startswith("some requests fail")


async def test_a_maintenance_sees_the_proxy_on_another_node(swarm):
    await swarm.create("web", ROUTED, on=OTHER)
    standalone_proxy(swarm, restart="always")
    listed = await rows(swarm, f"maintain --reboot {HOME} {OTHER}")
    assert (listed["web"].note, listed["edge"].after) == ("down with edge", "starts again")


async def test_activate_names_a_container_that_could_not_start(swarm):
    swarm.container("edge", node=MANAGER, restart="always", state="exited", error="context deadline exceeded")
    swarm.container("stopped", node=MANAGER, restart="always", state="exited")
    swarm.set_node(MANAGER, Availability="drain")
    assert (await warnings(swarm, f"activate {MANAGER}")).endswith("docker start edge")


async def test_a_proxy_whose_routes_are_unknown_may_take_a_service_down(swarm):
    await swarm.create("web", "--publish 81:80")
    await swarm.create("lb", f"--constraint node.hostname=={HOME} --publish 443:443", image="haproxy")
    assert (await rows(swarm, f"drain {HOME}"))["web"].note == "down if behind lb"


async def test_a_port_in_host_mode_closes_despite_an_extra_replica(swarm):
    await swarm.create("web", "--publish mode=host,published=81,target=80")
    assert (await rows(swarm, f"drain {HOME}"))["web"].note == "port 81 closes here"


async def create_built(swarm, *holders, flags=""):
    for node in holders:
        build(swarm, node, tag=BUILT)
    await swarm.create("web", f"--no-resolve-image --publish 81:80 {flags}", image=BUILT)


async def test_a_service_waits_for_the_only_node_with_its_image(swarm):
    await create_built(swarm, HOME)
    row = (await rows(swarm, f"drain {HOME}"))["web"]
    assert (row.after, row.note) == ("waits for node", "image only here; down meanwhile")
    await swarm.do(f"drain {HOME}")
    assert swarm.nodes("web") == []
    await swarm.do(f"activate {HOME}")
    assert swarm.nodes("web") == [HOME]


async def test_a_paused_node_still_holds_the_image(swarm):
    await create_built(swarm, HOME)
    swarm.set_node(HOME, Availability="pause")
    assert (await rows(swarm, f"drain {HOME}"))["web"].after == "waits for node"


async def test_an_older_build_on_the_other_nodes_is_no_place_to_go(swarm):
    for node, name, age in ((HOME, "new", 0), (MANAGER, "old", 900), (OTHER, "old", 900)):
        build(swarm, node, name, tag=BUILT, age=age)
    await swarm.create("built-web", f"--no-resolve-image --publish 81:80 {DOKPLOY}", image=BUILT)
    assert (await rows(swarm, f"drain {HOME}"))["built-web"].after == "waits for node"
    assert "would start an older build" in await warnings(swarm, "docker service scale built-web=3")


async def test_the_user_s_choice_wins_over_a_missing_image(swarm):
    await create_built(swarm, HOME)
    assert (await rows(swarm, f"drain --service web=surge {HOME}"))["web"].after == "extra replica"


@pytest.mark.parametrize(
    "line", ["docker service scale web=3", f"docker node update --availability drain {HOME}", f"drain {HOME}"]
)
async def test_plans_name_the_nodes_without_the_image_until_it_is_copied(swarm, line):
    await create_built(swarm, HOME, MANAGER)
    text = await warnings(swarm, line)
    assert f"web cannot start on {OTHER}" in text
    assert "dnet-tui copy-image web" in text
    await swarm.do("copy-image web")
    assert "copy-image" not in await warnings(swarm, line)


async def test_an_image_that_the_registry_has_needs_no_warning(swarm):
    build(swarm, HOME, tag="postgres:16")
    await swarm.create("web", "--no-resolve-image", image="postgres:16")
    assert "copy-image" not in await warnings(swarm, "docker service scale web=3")


async def test_a_missing_image_does_not_make_a_script_confirm(swarm):
    await create_built(swarm, HOME)
    assert (await swarm.plan("docker service scale web=3")).plan.risk_level is RiskLevel.NONE
