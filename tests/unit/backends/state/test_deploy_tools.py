"""Which tool manages a service, and what its next deploy undoes."""

from __future__ import annotations

import pytest

from backends.diagnosis.faults.keeping_data import keeping_data
from backends.diagnosis.fix import Fix, FixEffect
from backends.model import Container, Network, Node, Service, Snapshot
from backends.model.service import MountSpec, ServiceNetwork
from backends.state.deploy_tools import managed_text

PANEL = Service(id="panel", name="dokploy", image="dokploy/dokploy:v0.30.2")
ON_ITS_NETWORK = {"networks": (ServiceNetwork(target="net"),)}
CAPROVER = {"labels": {"com.caprover.managed": "true"}}
DOKPLOY = {"container_labels": {"dokploy.application.id": "x"}}
VOLUME = {"mounts": (MountSpec(type="volume", source="data", target="/data"),)}


def swarm(*services, declared=None):
    nodes = [Node(id=f"id-{name}", hostname=name, state="ready", availability="active") for name in ("m1", "w1")]
    return Snapshot(
        services={service.id: service for service in services},
        networks={"net": Network(id="net", name="dokploy-network", driver="overlay", scope="swarm")},
        nodes={node.id: node for node in nodes},
        declared_tools=declared or {},
    )


def service(name="web", **fields):
    return Service(id=name, name=name, **fields)


@pytest.mark.parametrize(
    ("item", "others", "expected"),
    [
        (service(**CAPROVER), (), "CapRover"),
        (service("srv-captain--blog"), (), "probably CapRover"),
        (service(labels={"coolify.applicationUuid": "a"}), (), "Coolify"),
        (service(labels={"coolify.managed": "false"}), (), ""),
        (service(**DOKPLOY), (), "Dokploy"),
        (service(**ON_ITS_NETWORK), (PANEL,), "probably Dokploy"),
        (service("shop-k3x9qa"), (PANEL,), "probably Dokploy"),
        (service("db-mysql8"), (PANEL,), ""),
        (service("shop-worker"), (PANEL,), ""),
        (service("shop-k3x9qa", **ON_ITS_NETWORK), (), ""),
        (service(labels={"dnet-tui.managed-by": "none"}, **ON_ITS_NETWORK), (PANEL,), ""),
        (service(labels={"dnet-tui.managed-by": "dokploy"}, **ON_ITS_NETWORK), (PANEL,), "Dokploy"),
        (service(labels={"dnet-tui.managed-by": "GitLab\nCI"}), (), "GitLab CI"),
    ],
)
def test_only_a_label_makes_a_tool_certain(item, others, expected):
    assert managed_text(item, swarm(item, *others)) == expected


def test_a_compose_project_is_known_by_its_directory():
    labels = {"com.docker.compose.project.working_dir": "/etc/dokploy/compose/wiki/code"}
    assert managed_text(Container(id="c", name="wiki-1", labels=labels), swarm()) == "probably Dokploy"


def test_the_setting_beats_a_guess_but_not_a_tool_s_label():
    guessed, labelled = service("a", **ON_ITS_NETWORK), service("b", **CAPROVER)
    member = service("shop_web", labels={"com.docker.stack.namespace": "shop"})
    snapshot = swarm(PANEL, guessed, labelled, member, declared={"shop": "Portainer", "*": "none"})
    assert [managed_text(each, snapshot) for each in (guessed, labelled, member)] == ["", "CapRover", "Portainer"]


@pytest.mark.parametrize(
    ("fields", "flags", "expected"),
    [
        (CAPROVER, "--env-add A=1", "undoes this. Change it there too (App Configs > Environment Variables)."),
        (CAPROVER, "--limit-memory 1G", ""),
        (CAPROVER, "--constraint-add node.hostname==w1", ""),
        (CAPROVER | VOLUME, "--constraint-add node.hostname==w1", "(App Configs > Node ID: id-w1)."),
        (CAPROVER | VOLUME, "--constraint-add node.platform.os==linux", ""),
        (DOKPLOY, "--constraint-add node.hostname==w1", "(Swarm > Placement: node.hostname==w1)."),
        (DOKPLOY, "--limit-memory 1G", "undoes this. Change it there too (Resources)."),
        (DOKPLOY, "--force", ""),
        (DOKPLOY | {"labels": {"com.docker.stack.namespace": "s"}}, "--env-add A=1", "(its Compose file)."),
        ({"labels": {"dnet-tui.managed-by": "CI"}}, "--env-add A=1", "may undo this. Change it there too."),
        ({}, "--env-add A=1", ""),
    ],
)
def test_a_fix_says_where_to_make_it_last(fields, flags, expected):
    fix = Fix.of(FixEffect.REPLACE_TASKS, "docker service update", *flags.split(), "web")
    snapshot = swarm(service(replicas=1, **fields))
    checked = keeping_data(fix, snapshot)
    assert checked.warning.endswith(expected)
    assert bool(checked.warning) is bool(expected)
    assert keeping_data(checked, snapshot) == checked


def test_a_tool_s_own_service_is_not_sent_to_its_forms():
    fix = Fix.of(FixEffect.REPLACE_TASKS, "docker service update --env-add A=1", "captain-nginx")
    assert keeping_data(fix, swarm(service("captain-nginx", **CAPROVER))).warning == (
        "CapRover may recreate captain-nginx, which would undo this."
    )
