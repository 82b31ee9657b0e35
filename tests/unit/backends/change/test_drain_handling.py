"""How a drain treats each service."""

from dataclasses import replace

from backends.change.maintenance.handling import Method, handlings
from backends.model import Node, Service, Snapshot, Task


def test_a_service_whose_only_task_has_just_failed_has_its_home_there():
    nodes = {id: Node(id=id, hostname=id, state="ready", availability="active") for id in "ab"}
    failed = Task(id="t", service_id="s", slot=1, node_id="a", state="failed", desired_state="running")
    snapshot = Snapshot(nodes=nodes, services={"s": Service(id="s", name="web", replicas=1)}, tasks={"t": failed})
    (plan,) = handlings(nodes["a"], snapshot, {}, {})
    assert plan.homes == ("a",)
    # AND it need not run afterwards, unless the drain has added a replica
    assert (plan.expected, replace(plan, method=Method.SURGE).expected) == (0, 1)
