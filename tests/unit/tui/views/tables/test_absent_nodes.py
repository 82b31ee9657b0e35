"""What lists say and count while a node is down, or its login waits for the user."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from backends.model import Kind
from backends.model.access.status import NodeAccessStatus, SshObstacle, SshStep
from backends.state.traffic.flow import NO_RESPONSE_YET, Traffic
from tests.unit.tui.views.tables.tables_world import render_context, world
from tui.text.span import plain
from tui.views.details.stack.stack import stack_tasks
from tui.views.locations import Location
from tui.views.tables.network.traffic import TRAFFIC
from tui.views.tables.unconnected import unconnected_rows


def test_a_stack_does_not_count_a_replaced_task_on_a_down_node() -> None:
    # GIVEN a replica whose previous task was last seen running on a node that is down
    before = world()
    stack = before.stacks["shop"]
    services = {id for id, service in before.services.items() if service.stack == stack.name}
    task = next(one for one in before.tasks.values() if one.service_id in services and one.is_up)
    lost = replace(task, id="lost", node_id="id-worker-5", desired_state="shutdown", created=1.0)
    ctx = render_context(world(tasks={**before.tasks, lost.id: lost}))
    # THEN only the count for scripts includes it
    running, desired = stack_tasks(stack, render_context(before))
    assert stack_tasks(stack, ctx) == (running, desired)
    assert stack_tasks(stack, ctx, as_docker=True) == (running + 1, desired)


@pytest.mark.parametrize(
    ("other", "note"),
    [("worker-5", "? down, so not connected: worker-5"), ("worker-1", "? not connected yet: worker-1")],
)
def test_only_a_node_that_is_up_is_expected_to_connect(other: str, note: str) -> None:
    nodes = {id: node for id, node in world().nodes.items() if id in (world().node_id, f"id-{other}")}
    ctx = render_context(world(nodes=nodes, links={}), ssh_enabled=True)
    assert [plain(row) for row in unconnected_rows(ctx, Location("containers"), Kind.CONTAINER, 80)] == [note]


@pytest.mark.parametrize(
    ("obstacle", "title"),
    [(None, "Querying the nodes."), (SshObstacle(SshStep.KEY, "no SSH key"), "Cannot read connections on any node.")],
)
def test_traffic_does_not_wait_for_a_node_without_an_ssh_key(obstacle: SshObstacle | None, title: str) -> None:
    traffic = Traffic(missing=(("id-worker-1", NO_RESPONSE_YET),))
    ctx = render_context(traffic=lambda _: traffic, access_status={"id-worker-1": NodeAccessStatus(obstacle=obstacle)})
    assert TRAFFIC.empty_override(ctx)[0] == title
