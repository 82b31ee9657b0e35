"""Users of a network, and the networks that a prune removes or keeps, across all queried nodes."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from types import MappingProxyType, SimpleNamespace
from typing import Any, cast

from msgspec.structs import replace as changed

from backends.change.network.paths import describe_lost_peers
from backends.change.network.prune import describe_freed, plan_pruning
from backends.change.network.users import UsageKind, lost_connections, name_of, network_users, summarize_users
from backends.change.network_survey import survey
from backends.model import (
    Attachment,
    Container,
    Endpoint,
    Kind,
    Link,
    LinkState,
    Network,
    PortBinding,
    ServiceNetwork,
    Snapshot,
    TaskAttachment,
    Value,
)
from backends.model.access.status import NodeAccessStatus
from backends.nodes.cluster_api import Cluster
from backends.util.errors import Unreachable
from tests.tui.stage import FakeCluster
from tests.unit.backends.change.world import NOW, by_id, network, node, task, world

HOUR = 3600.0


def _container(id: str, where: str, *networks: Network, state: str = "running", **more: Any) -> Container:
    attached = tuple(Attachment(network=n.name, network_id=n.id, ipv4=more.pop("ipv4", "")) for n in networks)
    return Container(id=id, name=id.removeprefix("c-"), node_id=where, state=state, networks=attached, **more)


def _network_in_use() -> Snapshot:
    """``app`` with two services, a container on ``w1``, a stopped one, a stale endpoint and two balancers."""
    endpoints = (
        Endpoint(container_id="", name="lb-app", ipv4="10.0.1.9/24", node_id="mgr"),
        Endpoint(container_id="", name="lb-app", endpoint_id="e2", ipv4="10.0.1.10/24", node_id="w1"),
        Endpoint(container_id="gone", name="ghost", ipv4="10.0.1.77/24", node_id="mgr"),
        Endpoint(container_id="elsewhere", name="unqueried", node_id="w2"),
    )
    app = network("n-app", "10.0.1.0/24", attachable=True, endpoints=endpoints, inspected=True)
    snapshot = world()
    containers = by_id(
        _container("c-adminer", "w1", app, ipv4="10.0.1.20"),
        _container("c-report", "mgr", app, state="exited"),
        _container("c-past", "w1", app, state="exited", labels={"com.docker.swarm.task.id": "t-old"}),
    )
    return replace(
        snapshot,
        networks=MappingProxyType({**snapshot.networks, "n-app": app}),
        containers=containers,
        listed_on=MappingProxyType({(Kind.CONTAINER, "mgr"): NOW, (Kind.CONTAINER, "w1"): NOW}),
    )


def test_disconnect_describes_the_lost_peers() -> None:
    # GIVEN a container with an exposed port that shares only one network with two services
    snapshot = _network_in_use()
    app = snapshot.networks["n-app"]
    adminer = changed(snapshot.containers["c-adminer"], ports=(PortBinding(container_port=80),) * 2)
    # THEN the message names the services, the port and open connections
    assert describe_lost_peers(adminer, app, snapshot) == (
        "db and web can no longer reach the container (80/tcp) over app, and any open connections break."
    )
    # WHEN it shares another network with one of them
    back = network("n-back", "10.0.2.0/24", attachable=True)
    both = _container("c-adminer", "w1", app, back)
    web = changed(
        snapshot.services["s-web"], networks=(*snapshot.services["s-web"].networks, ServiceNetwork(target="n-back"))
    )
    joined = replace(
        snapshot,
        networks=MappingProxyType({**snapshot.networks, "n-back": back}),
        containers=by_id(both),
        services=MappingProxyType({**snapshot.services, "s-web": web}),
    )
    # THEN that one still reaches it
    assert describe_lost_peers(both, app, joined).endswith("connections break; web can still reach it over back.")
    assert describe_lost_peers(both, app, joined).startswith("db can no longer reach the container over app")
    # and a container that is alone on a network loses no peers
    alone = _container("c-adminer", "w1", back)
    assert describe_lost_peers(alone, back, replace(joined, services=snapshot.services, containers=by_id(alone))) == (
        "Nothing else is on back."
    )


def test_network_users_have_commands_to_detach_them() -> None:
    # GIVEN a network with users of each kind
    snapshot = _network_in_use()
    app = snapshot.networks["n-app"]
    # WHEN its users are listed
    users = network_users(app, snapshot)
    # THEN the order is services, tasks, containers, stale endpoints, load balancers
    assert [(h.kind.value, h.name, h.node, h.address) for h in users] == [
        ("service", "db", "", ""),
        ("service", "web", "", "10.0.1.2 vip"),
        ("task", "web.1", "mgr", "10.0.1.3"),
        ("container", "adminer", "w1", "10.0.1.20"),
        ("stopped", "report", "mgr", ""),
        ("stale", "ghost", "mgr", "10.0.1.77"),
        ("balancer", "lb-app", "2 nodes", ".9 .10"),
    ]
    assert summarize_users(users) == "2 services, 2 containers and 1 stale endpoint"
    # THEN each has the docker command that detaches it, and its effect
    lines = {h.name: (h.line, h.cost) for h in users if h.line}
    assert lines == {
        "db": ("docker service update --network-rm app db", "1 task restarts"),
        "web": ("docker service update --network-rm app web", "1 task restarts"),
        "adminer": ("docker network disconnect app adminer", "it keeps running"),
        "report": ("docker network disconnect app report", "it stays stopped, and loses this network"),
        "ghost": ("docker network disconnect --force app ghost", "safe to remove: its container is gone"),
    }
    # THEN the lost connections are listed
    assert lost_connections(app, snapshot) == ("db and web would lose connections that exist over this network only.",)


def test_ingress_sandboxes_are_not_stale_endpoints() -> None:
    # GIVEN the ingress network with the sandboxes that publish ports, and one whose container is gone
    endpoints = (
        Endpoint(container_id="ingress-sbox", name="ingress-endpoint", ipv4="10.0.0.2/24", node_id="mgr"),
        Endpoint(container_id="ingress-sbox", name="ingress-endpoint", ipv4="10.0.0.3/24", node_id="w1"),
        Endpoint(container_id="gone", name="ghost", ipv4="10.0.0.7/24", node_id="mgr"),
    )
    ingress = network("n-ingress", "10.0.0.0/24", ingress=True, endpoints=endpoints, inspected=True)
    snapshot = replace(
        world(networks=by_id(ingress)),
        listed_on=MappingProxyType({(Kind.CONTAINER, "mgr"): NOW, (Kind.CONTAINER, "w1"): NOW}),
    )
    # WHEN its users are listed
    result = [h for h in network_users(ingress, snapshot) if h.kind not in (UsageKind.SERVICE, UsageKind.TASK)]
    # THEN only the stale endpoint has a disconnect command
    assert [(h.kind, h.name, bool(h.line)) for h in result] == [
        (UsageKind.STALE, "ghost", True),
        (UsageKind.BALANCER, "ingress-endpoint", False),
    ]


def test_config_only_network_is_used_by_derived_networks() -> None:
    # GIVEN a config-only network and one created from it
    config_only = network("n-plan", scope="local", driver="bridge", node_id="mgr", config_only=True)
    derived = network("n-made", config_from="plan", driver="macvlan")
    snapshot = world(networks=by_id(config_only, derived))
    # THEN the derived network is its user, and a prune keeps the config-only network
    assert [(h.kind, h.name) for h in network_users(config_only, snapshot)] == [(UsageKind.NETWORK, "made")]
    pruning = plan_pruning(snapshot, {"mgr"}, now=NOW)
    assert [g.network.name for g in pruning.unused] == ["made"]
    assert any(s.name == "plan" and s.reason == "configuration source of made" for s in pruning.kept)


def test_duplicate_network_name_falls_back_to_the_id() -> None:
    first = network("n-one", driver="bridge", scope="local", node_id="mgr", name="x")
    same = network("n-two", driver="bridge", scope="local", node_id="mgr", name="x")
    far = network("n-far", driver="bridge", scope="local", node_id="w1", name="x")
    assert name_of(first, world(networks=by_id(first, same))) == "n-one"
    assert name_of(first, world(networks=by_id(first, far))) == "x"


def _idle() -> Snapshot:
    """Networks in and out of use on two nodes."""
    old = NOW - 34 * 86400
    local: dict[str, Any] = {"driver": "bridge", "scope": "local"}
    nets = [
        network("n-ingress", "10.0.0.0/24", ingress=True),
        network("n-app", "10.0.1.0/24"),
        network("n-left", "10.0.7.0/24", created=old, labels={"com.docker.stack.namespace": "gone"}),
        network("n-bridge", "172.17.0.0/16", node_id="mgr", **local),
        network("n-gw", "172.18.0.0/16", node_id="mgr", name="docker_gwbridge", **local),
        network(
            "n-shop", "172.19.0.0/16", node_id="mgr", created=old, labels={"com.docker.compose.project": "sh"}, **local
        ),
        network("n-report", "172.20.0.0/16", node_id="w1", created=old, **local),
        network("n-build", "172.19.0.0/16", node_id="w1", created=old, labels={"ci": "yes"}, **local),
        network("n-fresh", "172.21.0.0/16", node_id="w1", created=NOW - 240, **local),
        network("n-unseen", "172.19.0.0/16", node_id="w2", created=old, **local),
    ]
    containers = by_id(_container("c-report-db", "w1", nets[6], state="exited"))
    return world(networks=by_id(*nets), containers=containers)


def test_prune_lists_removed_and_kept_networks_with_reasons() -> None:
    # GIVEN two nodes that were queried, and one that was not
    pruning = plan_pruning(_idle(), {"mgr", "w1"}, [("w2", "host key changed")], now=NOW)
    # THEN unused networks are listed, and recent ones are not marked
    assert [(g.network.name, g.node, g.reason, g.marked) for g in pruning.unused] == [
        ("left", "swarm", "nothing in its stack gone uses it", True),
        ("shop", "mgr", "its compose project has no container", True),
        ("build", "w1", "no container uses it", True),
        ("fresh", "w1", "created less than 1 h ago", False),
    ]
    # THEN kept networks have a reason, starting with the one that docker would remove
    stays = [(s.name, s.node, s.reason) for s in pruning.kept]
    assert stays[0] == (
        "report",
        "w1",
        "report-db (stopped) needs it. docker network prune would remove it, and it would fail to start.",
    )
    assert ("app", "swarm", "used by db and web") in stays
    assert ("all", "w2", "not checked: host key changed") in stays
    assert all(name != "unseen" for name, _, _ in stays)
    assert describe_freed([g for g in pruning.unused if g.marked]) == "2 local subnets on 2 nodes and 1 swarm subnet"


def test_prune_filters_by_age_and_label() -> None:
    # WHEN the prune is limited by age or by label
    older = plan_pruning(_idle(), {"mgr", "w1"}, now=NOW, older=HOUR)
    label = plan_pruning(_idle(), {"mgr", "w1"}, now=NOW, label="ci=yes")
    # THEN the other networks are listed as kept
    assert [g.network.name for g in older.unused] == ["left", "shop", "build"]
    assert any(s.name == "fresh" and "also unused" in s.reason for s in older.kept)
    assert [g.network.name for g in label.unused] == ["build"]
    assert plan_pruning(_idle(), {"mgr"}, now=NOW, label="ci=no").unused == ()


def test_prune_on_a_worker_keeps_swarm_networks() -> None:
    # GIVEN a worker, which knows nothing of services
    snapshot = _idle()
    assert snapshot.engine is not None
    worker = replace(snapshot, engine=cast(Any, type(snapshot.engine)(id="e", name="mgr")))
    # WHEN a prune is planned THEN no swarm network is removed
    assert all(not g.network.is_swarm for g in plan_pruning(worker, {"mgr", ""}, now=NOW).unused)


class FakeEngine:
    """An engine that lists what it is given."""

    endpoint, api_version = "unix:///x", "1.51"

    def __init__(self, lists: dict[Kind, Sequence[Value]], error: Exception | None = None) -> None:
        self.lists, self.error, self.queried = lists, error, list[Kind]()

    async def list(self, kind: Kind, filters: object = None) -> Sequence[Value]:
        self.queried.append(kind)
        if self.error is not None:
            raise self.error
        return self.lists.get(kind, ())

    async def network(self, network_id: str) -> Value:
        end = Endpoint(container_id="c-x", name="x", endpoint_id=f"e-{id(self)}")
        return network(network_id, endpoints=(end,), inspected=True)


class MultiEngineCluster(FakeCluster):
    """A cluster with one engine per node; a node without an engine hangs."""

    def __init__(self, snapshot: Snapshot, engines: dict[str, FakeEngine]) -> None:
        super().__init__(snapshot)
        self.engines = engines
        self.engine = cast(Any, engines["mgr"])

    async def engine_at(self, node_id: str) -> Any:
        if node_id not in self.engines:
            await asyncio.Event().wait()
        return self.engines[node_id]


async def test_survey_says_why_ssh_does_not_reach_a_node() -> None:
    cluster = MultiEngineCluster(replace(world(), links={"w1": Link(endpoint="w1")}), {"mgr": FakeEngine({})})
    status = NodeAccessStatus(obstacle=SimpleNamespace(reason="no SSH key or agent"), relay=None)
    cluster.nodes = SimpleNamespace(access_status={"w1": status}.get)
    assert dict((await survey(cast(Cluster, cluster))).missing)["w1"] == "no SSH key or agent"


async def test_survey_queries_every_connected_node() -> None:
    # GIVEN nodes that are live, unresponsive, refusing, down, and not connected
    nodes = by_id(*(node(n, state="down" if n == "w4" else "ready") for n in ("mgr", "w1", "w2", "w3", "w4", "w5")))
    live = {n: Link(endpoint=n, state=LinkState.LIVE) for n in ("w1", "w2", "w3")}
    mine = network("n-mine", driver="bridge", scope="local", node_id="mgr")
    far = network("n-far", driver="bridge", scope="local", node_id="w1")
    swarm = network("n-app", "10.0.1.0/24")
    engines = {
        "mgr": FakeEngine(
            {
                Kind.NETWORK: (mine, swarm),
                Kind.CONTAINER: (_container("c-new", "", mine),),
                Kind.TASK: (task("t-x", "s-web", 1, "w1", networks=(TaskAttachment(network_id="n-app"),)),),
            }
        ),
        "w1": FakeEngine({Kind.NETWORK: (far, swarm), Kind.CONTAINER: (_container("c-far", "w1", far),)}),
        "w2": FakeEngine({}, Unreachable("w2: it is busy.")),
    }
    cluster = MultiEngineCluster(replace(world(nodes=nodes), links=MappingProxyType(live)), engines)
    # WHEN they are surveyed
    result = await survey(cast(Cluster, cluster), "n-app", limit=0.05)
    # THEN the snapshot has the current objects of each node
    assert result.responded == {"mgr", "w1"}
    assert dict(result.missing) == {
        "w2": "w2: it is busy",
        "w3": "no response",
        "w4": "it is down",
        "w5": "its engine is not connected",
    }
    assert {(c.name, c.node_id) for c in result.snapshot.containers.values()} == {("new", "mgr"), ("far", "w1")}
    assert {"n-mine", "n-far", "n-app"} <= result.snapshot.networks.keys()
    assert "n-blog" not in result.snapshot.networks
    # THEN the endpoints of all nodes are merged
    assert len(result.snapshot.networks["n-app"].endpoints) == 2
    # THEN removed services are dropped
    assert not result.snapshot.services
    assert set(result.snapshot.tasks) == {"t-x"}


def test_undo_recreates_a_removed_network() -> None:
    # GIVEN a network with every setting
    from backends.change.network.plan import undo_remove
    from backends.change.network.requests import NetworkRemove, recreate_request
    from backends.change.request import render
    from backends.change.steps import Compiled
    from backends.model import Ipam, IpamConfig

    config = IpamConfig(subnet="10.9.0.0/24", gateway="10.9.0.1", ip_range="10.9.0.128/25", aux={"a": "10.9.0.5"})
    options = {"encrypted": "", "com.docker.network.driver.overlay.vxlanid_list": "4097", "x": "y"}
    lan = Network(
        id="n1",
        name="lan",
        driver="overlay",
        scope="swarm",
        attachable=True,
        internal=True,
        ipam=Ipam(configs=(config,)),
        options=options,
        labels={"team": "shop"},
    )
    # WHEN its removal is undone THEN the command recreates it, except for values that the swarm assigns
    undo = undo_remove(
        NetworkRemove(names=("lan",)), Compiled(NetworkRemove(names=("lan",)), ()), world(networks=by_id(lan))
    )
    assert undo.request is not None
    assert render(undo.request) == (
        "docker network create --driver overlay --attachable --internal --subnet 10.9.0.0/24 --gateway 10.9.0.1 "
        "--ip-range 10.9.0.128/25 --aux-address a=10.9.0.5 --opt encrypted --opt x=y --label team=shop lan"
    )
    assert undo.note == "it gets a new ID"
    # THEN config-only networks, and networks created from them, are recreated as such
    config_only = network("n-plan", "10.8.0.0/24", config_only=True, driver="null", scope="local")
    assert "--config-only" in render(recreate_request(config_only))
    assert "--driver" not in render(recreate_request(config_only))
    derived = network("n-made", config_from="plan", driver="macvlan")
    assert render(recreate_request(derived)) == (
        "docker network create --driver macvlan --scope swarm --config-from plan made"
    )
