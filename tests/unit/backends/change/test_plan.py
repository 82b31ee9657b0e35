"""Plans describe the effects and the danger level of a change."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from types import MappingProxyType

import pytest
from msgspec.structs import replace as changed

from backends.change.cli.environment import CommandEnvironment
from backends.change.effects import RiskLevel
from backends.change.plan import ConfirmationLevel, plan, preview
from backends.change.request import render
from backends.change.run.merging import _title
from backends.model import UpdateStatus
from tests.unit.backends.change.planned import planned, request_of
from tests.unit.backends.change.support import StandIn, command_environment
from tests.unit.backends.change.world import by_id, network, world


@pytest.mark.parametrize(
    ("line", "risk_level"),
    [
        ("service create --name new nginx", RiskLevel.NONE),
        ("service update --label-add a=b web", RiskLevel.NONE),
        ("service update --replicas 9 web", RiskLevel.NONE),
        ("service update --replicas 1 web", RiskLevel.STOPS),
        ("service update --env-add A=7 web", RiskLevel.STOPS),
        ("service update --force web", RiskLevel.STOPS),
        ("service update --rollback web", RiskLevel.STOPS),
        ("service rollback web", RiskLevel.STOPS),
        ("service scale web=3", RiskLevel.NONE),
        ("service scale web=1", RiskLevel.STOPS),
        ("service scale web=0", RiskLevel.LOSES),
        ("service update --replicas 0 web", RiskLevel.LOSES),
        ("service rm web", RiskLevel.LOSES),
        ("network create n", RiskLevel.NONE),
        ("network connect lonely box", RiskLevel.NONE),
        ("network disconnect blog box", RiskLevel.STOPS),
        ("network rm lonely", RiskLevel.LOSES),
        ("node update --availability active w1", RiskLevel.NONE),
        ("node update --label-add a=b w1", RiskLevel.NONE),
        ("node update --availability drain w2", RiskLevel.STOPS),
        ("node update --availability drain w1", RiskLevel.LOSES),
        ("node promote w1", RiskLevel.STOPS),
        ("node rm --force w2", RiskLevel.LOSES),
        ("swarm join-token worker", RiskLevel.NONE),
        ("swarm join-token --rotate worker", RiskLevel.LOSES),
        ("swarm update --task-history-limit 3", RiskLevel.NONE),
        ("swarm update --autolock", RiskLevel.STOPS),
        ("swarm ca --rotate", RiskLevel.LOSES),
        ("swarm leave --force", RiskLevel.LOSES),
        ("swarm init --force-new-cluster", RiskLevel.LOSES),
        ("secret rm db_pass", RiskLevel.LOSES),
    ],
)
def test_each_change_has_its_danger_level(line: str, risk_level: RiskLevel) -> None:
    # WHEN it is planned
    change_plan = planned(line)
    # THEN it has a danger level, a title and the equivalent command
    assert change_plan.risk_level is risk_level
    assert change_plan.title
    assert change_plan.command == render(request_of(line))
    assert all(message.endswith((".", ":")) or ": " in message for message in change_plan.lines)


@pytest.mark.parametrize("state", ["rollback_started", "rollback_paused", "rollback_completed"])
def test_rollback_of_a_rollback_has_a_caution(state) -> None:
    # GIVEN a service whose last change was rolled back
    snapshot = world()
    web = changed(snapshot.services["s-web"], update=UpdateStatus(state=state))
    snapshot = replace(snapshot, services=MappingProxyType({**snapshot.services, "s-web": web}))
    # WHEN it is to be rolled back once more
    change_plan = planned("service rollback web", snapshot)
    # THEN the plan warns that this reapplies the reverted change, and Cancel is the default
    assert "web was already rolled back; a second rollback undoes the first." in change_plan.cautions
    assert change_plan.risk_level is RiskLevel.LOSES


def test_create_plan_lists_nodes_networks_and_ports() -> None:
    # WHEN a service is planned
    change_plan = planned(
        "service create --name new --network app --replicas 2 -p 81:80 --constraint node.labels.disk==ssd shop/x:1"
    )
    assert change_plan.title == "Create service new"
    assert change_plan.lines == (
        "Starts 2 tasks of shop/x:1 as new.",
        "Joins network app (10.0.1.0/24), where it reaches db and web.",
        "Publishes port 81/tcp on every node.",
    )
    assert change_plan.facts[0] == ("nodes", "1 of 3 eligible: w1")
    assert change_plan.verdict is ConfirmationLevel.DO
    # and the exact requests, look-ups included
    assert [(r["method"], r["path"]) for r in change_plan.requests] == [
        ("GET", "/networks/app?scope=swarm"),
        ("GET", "/distribution/shop/x:1/json"),
        ("POST", "/services/create"),
    ]
    assert change_plan.requests[-1]["body"] is not None


def test_update_plan_lists_each_value_and_its_effect() -> None:
    # WHEN values are changed
    change_plan = planned("service update --env-add A=7 --env-add NEW=x --label-rm tier --update-delay 9s web")
    # THEN each is named with both values, and whether tasks restart
    assert "env A: 1 → 7." in change_plan.lines
    assert "env NEW is added: x." in change_plan.lines
    assert "label tier is removed (was front)." in change_plan.lines
    assert "Restarts the 2 tasks of web, one at a time, stopping the old one first." in change_plan.lines
    effects = {value.label: value.effect.value for value in change_plan.values}
    assert effects["env A"] == "restarts tasks"
    assert effects["label tier"] == "keeps tasks"
    assert effects["update delay"] == "keeps tasks"


def test_no_op_update_is_reported() -> None:
    assert planned("service update --env-rm NOSUCH web").lines == ("Nothing changes.", "No task restarts.")


@pytest.mark.parametrize(
    ("arguments", "is_noted"), [("--label-add a=b db", True), ("--force db", False), ("--label-add a=b web", False)]
)
def test_update_of_a_stacks_service_says_that_a_deploy_can_revert_it(arguments: str, is_noted: bool) -> None:
    assert ("stack" in dict(planned(f"service update {arguments}").facts)) == is_noted


def test_flags_the_cli_ignores_are_warnings() -> None:
    # WHEN a flag is given that docker service update ignores
    change_plan = planned("service update --health-start-interval 2s --log-opt a=b web")
    # THEN the plan says so
    assert any("--health-start-interval has no effect" in text for text in change_plan.warnings)
    assert any("--log-opt has no effect" in text for text in change_plan.warnings)


def test_unresolvable_image_is_a_warning() -> None:
    # WHEN the registry refuses
    change_plan = planned("service create nginx", registry="refused")
    # THEN the plan goes on without a digest and says so
    assert any("could not be accessed on a registry" in text for text in change_plan.warnings)
    assert change_plan.requests[-1]["method"] == "POST"


def test_a_plan_with_errors_is_refused_and_still_shows_its_requests() -> None:
    # WHEN a port is taken
    change_plan = planned("service create -p 8080:80 nginx")
    # THEN the plan is refused unless overridden, and still lists its requests
    assert change_plan.verdict is ConfirmationLevel.REFUSE
    assert change_plan.errors[0].flag == "publish"
    assert change_plan.errors[0].suggestion == "8081 is free"
    assert len(change_plan.requests) == 2


def test_compile_error_gives_no_plan() -> None:
    # WHEN a secret is missing
    request = request_of("service create --secret missing_key nginx")
    result = asyncio.run(plan(request, world(), StandIn(), env=command_environment({})))
    # THEN its error is at the flag
    assert isinstance(result, tuple)
    assert (result[0].flag, result[0].message) == ("secret", "secret not found: missing_key")


def test_preview_sends_no_requests() -> None:
    # WHEN a request is previewed, as a form does on every key press
    change_plan = preview(
        request_of("service create --name web -p 8080:80 nginx"), world(), env=CommandEnvironment(environ={})
    )
    # THEN it has findings and a description, and nothing is sent
    assert change_plan.compiled is None
    assert change_plan.requests == []
    assert {finding.flag for finding in change_plan.errors} == {"name", "publish"}
    assert change_plan.lines


# -- networks ----------------------------------------------------------------------------------------------------


def test_prune_lists_removed_and_kept_networks() -> None:
    # GIVEN an unused network, and one that only a stopped container uses
    snapshot = world()
    idle = network("n-idle", "172.19.0.0/16", driver="bridge", scope="local", node_id="mgr", created=1.0)
    snapshot = replace(snapshot, networks=by_id(*snapshot.networks.values(), idle))
    # WHEN a prune is planned
    change_plan = planned("network prune -f", snapshot)
    # THEN the stopped container counts as a user, and unused networks are removed one by one
    assert "Removes idle (bridge)." in change_plan.lines
    assert "Removes broken (overlay)." in change_plan.lines
    assert any(line.startswith("Keeps lonely (overlay), old (stopped) needs it.") for line in change_plan.lines)
    assert "Keeps app (overlay), used by db and web." in change_plan.lines
    assert [(step.method, step.path) for step in change_plan.steps] == [
        ("DELETE", "/networks/n-broken"),
        ("DELETE", "/networks/n-idle"),
    ]
    assert change_plan.risk_level is RiskLevel.LOSES


@pytest.mark.parametrize(
    ("filters", "goes"),
    [
        ("--filter until=1h", ["idle"]),
        ("--filter until=1700000000000", ["idle", "young"]),
        ("--filter label=a", ["young"]),
        ("--filter label!=a", ["idle"]),
        ("--filter label=a=2", []),
    ],
)
def test_a_prune_obeys_its_filters(filters: str, goes: list[str]) -> None:
    # GIVEN an old network, and a young one with a label
    old = network("n-idle", driver="bridge", scope="local", node_id="mgr", created=1.0)
    young = network(
        "n-young", driver="bridge", scope="local", node_id="mgr", created=1_700_000_000.0 - 60, labels={"a": "1"}
    )
    # WHEN a prune is filtered THEN only the matching networks are removed
    change_plan = planned(f"network prune {filters}", world(networks=by_id(old, young)))
    assert [step.path.rpartition("-")[2] for step in change_plan.steps] == goes


def test_network_rm_lists_its_users() -> None:
    change_plan = planned("network rm app")
    assert change_plan.lines == ("app is used by db and web.",)
    assert change_plan.verdict is ConfirmationLevel.REFUSE


def test_network_rm_plan_shows_purpose_and_node() -> None:
    # GIVEN docker_gwbridge, the ingress network, and a network on another node
    gateway = network("gw", name="docker_gwbridge", driver="bridge", scope="local", node_id="mgr")
    mesh = network("mesh", name="ingress", driver="overlay", scope="swarm", ingress=True)
    far = network("far", driver="bridge", scope="local", node_id="w2")
    snapshot = world(networks=by_id(gateway, mesh, far))
    # WHEN their removal is planned THEN the plan shows what needs them and where they are
    change_plan = planned("network rm docker_gwbridge", snapshot)
    assert change_plan.title == "Remove network docker_gwbridge on mgr"
    assert (
        "Containers on mgr that are on overlay networks use docker_gwbridge for external traffic." in change_plan.lines
    )
    assert (
        "Ports published through the routing mesh stop responding on every node."
        in planned("network rm ingress", snapshot).lines
    )
    change_plan = planned("network rm far", snapshot)
    assert change_plan.title == "Remove network far on w2"
    assert "It is local to w2: networks with the same name on other nodes are not affected." in change_plan.lines


@pytest.mark.parametrize(
    ("line", "title"),
    [
        ("service update --force web", "Restart 2 services"),
        ("node update --availability drain w2", "Drain 2 nodes"),
        ("node promote w2", "Promote 2 nodes"),
        ("network rm lonely", "Remove 2 networks"),
        ("swarm update --autolock", "2 changes"),
    ],
)
def test_title_of_a_batch_does_not_depend_on_its_parts_titles(line, title):
    assert _title([replace(planned(line), title="reworded")] * 2) == title
