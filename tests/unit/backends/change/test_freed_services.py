"""A change that lets a service run away from its data says so."""

from dataclasses import replace

import pytest
from msgspec.structs import replace as changed

from backends.change.steps import ApiCall
from backends.model import EngineInfo, Volume
from backends.operations.joining.checks import CheckState, PreflightResults, evaluate
from backends.state.findings import data_findings
from tests.unit.backends.change.test_data_hazards import DATA, FLOATS, GLOBAL, NFS, NONE, READER, STOPS, Swarm, spec
from tests.unit.backends.change.world import by_id
from tui.views.details.machines.join import invitation_rows
from tui.views.details.machines.tokens import RevealedToken
from tui.views.render import RenderContext

MANAGER, WORKER, LABELLED = "node.role==manager", "node.role==worker", "node.labels.db==1"


def constrained(*constraints, mount=DATA, **more):
    result = spec(mount, **more)
    result["TaskTemplate"]["Placement"]["Constraints"] = [*constraints]
    return result


def swarm_with(body, home="w1", **nodes):
    swarm = Swarm(home, options={"type": "nfs"} if body == constrained(LABELLED, mount=NFS) else None)
    old = swarm.running(body, home).snapshot
    swarm.snapshot = replace(old, nodes={id: changed(node, **nodes.get(id, {})) for id, node in old.nodes.items()})
    return swarm


def update(node, **body):
    return ApiCall("POST", f"/nodes/{node}/update", body=body)


def floats(swarm, write):
    return [(effect.service, effect.node) for effect in swarm.effects(write) if effect.action == "float"]


@pytest.mark.parametrize(
    ("constraint", "home", "nodes", "write"),
    [
        (MANAGER, "mgr", {}, update("w2", Role="manager")),
        (WORKER, "w1", {"w2": {"role": "manager"}}, update("w2", Role="worker")),
        (LABELLED, "w1", {"w1": {"labels": {"db": "1"}}}, update("w2", Labels={"db": "1"})),
        ("node.labels.db!=0", "w1", {"w2": {"labels": {"db": "0"}}}, update("w2", Labels={})),
        (WORKER, "w1", {"w2": {"availability": "drain"}}, update("w2", Availability="active")),
    ],
)
def test_a_node_change_names_the_service_and_the_node(constraint, home, nodes, write):
    assert floats(swarm_with(constrained(constraint), home, **nodes), write) == [("db", "w2")]


def test_it_is_only_a_warning():
    swarm = swarm_with(constrained(LABELLED), w1={"labels": {"db": "1"}})
    swarm.check(update("w2", Labels={"db": "1"}), NONE, "db may then start on w2, without the data in data.")


@pytest.mark.parametrize("more", [{"mount": NFS}, {"mount": READER}, {"mount": None}, GLOBAL])
def test_a_service_without_local_data_is_not_named(more):
    swarm = swarm_with(constrained(LABELLED, **more), w1={"labels": {"db": "1"}})
    assert floats(swarm, update("w2", Labels={"db": "1"})) == []


@pytest.mark.parametrize(
    ("constraints", "node"), [((), "w2"), ((WORKER,), "w1"), ((WORKER, "node.hostname==w1"), "w2")]
)
def test_an_activation_that_frees_nothing(constraints, node):
    # The service could leave before, gets its own node back, or is pinned.
    swarm = swarm_with(constrained(*constraints), **{node: {"availability": "pause"}})
    assert floats(swarm, update(node, Availability="active")) == []


def test_a_looser_constraint_counts_even_if_it_allowed_several_nodes():
    swarm_with(constrained(WORKER)).check(constrained(), NONE, FLOATS)
    swarm_with(constrained()).check(constrained(WORKER), NONE)
    swarm_with(constrained(WORKER)).check(constrained(image="b"), STOPS, "db may start on another node")


@pytest.mark.parametrize(("role", "warns"), [("manager", True), ("worker", False)])
def test_a_joining_machine(role, warns):
    snapshot = swarm_with(constrained(MANAGER), "mgr").snapshot
    checks = evaluate(PreflightResults(engine=EngineInfo(name="m2")), role, snapshot)
    found = [
        (each.state, each.message.split()[0], each.message.split("run ")[-1]) for each in checks if each.id == "data"
    ]
    assert found == [(CheckState.WARN, "db", "dnet-tui do --pin-data -- docker service update db")] * warns


@pytest.mark.parametrize(
    ("constraints", "role", "is_reported"),
    [
        ((MANAGER,), "manager", True),
        ((MANAGER,), "worker", False),
        ((MANAGER, "node.hostname==mgr"), "manager", False),
        (("node.hostname!=w1",), "manager", False),
    ],
)
def test_check_reports_a_constraint_that_no_longer_holds_a_service(constraints, role, is_reported):
    snapshot = swarm_with(constrained(*constraints), "mgr", w2={"role": role}).snapshot
    found = data_findings(replace(snapshot, volumes=by_id(Volume(name="data", node_id="mgr"))))
    assert [(each.name, each.severity) for each in found] == [("db", "warn")] * is_reported


def test_the_page_with_the_join_command_warns_too():
    ctx = RenderContext(swarm_with(constrained(MANAGER), "mgr").snapshot, 0.0)
    rows = invitation_rows("manager", RevealedToken(), (), ctx, 120, brief=False)
    assert "db may then start on the new node" in "".join(text for row in rows for text, _ in row)
