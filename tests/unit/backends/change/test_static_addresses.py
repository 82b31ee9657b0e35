"""Static addresses of new containers, and the messages when the engine refuses a network or an address."""

from __future__ import annotations

from dataclasses import replace

import pytest
from msgspec import structs

from backends.change.cli.environment import CommandEnvironment
from backends.change.diagnostic import DiagnosticLevel
from backends.change.plan import Plan, check, plan, preview
from backends.change.run.outcome import OutcomeState
from backends.change.run.send import send
from backends.change.steps import filters, query
from backends.model import Attachment, Container, Ipam, IpamConfig, Snapshot
from backends.util.errors import ApiError, Disconnected
from tests.unit.backends.change.planned import request_of
from tests.unit.backends.change.scripted import NoWait, Scripted, compiled_line
from tests.unit.backends.change.world import by_id, world

ERROR, WARNING = DiagnosticLevel.ERROR, DiagnosticLevel.WARNING
_OF_TASK = {"com.docker.swarm.task.id": "t-x", "com.docker.swarm.service.id": "s-x"}


def _world() -> Snapshot:
    """``app`` is attachable, ``blog`` reports no gateway, and a task of a removed service is still stopping."""
    base = world()
    app = structs.replace(base.networks["n-app"], attachable=True)
    blog = structs.replace(base.networks["n-blog"], ipam=Ipam(configs=(IpamConfig(subnet="172.18.0.0/16"),)))
    attachment = Attachment(network="app", network_id="n-app", ipv4="10.0.1.9")
    stopping = Container(id="c-x", name="x.1", node_id="mgr", state="running", labels=_OF_TASK, networks=(attachment,))
    return replace(
        base, networks={**base.networks, **by_id(app, blog)}, containers={**base.containers, **by_id(stopping)}
    )


@pytest.mark.parametrize(
    ("line", "message", "in_script"),
    [
        ("run --network app --ip 10.0.1.3 x", "10.0.1.3 (web.1 on mgr)", ERROR),
        ("run --network lonely --network name=app,ip=10.0.1.2 x", "(the virtual IP of web)", ERROR),
        ("run --network blog --ip 172.18.0.2 x", "(box on mgr)", ERROR),
        ("create --network app --ip 10.0.1.3 x", "(web.1 on mgr)", WARNING),
        ("run --network app --ip 10.0.1.9 x", "(x.1 on mgr)", WARNING),
        ("run --network blog --ip 172.18.0.1 x", "(the gateway)", WARNING),
        ("run --network app --ip 10.9.9.9 x", "is not in 10.0.1.0/24", WARNING),
        ("network create --subnet 10.7.0.0/24 --gateway 10.7.0.1 --aux-address a=10.7.0.1 n", "(the gateway)", WARNING),
    ],
)
def test_a_script_is_refused_only_if_it_would_fail(line: str, message: str, in_script: DiagnosticLevel) -> None:
    for is_script, severity in ((False, ERROR), (True, in_script)):
        found = check(request_of(line), _world(), env=CommandEnvironment(environ={}, is_script=is_script))
        assert [finding.severity for finding in found if message in finding.message] == [severity]


def test_the_address_applies_to_the_first_network_only() -> None:
    assert check(request_of("run --network lonely --network app --ip 10.0.2.3 x"), _world()) == ()


