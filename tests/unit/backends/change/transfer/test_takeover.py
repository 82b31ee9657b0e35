"""Which services a takeover keeps on the node of the Compose project."""

from __future__ import annotations

import pytest

from backends.change.deploy.requests import ComposeDeploy
from backends.change.deploy.takeover import ComposeTakeover
from backends.change.service.pinning import pin_of
from backends.model import Container, ContainerMount, Node, Snapshot


@pytest.mark.parametrize(
    ("mount", "declared"),
    [
        (ContainerMount(type="volume", name="a" * 64, destination="/db"), []),
        (
            ContainerMount(type="bind", source="/srv", destination="/db"),
            [{"Type": "bind", "Source": "/srv/", "Target": "/db"}],
        ),
    ],
)
def test_a_service_is_pinned_to_data_that_its_file_names_differently(mount, declared, monkeypatch):
    # GIVEN a container whose only data is the volume of its image, or a path that Docker has normalized
    nodes = {id: Node(id=id, hostname=id, state="ready", availability="active") for id in ("m1", "w1")}
    monkeypatch.setattr(Snapshot, "node_id", "m1")
    host, containers = Snapshot(nodes=nodes), [Container(id="c", name="c", mounts=(mount,))]
    spec = {"Name": "shop_db", "TaskTemplate": {"ContainerSpec": {"Image": "postgres", "Mounts": declared}}}
    # WHEN it is taken over THEN its service stays on that node
    ComposeTakeover(ComposeDeploy(name="shop"), None, host)._keep_data(spec, containers, containers)
    assert pin_of(spec) == "node.hostname==m1"
