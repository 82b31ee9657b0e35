"""How each kind of suggested fix is run, or why it is not."""

from __future__ import annotations

import shlex

import pytest

from backends.change.request import render
from backends.diagnosis.faults.fix_plan import DockerFix, IncompleteFix, ShellFix, plan_fix
from backends.diagnosis.faults.peers import wrong_advertise_address
from backends.diagnosis.faults.view import NetworkState
from backends.diagnosis.firewall.fixes import delete_command
from backends.diagnosis.firewall.ruleset import Chain, FirewallRule
from backends.diagnosis.fix import EACH_NODE, NO_FIX, Fix, FixEffect
from tests.tui.stage import live
from tests.unit.backends.change.world import by_id, node, world

OPEN_PORT = Fix.of(FixEffect.UFW, "ufw allow 4789/udp")
RESTART = Fix.of(FixEffect.STOP_ENGINE, "systemctl restart docker")
NGINX = Fix.of(FixEffect.DOCKER, "docker restart nginx")
REJOIN = wrong_advertise_address(NetworkState(world()), "", "", "").fix


def planned(fix: Fix, on: str = "") -> DockerFix | IncompleteFix | ShellFix | str:
    return plan_fix(fix.on(on), live())


def shell(fix: Fix, on: str = "worker-1") -> ShellFix:
    result = planned(fix, on)
    assert isinstance(result, ShellFix)
    assert (result.command, result.node) == (str(fix), on)
    return result


def test_docker_commands_go_to_the_node_of_the_fix_and_service_commands_to_the_manager() -> None:
    fix = planned(Fix.chain(NGINX, Fix.of(FixEffect.REPLACE_TASKS, "docker service update --force web")), "worker-1")
    assert isinstance(fix, DockerFix)
    assert [one.node for one in fix.requests] == ["worker-1", ""]
    assert render(fix.requests[1]) == "docker service update --force web"


@pytest.mark.parametrize(
    ("fix", "word"),
    [
        ("docker service update --network-add NETWORK web", "NETWORK"),
        ("docker service update --publish-add 80 SERVICE", "SERVICE"),
        ("docker network create -d overlay NETWORK-1400", "NETWORK"),
        ("docker service update --dns-add ADDRESS", "ADDRESS"),
        ("docker network create -d overlay --subnet ANOTHER back-2", "ANOTHER"),
        ("docker service update --label-add 'caddy.reverse_proxy={{upstreams PORT}}' web", "PORT"),
    ],
)
def test_placeholder_has_to_be_replaced(fix: str, word: str) -> None:
    assert planned(Fix.of(FixEffect.SWARM, fix, placeholders=(word,))) == IncompleteFix(fix, (word,))


@pytest.mark.parametrize(
    ("fix", "on", "reason"),
    [
        (NO_FIX, "", "no command"),
        (REJOIN, "worker-1", "TOKEN and MANAGER"),
        (OPEN_PORT, EACH_NODE, "not a single known node"),
        (OPEN_PORT, "removed-node", "not a single known node"),
        (OPEN_PORT, "", "the node for this fix is not known"),
        (Fix.of(FixEffect.UFW, "ufw allow PORT", placeholders=("PORT",)).inside("nsenter"), "worker-1", "for PORT"),
    ],
)
def test_fix_that_cannot_run_says_why(fix: Fix, on: str, reason: str) -> None:
    result = planned(fix, on)
    assert isinstance(result, str)
    assert reason in result


def test_variable_named_like_a_placeholder_is_none() -> None:
    fix = Fix.of(FixEffect.REPLACE_TASKS, "docker service update --env-add PORT=80 --env-add DB_HOST=db web")
    assert isinstance(planned(fix), DockerFix)


def test_side_effect_of_a_fix_is_a_warning_of_its_plan() -> None:
    assert shell(RESTART.warned("Mind.")).warnings[0] == "Mind."


def test_comment_of_a_rule_does_not_change_the_plan() -> None:
    rule = FirewallRule('-m comment --comment "NETWORK\'s ; systemctl restart docker" -j DROP')
    fix = shell(delete_command(Chain("iptables", "ip", "filter", "INPUT", {}), rule))
    assert shlex.split(fix.command)[-3] == "NETWORK's ; systemctl restart docker"
    assert not fix.stops_engine
    assert [text.split()[0] for text in fix.effects] == ["Deletes"]


@pytest.mark.parametrize("fix", [Fix.of(FixEffect.DOCKER, "docker unknown"), NGINX.branch("||", NGINX)], ids=str)
def test_docker_command_that_needs_a_shell_has_no_predicted_effect(fix: Fix) -> None:
    assert (shell(fix).effects, shell(fix).changes_docker) == (("dnet-tui cannot predict the effect of docker.",), True)


def test_engine_restart_warns_of_the_connection_and_the_quorum() -> None:
    worker, manager = shell(RESTART), shell(Fix.chain(RESTART, OPEN_PORT), "manager-1")
    assert any("loses its connection" in text for text in worker.warnings)
    assert (worker.stops_engine, worker.loses_quorum, worker.continues_after_stop) == (True, False, False)
    assert (manager.stops_engine, manager.loses_quorum, manager.continues_after_stop) == (True, True, True)


@pytest.mark.parametrize(
    ("up", "down", "lost"), [(1, 0, True), (2, 0, True), (3, 0, False), (2, 1, True), (4, 1, False)]
)
def test_restart_of_a_manager_loses_the_quorum_if_no_failure_is_tolerated(up: int, down: int, lost: bool) -> None:
    states = ["reachable"] * up + ["unreachable"] * down
    nodes = by_id(*(node(f"m{at}", manager=True, reachability=state) for at, state in enumerate(states)))
    fix = plan_fix(RESTART.on("m0"), world(nodes=nodes))
    assert isinstance(fix, ShellFix)
    assert fix.loses_quorum == any("quorum" in text for text in fix.warnings) == lost


def test_second_restart_needs_a_shell_that_outlives_the_first() -> None:
    assert shell(Fix.chain(RESTART, RESTART)).continues_after_stop
    assert shell(RESTART.branch("&&", OPEN_PORT).inside("nsenter")).continues_after_stop
