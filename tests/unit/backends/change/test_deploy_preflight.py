"""The checks of ``dnet-tui deploy``, against stub engines."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace

import pytest

from backends.change.cli.flag_error import BadCommand, FilePosition
from backends.change.deploy.preflight import preflight
from backends.change.line import parse_line
from backends.change.predict.inspector import Inspector
from backends.change.steps import ApiCall, Compiled, SpecChange
from backends.model import STACK_LABEL, Node
from backends.util.errors import ApiError, NotFound, Unreachable
from tests.unit.backends.change.world import world

BIND = {"Mounts": [{"Type": "bind", "Source": "/srv", "Target": "/srv"}]}
DENIED = "errors: denied: requested access to the resource is denied"


class NodeEngine:
    api_version = "1.47"

    def __init__(self, has, registry="", **image):
        self.has, self.registry, self.image, self.calls = has, registry, image, []

    async def call(self, method, path, *, body=None, headers=None, timeout=None):
        self.calls.append(path)
        if method == "POST":
            missing = "bind source path does not exist: /srv"
            raise NotFound(f"No such image: {body['Image']}", status=404) if self.has else ApiError(missing, status=400)
        elif not self.has:
            raise NotFound("No such image", status=404)
        return {"Id": "sha256:a", **self.image}


def service(container=None, name="web", **task):
    template = {"ContainerSpec": {"Image": "app:1", **(container or {})}, **task}
    return {"Name": f"shop_{name}", "Labels": {STACK_LABEL: "shop"}, "TaskTemplate": template, "Mode": {"Global": {}}}


async def check(*specs, manager=None, worker=None, resolves=False, exists=False, **node):
    """Returns the warnings. Without ``worker``, that node cannot be reached."""

    async def engine_of(_):
        if worker is None:
            raise Unreachable("no key")
        return worker

    nodes = {
        "mgr": Node(id="mgr", hostname="m1", role="manager", state="ready", os="linux", memory=1 << 30),
        "w": Node(id="w", hostname="w1", os="linux", memory=1 << 30, **{"state": "ready", **node}),
    }
    compiled = Compiled(
        parse_line(f"docker stack deploy --resolve-image {'always' if resolves else 'never'} -c s.yml shop"),
        tuple(ApiCall("POST", "/services/id/update" if exists else "/services/create", spec) for spec in specs),
        (),
        tuple(SpecChange("service", "id", spec["Name"], 1, {}, spec) for spec in specs if exists),
        stack=SimpleNamespace(locate=lambda _, *keys: FilePosition(".".join(map(str, keys)), 1)),
        unresolved={"app:1": ApiError(manager.registry, status=500)} if manager and manager.registry else {},
    )
    inspector = Inspector(replace(world(), nodes=nodes), manager or NodeEngine(False), engine_of)
    return " ".join((await preflight(compiled, inspector)).warnings)


async def test_all_certain_failures_are_reported_at_their_keys():
    specs = (
        service(Placement={"Constraints": ["node.labels.disk==ssd"]}),
        service(Resources={"Reservations": {"MemoryBytes": 2 << 30}}),
        service({"Image": "b:1"}, Placement={"Platforms": [{"OS": "plan9"}]}),
        service(BIND),
    )
    with pytest.raises(BadCommand) as refusal:
        await check(*specs, manager=NodeEngine(False, "manifest unknown"), worker=NodeEngine(False), resolves=True)
    errors = refusal.value.errors
    keys = ["deploy.placement.constraints", "deploy.resources.reservations", "image", "volumes.0", "image"]
    assert [error.file.path for error in errors] == keys
    assert all("--skip-checks" in error.suggestion for error in errors)
    assert "docker node update --label-add disk=ssd" in errors[0].suggestion


@pytest.mark.parametrize(
    ("spec", "message", "key"),
    [
        (service({"Mounts": [{"Type": "volume", "Target": "data"}]}), "data is not an absolute path", "volumes.0"),
        (service() | {"EndpointSpec": {"Ports": [{"TargetPort": 65536}]}}, "65536 is not a port", "ports"),
        (service() | {"EndpointSpec": {"Ports": [{"TargetPort": 1, "PublishedPort": 70000}]}}, "70000", "ports"),
    ],
)
async def test_a_value_with_which_no_task_starts_is_refused(spec, message, key):
    with pytest.raises(BadCommand, match=message) as refusal:
        await check(spec)
    assert [error.file.path for error in refusal.value.errors] == [key]


@pytest.mark.parametrize("node", [{"state": "down"}, {"availability": "drain"}])
async def test_an_unavailable_node_may_have_a_bind_source(node):
    assert "/srv does not exist on m1," in await check(service(BIND), **node)
    with pytest.raises(BadCommand, match="does not exist on any node"):
        await check(service(BIND, Placement={"Constraints": ["node.role==manager"]}), **node)


async def test_a_node_that_is_down_may_return():
    assert "will wait" in await check(service(Placement={"Constraints": ["node.role==worker"]}), state="down")


async def test_a_service_without_replicas_is_not_checked():
    assert not await check(service(BIND) | {"Mode": {"Replicated": {"Replicas": 0}}})


async def test_a_bind_source_on_some_nodes_is_a_warning():
    assert "/srv does not exist on m1," in await check(service(BIND), worker=NodeEngine(True))
    assert "Not checked on w1" in await check(service(BIND))


@pytest.mark.parametrize(("reply", "exists"), [("dial tcp: connect: permission denied", False), (DENIED, True)])
async def test_an_uncertain_pull_is_a_warning(reply, exists):
    engines = {"manager": NodeEngine(False, reply), "worker": NodeEngine(False)}
    assert "no node that may run it has the image" in await check(service(), **engines, resolves=True, exists=exists)


async def test_a_private_image_needs_the_flag():
    assert "add --with-registry-auth" in await check(service(), manager=NodeEngine(False, DENIED), resolves=True)


async def test_each_request_is_sent_once_and_local_images_need_no_registry():
    manager, specs = NodeEngine(True), [service(BIND, f"s{n}") for n in range(100)]
    assert not await check(*specs, manager=manager, worker=NodeEngine(True), resolves=True)
    assert sorted(manager.calls) == ["/containers/create", "/images/app:1/json"]


async def test_a_resolved_image_is_not_looked_up_again():
    manager = NodeEngine(False)
    spec = service({"Image": f"app:1@sha256:{'a' * 64}"}, Placement={"Platforms": [{"OS": "linux"}]})
    await check(spec, manager=manager, resolves=True)
    assert manager.calls == []


async def test_different_builds_of_a_tag_are_a_warning():
    # GIVEN the same build in Docker's two image stores, and another build
    classic = NodeEngine(True, RootFS={"Layers": ["1"]}, Config={"Cmd": None, "User": ""})
    containerd = NodeEngine(True, Id="sha256:b", RootFS={"Layers": ["1"]}, Config={})
    rebuilt = NodeEngine(True, Id="sha256:c", RootFS={"Layers": ["2"]})
    # THEN only the other build is reported, and only on the same platform
    assert not await check(service(), manager=classic, worker=containerd)
    assert "(a on m1, c on w1)" in await check(service(), manager=classic, worker=rebuilt)
    assert not await check(service(), manager=classic, worker=rebuilt, architecture="aarch64")


async def test_a_local_image_is_looked_for_on_each_node():
    manager = NodeEngine(True, DENIED)
    assert "the image is not on w1" in await check(service(), manager=manager, worker=NodeEngine(False))
    assert "Not checked on w1: image app:1" in await check(service(), manager=manager)
