"""Where an edited service can run."""

from backends.model import Node, PublishedPort, Service, Snapshot, Task
from backends.state.placement import placement, placement_after_update


def test_a_service_does_not_block_its_own_host_port():
    web = Service(id="s", name="web", ports=(PublishedPort(published=80, target=80, mode="host"),))
    node = Node(id="n", hostname="n", state="ready", availability="active")
    task = Task(id="t", service_id="s", node_id="n", state="running", desired_state="running")
    snapshot = Snapshot(services={"s": web}, nodes={"n": node}, tasks={"t": task})
    assert (placement(web, snapshot).fitting, placement_after_update(web, snapshot).fitting) == ((), (node,))
