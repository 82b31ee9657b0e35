"""The cached detail pane of the container list follows everything that it shows."""

from __future__ import annotations

from dataclasses import replace

from msgspec.structs import replace as changed

from backends.model import Link, LinkState, PublishedPort
from backends.model.load import ID_LENGTH, Load, NodeLoad
from tests.unit.tui.views.tables.tables_world import render_context, world
from tui.views.details.container import container_detail, container_pane


def test_a_change_of_another_container_keeps_the_pane() -> None:
    s = world()
    container = next(iter(s.containers.values()))
    later = replace(s, containers={container.id: container})
    assert container_pane(container, render_context(s), 50) is container_pane(container, render_context(later), 50)


def test_the_pane_follows_each_of_its_inputs() -> None:
    # GIVEN a replica on another node
    s = world()
    local = next(one for one in s.containers.values() if one.task_id in s.tasks and one.state == "running")
    container = changed(local, node_id="id-worker-1")
    s = replace(s, containers={container.id: container})
    ctx = render_context(s)
    task, service, node = s.tasks[container.task_id], s.services[container.service_id], s.nodes[container.node_id]
    load = NodeLoad(at=1.0, containers={container.id[:ID_LENGTH]: Load(cpu=50.0)})
    snapshots = (
        replace(s, tasks={task.id: changed(task, slot=77)}),
        replace(s, services={service.id: changed(service, ports=(PublishedPort(target=7, published=77),))}),
        replace(s, nodes={node.id: changed(node, address="192.0.2.7")}),
        replace(s, links={node.id: Link(endpoint="", state=LinkState.CONNECTING)}),
        replace(s, load={node.id: load}),
    )
    contexts = (*map(render_context, snapshots), replace(ctx, now=ctx.now + 1e7), replace(ctx, keys={"c": "C"}))
    cases = [(container, one, 50) for one in contexts]
    for case in (*cases, (changed(container, state="paused"), ctx, 50), (container, ctx, 30)):
        before = container_pane(container, ctx, 50)
        # WHEN one input changes THEN the pane is rendered again
        assert container_pane(*case) == container_detail(*case) != before


def test_the_pane_shows_the_command_once_it_has_loaded() -> None:
    ctx = render_context()
    container = next(one for one in ctx.snapshot.containers.values() if not one.service_id)
    assert container_pane(container, ctx, 50).command == ""
    loaded = replace(ctx, commands={container.key: ("docker run a", "")})
    assert container_pane(container, loaded, 50).command == "docker run a"
