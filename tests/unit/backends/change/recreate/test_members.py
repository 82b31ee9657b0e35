"""How ``update-network`` treats each kind of service and standalone container."""

from unittest.mock import AsyncMock, Mock

import pytest

from backends.change.line import parse_line
from backends.change.recreate import containers
from backends.change.recreate.attachments import moved
from backends.change.recreate.plan import summary
from backends.change.recreate.state import MemberContainer
from backends.model import EMPTY, Ipam, IpamConfig, Network
from backends.util.errors import BackendError
from tests.unit.backends.change.recreate import test_update
from tests.unit.backends.change.recreate.test_update import UPDATE, attach, crash_without_successor, docker
from tests.unit.backends.change.small_swarm import HOME, MANAGER, OTHER, TABLES
from tui.headless.plan import plan_rows

swarm, shop, trace = test_update.swarm, test_update.shop, test_update.trace
BACK = Network(id="n1", name="back", ipam=Ipam(configs=(IpamConfig(subnet="10.9.0.0/24"),)))


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        ("", ("2 restarts", "down each time")),
        ("--update-order start-first", ("4 rolling updates", "1 stays up")),
        ("--update-order start-first --label dnet-tui.singleton=true", ("2 restarts", "down each time")),
        (f"--replicas 2 {TABLES}", ("2 restarts", "down each time; keeps its data")),
    ],
)
async def test_a_service_rolls_only_if_that_keeps_it_up_and_with_its_data(swarm, trace, flags, expected):
    await docker(swarm, "network create -d overlay back")
    await swarm.create("app", f"--network back {flags}")
    (row,) = (await swarm.plan(UPDATE)).plan.rows
    assert (row.after, row.note) == expected


async def test_each_replica_returns_to_its_own_volume(swarm, trace):
    await docker(swarm, "network create -d overlay back")
    await swarm.create("db", "--network back --mount 'src=tables{{.Task.Slot}},dst=/db'")
    swarm.scale("db", 2)
    state = (await swarm.plan(UPDATE)).compiled.procedure
    home, other = (swarm.world.hosts[name].node_id for name in (HOME, OTHER))
    assert state.stopping.services[0].homes == (home, other)
    assert state.volumes == {home: ("tables1",), other: ("tables2",)}


async def test_a_database_without_a_task_is_refused_if_it_ran_on_two_nodes(swarm, trace):
    await docker(swarm, "network create -d overlay back")
    await swarm.create_db("--network back --restart-delay 1h")
    swarm.scale("db", 2)
    crash_without_successor(swarm)
    assert "it is unknown which node has its data" in await swarm.refusal(UPDATE)


def test_a_service_that_has_left_the_network_is_not_rewritten():
    spec = {"TaskTemplate": {}, "Networks": [{"Target": "front"}]}
    assert moved(spec, BACK, Network(id="n2", name="temporary")) == spec


async def test_the_plan_lists_a_container_as_one_and_keeps_its_network_attachable(swarm, shop):
    attach(swarm, "tool")
    rows = [" ".join(row.split()) for row in plan_rows((await swarm.plan(UPDATE)).plan)]
    assert f"container tool running reconnected twice standalone, on {MANAGER}; open connections break" in rows
    assert "Only an attachable network can have tool" in await swarm.refusal("update-network --attachable=false back")


@pytest.mark.parametrize(("is_running", "kept"), [(True, ()), (False, ("10.9.0.7",))])
def test_only_a_stopped_container_tells_whether_its_address_is_fixed(is_running, kept):
    container = MemberContainer(id="c", name="tool", node="n", is_running=is_running, fixed_addresses=("10.9.0.7",))
    assert containers.without_guesses(container, ()).fixed_addresses == kept


@pytest.mark.parametrize(("addresses", "attempts"), [((), 1), (("10.9.0.7",), 2)])
async def test_a_connect_is_tried_again_only_without_its_fixed_address(addresses, attempts):
    run = Mock(send=AsyncMock(side_effect=BackendError("refused")))
    with pytest.raises(BackendError, match="refused"):
        await containers._connect(run, MemberContainer(id="c", name="tool", node="n", fixed_addresses=addresses), BACK)
    assert run.send.await_count == attempts


def test_a_command_that_is_still_being_typed_has_a_summary():
    assert "Its members move" in summary(parse_line(f"dnet-tui {UPDATE}"), EMPTY, None).main[0]
