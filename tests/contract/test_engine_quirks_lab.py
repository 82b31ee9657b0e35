"""Changes that real engines mishandle unless dnet-tui takes care: a missing ``Placement``, an unfinished removal."""

import json
import subprocess
import sys

import pytest

from tests.lab.engine_api import wait_for
from tests.lab.images import BOX

pytestmark = pytest.mark.lab


def run(lab, line):
    command = (sys.executable, "-m", "dnet_tui", "-H", f"unix://{lab.manager.socket}", *line.split())
    result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
    return result.stdout + result.stderr


def running_nodes(lab, service):
    rows = lab.manager.docker("service", "ps", "--format", "{{.Node}} {{.DesiredState}} {{.CurrentState}}", service)
    return [row.split()[0] for row in rows.splitlines() if " Running Running" in row]


def create_without_placement(lab, name, failure_action):
    """Creates a service as API clients do, and returns the node of its task."""
    container = {"Image": BOX, "Command": ["sleep", "999"], "StopGracePeriod": 0}
    update = {"FailureAction": failure_action, "Monitor": 10**9 * (600 if failure_action == "rollback" else 1)}
    spec = {"Name": name, "TaskTemplate": {"ContainerSpec": container}, "UpdateConfig": update}
    lab.manager.api("POST", "/services/create", spec)
    wait_for(lambda: running_nodes(lab, name), "the task", 120, 0.3)
    return running_nodes(lab, name)[0]


def move(lab, name, node):
    run(lab, f"do --yes -- docker service update -d --constraint-add node.hostname!={node} {name}")
    wait_for(lambda: set(running_nodes(lab, name)) - {node}, "the moved task", 120, 0.3)


def test_the_manager_survives_a_rollback_to_a_spec_without_placement(lab):
    move(lab, "bare", create_without_placement(lab, "bare", "pause"))
    assert "rollback=previous" not in run(lab, "plan -- docker service rollback bare")  # that would ruin the lab
    assert "bare rolled back" in run(lab, "do --yes -- docker service rollback bare")
    assert lab.manager.api("GET", "/services/bare")["Spec"]["TaskTemplate"]["Placement"] == {}


def test_the_manager_survives_its_own_rollback(lab):
    move(lab, "auto", create_without_placement(lab, "auto", "rollback"))
    assert lab.manager.api("GET", "/services/auto")["PreviousSpec"]["TaskTemplate"]["Placement"] == {}
    node = lab.nodes[running_nodes(lab, "auto")[0]]
    node.docker("kill", *node.containers_of("auto"))
    wait_for(lambda: "PreviousSpec" not in lab.manager.api("GET", "/services/auto"), "the rollback", 120, 0.3)
    assert lab.manager.api("GET", "/services/auto")["Spec"]["TaskTemplate"]["Placement"] == {}


@pytest.mark.parametrize("role", ["manager", pytest.param("worker", marks=pytest.mark.slow)])
def test_a_deploy_right_after_a_removal(lab, tmp_path, role):
    # GIVEN a removed stack whose containers take a while to stop
    service = {"image": BOX, "entrypoint": ["sleep", "999"], "stop_grace_period": "8s"}
    service["deploy"] = {"mode": "global", "placement": {"constraints": [f"node.role=={role}"]}}
    file = tmp_path / "stack.yaml"
    file.write_text(json.dumps({"version": "3.8", "services": {"db": service}}))
    deploy = f"stack deploy --detach --resolve-image never -c {file} {role}"
    run(lab, f"do -- docker {deploy}")
    wait_for(lambda: running_nodes(lab, f"{role}_db"), "the task", 120, 0.3)
    file.write_text(file.read_text().replace('"8s"', '"0s"'))
    lab.manager.docker("stack", "rm", role)
    # WHEN it is deployed again at once
    run(lab, f"do -- docker {deploy}")
    # THEN its first tasks start
    wait_for(lambda: running_nodes(lab, f"{role}_db"), "the new task", 120, 0.3)
    assert not lab.manager.docker("service", "ps", "--format", "{{.Error}}", f"{role}_db").strip()
