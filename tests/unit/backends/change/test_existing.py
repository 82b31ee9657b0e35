"""Networks and volumes that exist already keep their settings, and plans say so."""

from __future__ import annotations

from typing import Any

import pytest

from backends.change.existing import network_differences, volume_differences
from backends.change.kept_volumes import with_kept_volumes
from backends.change.predict.inspector import Inspector
from backends.change.steps import ApiCall, Compiled, SpecChange
from backends.model import STACK_LABEL
from backends.util.errors import Unreachable
from tests.unit.backends.change.planned import request_of
from tests.unit.backends.change.world import world

OWN = {STACK_LABEL: "shop"}
NETWORK = {
    "Driver": "overlay",
    "IPAM": {"Driver": "default", "Config": [{"Subnet": "10.0.1.0/24", "Gateway": "10.0.1.1"}]},
    "Options": {"com.docker.network.driver.overlay.vxlanid_list": "4097"},
    "Labels": OWN,
}
VOLUME = {"Name": "data", "Driver": "local", "Scope": "local", "Options": {"o": "size=1m"}}


@pytest.mark.parametrize(
    ("existing", "wanted", "differences"),
    [
        ({}, {}, []),
        ({}, {"IPAM": {"Driver": "", "Config": [{"Subnet": "10.0.1.7/24"}]}, "Options": {}}, []),
        ({"Driver": "weave:latest", "Options": {"own": "1"}}, {"Driver": "weave"}, []),
        ({}, {"Internal": True}, ["internal false instead of true"]),
        ({"Attachable": True}, {}, ["attachable true instead of false"]),
        ({}, {"Options": {"encrypted": ""}}, ["no option encrypted"]),
        ({"Options": {"encrypted": ""}}, {}, ["the extra option encrypted"]),
        ({}, {"Driver": "macvlan"}, ["driver overlay instead of macvlan"]),
        ({}, {"IPAM": {"Driver": "dhcp"}}, ["IPAM driver default instead of dhcp"]),
        ({}, {"Labels": OWN | {"tier": "back"}}, ["no label tier"]),
        ({}, {"IPAM": {"Config": [{"Subnet": "10.0.2.0/24"}]}}, ["subnet 10.0.1.0/24 instead of 10.0.2.0/24"]),
        ({"Driver": "", "IPAM": {}}, {"IPAM": {"Config": [{"Subnet": "x"}]}}, ["subnet none instead of x"]),
    ],
)
def test_network_differences(existing: Any, wanted: Any, differences: list[str]) -> None:
    assert network_differences(NETWORK | existing, {"Labels": OWN} | wanted) == differences


def _options(value: str) -> dict[str, Any]:
    return {"DriverConfig": {"Options": {"o": value}}}


@pytest.mark.parametrize(
    ("existing", "wanted", "differences"),
    [
        ({}, _options("size=1m"), []),
        ({}, {"NoCopy": True}, []),
        ({"Driver": "ebs:latest", "Scope": "global", "Options": None}, {"DriverConfig": {"Name": "ebs"}}, []),
        ({}, _options("size=9m"), ['option o "size=1m" instead of "size=9m"']),
        ({}, {"Labels": OWN}, ["the extra option o"]),
        ({}, {"Labels": {"backup": "yes"}}, ["no label backup"]),
        ({"Options": None}, {"DriverConfig": {"Name": "ebs"}}, ["driver local instead of ebs"]),
        (
            {"Options": {"o": "user=a,password=old"}},
            _options("user=a,password=new"),
            ["a different value (hidden) for option o"],
        ),
    ],
)
def test_volume_differences(existing: Any, wanted: Any, differences: list[str]) -> None:
    assert volume_differences(VOLUME | existing, wanted) == differences


class Node:
    api_version = "1.50"

    async def call(self, method: str, path: str, **_: Any) -> Any:
        return {"Volumes": [VOLUME]}


def _spec(size: str, *constraints: str) -> dict[str, Any]:
    mount = {"Type": "volume", "Source": "data", "Target": "/d", "VolumeOptions": _options(f"size={size}")}
    task = {"ContainerSpec": {"Image": "app", "Mounts": [mount]}, "Placement": {"Constraints": [*constraints]}}
    return {"Name": "db", "TaskTemplate": task}


async def _warnings(step: ApiCall, *targets: SpecChange) -> list[str]:
    """Returns the warnings without their list of differences, in a swarm whose node w2 is unreachable."""

    async def engine_of(node_id: str) -> Any:
        if node_id == "w2":
            raise Unreachable("no key")
        return Node()

    compiled = Compiled(request_of("service update db"), (step,), targets=targets)
    result = await with_kept_volumes(compiled, Inspector(world(), Node(), engine_of))
    assert result.ignored == (("volume data",) if result.warnings else ())
    return [text.partition(" keeps")[0] for text in result.warnings]


async def test_create_warns_of_existing_volumes_on_eligible_nodes() -> None:
    on_workers = ApiCall("POST", "/services/create", _spec("9m", "node.role==worker"))
    assert await _warnings(on_workers) == ["The existing volume data on w1"]
    assert await _warnings(ApiCall("POST", "/services/create", _spec("1m"))) == []
    run = ApiCall("POST", "/containers/create?name=x", {"HostConfig": _spec("9m")["TaskTemplate"]["ContainerSpec"]})
    assert await _warnings(run) == ["The existing volume data on mgr"]


async def test_update_warns_only_if_mounts_change() -> None:
    small, large, path = _spec("1m"), _spec("9m"), "/services/s-db/update?version=1"
    expected = [
        "The existing volume data on mgr and w1",
        "Volumes not checked: w2 cannot be queried. If volume data exists there, it",
    ]
    assert await _warnings(ApiCall("POST", path), SpecChange("service", "s-db", "db", 1, small, large)) == expected
    assert await _warnings(ApiCall("POST", path), SpecChange("service", "s-db", "db", 1, large, large)) == []
    rollback = SpecChange("service", "s-db", "db", 1, small, small, previous=large)
    assert await _warnings(ApiCall("POST", f"{path}&rollback=previous"), rollback) == expected