@pytest.mark.parametrize(
    ("address", "holder"),
    [
        ("10.0.1.20", "web.2 on w1"),
        ("10.0.1.21", "the load balancer on w1"),
        ("10.0.1.22", "solo"),
        ("10.0.1.23", ""),
        ("10.0.1.24", "a container on w2"),
    ],
)
async def test_planning_asks_the_nodes_who_has_the_address(address: str, holder: str) -> None:
    # GIVEN a task, a load balancer, a container and a stopping task, none of which is in the snapshot
    manager, worker = Scripted(), Scripted()
    attachments = [{"Network": {"ID": "n-app"}, "Addresses": ["10.0.1.20/24"]}]
    standalone = [{"Network": {"ID": "n-app"}, "Addresses": ["10.0.1.24/24"]}]
    only_attachments = query(filters=filters(runtime=["attachment"], **{"desired-state": ["running", "ready"]}))
    manager.reads[f"/tasks{only_attachments}"] = [{"ID": "a", "NodeID": "w2", "NetworksAttachments": standalone}]
    manager.reads["/tasks"] = [
        {"ID": "t", "ServiceID": "s-web", "Slot": 2, "NodeID": "w1", "NetworksAttachments": attachments}
    ]
    manager.reads["/networks/n-app"] = {"Id": "n-app"}
    worker.reads["/networks/n-app"] = {
        "Id": "n-app",
        "Containers": {
            "lb-app": {"Name": "app-endpoint", "IPv4Address": "10.0.1.21/24"},
            "c": {"Name": "old.1." + "t" * 25, "IPv4Address": "10.0.1.23/24"},
        },
        "Services": {"": {"VIP": "<nil>", "Tasks": [{"Name": "solo", "EndpointIP": "10.0.1.22"}]}},
    }

    async def engine_of(node_id: str) -> Scripted:
        if node_id != "w1":
            raise TimeoutError
        return worker

    # WHEN a run is planned THEN the holder is named
    request = request_of(f"run --network app --ip {address} x")
    planned = await plan(request, _world(), manager, env=CommandEnvironment(environ={}), engine_of=engine_of)
    assert isinstance(planned, Plan)
    expected = [f"Address already in use: {address} ({holder})."] if holder else []
    assert [error.message for error in planned.errors] == expected


@pytest.mark.parametrize("line", ["run --network app x", "network connect app box"])
def test_a_network_for_services_only_can_be_made_attachable(line: str) -> None:
    assert "dnet-tui update-network --attachable app" in check(request_of(line), world())[0].suggestion


def test_the_container_of_a_finished_task_does_not_use_a_network() -> None:
    attachment = Attachment(network="lonely", network_id="n-lonely")
    finished = Container(id="c", name="w.1", state="exited", labels=_OF_TASK, networks=(attachment,))
    planned = preview(request_of("network rm lonely"), world(containers=by_id(finished)))
    assert planned.lines[0] == "Nothing uses lonely. 10.0.2.0/24 becomes free."


def test_the_plan_does_not_guess_the_subnet() -> None:
    planned = preview(request_of("network create -d overlay new"), world())
    assert "Addresses from a free subnet of the swarm's address pools." in planned.lines


async def test_an_attachment_that_times_out_names_the_likely_cause_and_the_leftover() -> None:
    original = "attaching to network failed, make sure your network options are correct: context deadline exceeded"
    engine = Scripted({"Id": "c0ffee"}, ApiError("Timed out.", status=500, original=original))
    engine.reads["/containers/c0ffee/json"] = {"Id": "c0ffee", "Name": "/dup"}
    outcome = await send(await compiled_line("run --name dup web", engine), engine, clock=NoWait())
    assert outcome.state is OutcomeState.REFUSED
    assert "most likely the address is in use" in outcome.message
    assert "docker rm dup removes it" in outcome.message


async def test_a_lost_response_names_no_api_path() -> None:
    engine = Scripted({"Id": "c0ffee"}, Disconnected("The connection was lost."))
    engine.reads["/containers/c0ffee/json"] = {"Id": "c0ffee", "Name": "/dup", "State": {"Status": "created"}}
    outcome = await send(await compiled_line("run --name dup web", engine), engine, clock=NoWait())
    assert outcome.message.startswith("1 of 2 done (create container dup), then stopped: ")
    assert "docker rm dup removes it" in outcome.message


@pytest.mark.parametrize(("driver", "is_explained"), [("macvlan", True), ("ipvlan", True), ("bridge", False)])
async def test_a_kernel_without_dummy_devices_is_named(driver: str, is_explained: bool) -> None:
    engine = Scripted(ApiError("Operation not supported.", status=500, original="operation not supported"))
    outcome = await send(await compiled_line(f"network create -d {driver} lan", engine), engine, clock=NoWait())
    assert ("--opt parent=eth0" in outcome.hint) is is_explained
