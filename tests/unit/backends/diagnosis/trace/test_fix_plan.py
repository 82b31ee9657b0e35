"""How each kind of suggested fix is run, or why it is not."""

from __future__ import annotations

import pytest

from backends.change.request import render
from backends.diagnosis.faults.fault import FaultCause, NetworkFault
from backends.diagnosis.faults.fix_plan import DockerFix, IncompleteFix, ShellFix, plan_fix
from tests.tui.stage import live
from tests.unit.backends.change.world import by_id, node, world


def planned(fix: str, on: str = "") -> DockerFix | IncompleteFix | ShellFix | str:
    return plan_fix(NetworkFault(FaultCause.FIREWALL, "", fix=fix, fix_on=on), live())


def shell(fix: str, on: str = "worker-1") -> ShellFix:
    result = planned(fix, on)
    assert isinstance(result, ShellFix)
    assert (result.command, result.node) == (fix, on)
    return result


def test_docker_commands_go_to_the_node_of_the_fix_and_service_commands_to_the_manager() -> None:
    fix = planned("docker restart nginx; docker service update --force web", "worker-1")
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
    assert planned(fix) == IncompleteFix(fix, (word,))


@pytest.mark.parametrize(
    ("fix", "on", "reason"),
    [
        ("", "", "no command"),
        ("docker swarm leave; docker swarm join --token TOKEN MANAGER:2377", "worker-1", "TOKEN and MANAGER"),
        ("ufw allow 4789/udp", "each of them", "not a single known node"),
        ("ufw allow 4789/udp", "removed-node", "not a single known node"),
        ("ufw allow 4789/udp", "", "the node for this fix is not known"),
        ("ufw allow 'x", "worker-1", "not a complete shell command"),
    ],
)
def test_fix_that_cannot_run_says_why(fix: str, on: str, reason: str) -> None:
    result = planned(fix, on)
    assert isinstance(result, str)
    assert reason in result


def test_variable_named_like_a_placeholder_is_none() -> None:
    assert isinstance(planned("docker service update --env-add PORT=80 --env-add DB_HOST=db web"), DockerFix)


def test_side_effect_of_a_fix_is_a_warning_of_its_plan() -> None:
    fault = NetworkFault(FaultCause.MTU, "", fix="systemctl restart docker", fix_on="worker-1", fix_warning="Mind.")
    fix = plan_fix(fault, live())
    assert isinstance(fix, ShellFix)
    assert fix.warnings[0] == "Mind."


def test_comment_of_a_rule_does_not_change_the_plan() -> None:
    fix = shell("iptables -D INPUT -m comment --comment 'NETWORK ; systemctl restart docker' -j DROP")
    assert not fix.stops_engine
    assert [text.split()[0] for text in fix.effects] == ["Deletes"]


def test_unknown_program_has_no_predicted_effect() -> None:
    assert shell("wg set wg0 fwmark 0").effects == ("dnet-tui cannot predict the effect of wg.",)


def test_engine_restart_warns_of_the_connection_and_the_quorum() -> None:
    worker, manager = shell("systemctl restart docker"), shell("systemctl restart docker; ufw reload", "manager-1")
    assert any("loses its connection" in text for text in worker.warnings)
    assert (worker.stops_engine, worker.loses_quorum, worker.continues_after_stop) == (True, False, False)
    assert (manager.stops_engine, manager.loses_quorum, manager.continues_after_stop) == (True, True, True)


@pytest.mark.parametrize(
    ("up", "down", "lost"), [(1, 0, True), (2, 0, True), (3, 0, False), (2, 1, True), (4, 1, False)]
)
def test_restart_of_a_manager_loses_the_quorum_if_no_failure_is_tolerated(up: int, down: int, lost: bool) -> None:
    states = ["reachable"] * up + ["unreachable"] * down
    nodes = by_id(*(node(f"m{at}", manager=True, reachability=state) for at, state in enumerate(states)))
    fix = plan_fix(NetworkFault(FaultCause.MTU, "", fix="systemctl restart docker", fix_on="m0"), world(nodes=nodes))
    assert isinstance(fix, ShellFix)
    assert fix.loses_quorum == any("quorum" in text for text in fix.warnings) == lost


def test_second_restart_needs_a_shell_that_outlives_the_first() -> None:
    assert shell("systemctl stop docker; systemctl restart docker").continues_after_stop
