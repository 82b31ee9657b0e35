"""Mistakes that the engine would accept are found before anything is sent."""

from __future__ import annotations

from dataclasses import replace
from types import MappingProxyType
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace as changed

from backends.change.cli.environment import CommandEnvironment
from backends.change.diagnostic import DiagnosticLevel
from backends.change.line import parse_line
from backends.change.network import subnets
from backends.change.plan import check
from backends.change.request import Request
from backends.model import EngineInfo, Kind, Snapshot, SwarmMembership
from backends.model.ip_routes import SubnetRoute
from tests.unit.backends.change.planned import planned
from tests.unit.backends.change.world import by_id, network, node, world

ROUTES = (
    SubnetRoute("10.77.0.0/16", "w1", "eth0"),
    SubnetRoute("0.0.0.0/0", "w1", "eth0"),
    SubnetRoute("192.168.7.0/24", "mgr", "eth1"),
)


def _findings(
    line: str, snapshot: Snapshot | None = None, api: str = "1.51", **more: Any
) -> list[tuple[str, str, str]]:
    """Returns (severity, flag, message) for each finding."""
    request = parse_line(f"docker {line}")
    assert isinstance(request, Request), request
    env = CommandEnvironment(environ={}, api_version=api)
    findings = check(request, snapshot or world(), env=env, **more)
    return [(finding.severity.name, finding.flag, finding.message) for finding in findings]


@pytest.mark.parametrize(
    ("line", "flag", "words"),
    [
        ("service create --name web nginx", "name", "service web already exists"),
        ("service create --name _web nginx", "name", "DNS name component"),
        ("service create --name " + "a" * 64 + " nginx", "name", "63 characters or fewer"),
        ("service create Web:1", "IMAGE", '"Web:1" is not a valid repository/tag'),
        ("service create web:", "IMAGE", "is not a valid repository/tag"),
        ("service create -p 8080:80 nginx", "publish", "8080 is published by web"),
        ("service create -p 9100:80 nginx", "publish", "9100 is published by agent in host mode"),
        ("service create -p 81:80 -p 81:82 nginx", "publish", "Port 81 is published twice"),
        ("service create --endpoint-mode dnsrr -p 81:80 nginx", "publish", "can't be used with dnsrr"),
        ("service create --network blog nginx", "network", "The network blog cannot be used with services"),
        ("service create --network nosuch nginx", "network", "network nosuch not found"),
        ("service create --network ingress nginx", "network", "cannot be explicitly attached to the ingress"),
        ("service create --network broken nginx", "network", "was never allocated a subnet"),
        ("service create --mount type=bind,source=data,target=/d nginx", "mount", "data is not an absolute path"),
        ("service create --mount type=bind,source=/d,target=d nginx", "mount", "must be an absolute path: d"),
        ("service create --mount target=/d --mount target=/d nginx", "mount", "duplicate mount point: /d"),
        ("service create --mount type=bogus,target=/d nginx", "mount", 'invalid MountType: "bogus"'),
        ("service create --mount type=image,source=x,target=/d nginx", "mount", 'invalid MountType: "image"'),
        (
            "service create --mount 'source={{.Task.Slot}}/x,target=/d' nginx",
            "mount",
            "invalid characters for a volume",
        ),
        ("service create --mount type=tmpfs,source=x,target=/d nginx", "mount", "must not be specified for tmpfs"),
        ("service create --mount source=v/x,target=/d nginx", "mount", "invalid characters for a volume name"),
        (
            "service create --mount source=vol,target=/d,volume-driver=nfs nginx",
            "mount",
            "No node has the volume driver",
        ),
        ("service create --cap-add NET_ADMN nginx", "cap-add", 'unknown capability: "CAP_NET_ADMN"'),
        ("service create --cap-drop bogus nginx", "cap-drop", "unknown capability"),
        ("service create --log-driver splunk nginx", "log-driver", "No node has the log driver splunk"),
        ("service create --constraint node.role=worker nginx", "constraint", "expected one operator"),
        (
            "service create --constraint node.colour==red nginx",
            "constraint",
            "node.colour is not a valid constraint key",
        ),
        ("service create --limit-memory 1m nginx", "limit-memory", "Must be at least 4MiB"),
        ("service create --limit-cpu 0.0001 nginx", "limit-cpu", "Must be at least 0.001"),
        ("service create --oom-score-adj 2000 nginx", "oom-score-adj", "[-1000, 1000]"),
        ("service create --update-max-failure-ratio 2 nginx", "update-max-failure-ratio", "between 0 and 1"),
        ("service create --update-order sideways nginx", "update-order", 'invalid update order: "sideways"'),
        ("service create --update-failure-action stop nginx", "update-failure-action", "invalid update failure action"),
        ("service create --restart-condition always nginx", "restart-condition", 'invalid restart condition: "always"'),
        ("service create --endpoint-mode anycast nginx", "endpoint-mode", 'invalid endpoint mode: "anycast"'),
        ("service create --health-interval 10us nginx", "health-interval", "cannot be less than 1ms"),
        ("service create --health-retries -2 nginx", "health-retries", "cannot be negative"),
        ("service create --restart-delay=-1s nginx", "restart-delay", "cannot be negative"),
        ("service create --stop-signal SIGSTOPP nginx", "stop-signal", "Invalid signal: SIGSTOPP"),
        ("service create --limit-pids -5 nginx", "limit-pids", "cannot be negative"),
        ("service create --mode global --replicas 2 nginx", "replicas", "can only be used with replicated"),
        ("service create --no-healthcheck --health-cmd true nginx", "no-healthcheck", "conflicts with --health-*"),
        ("service update nosuch --force", "SERVICE", "service nosuch not found"),
        ("service scale nosuch=2", "SERVICE", "service nosuch not found"),
        ("network create -d overlay --subnet 10.0.1.0/25 n", "subnet", "overlaps 10.0.1.0/24 of network app"),
        (
            "network create -d overlay --subnet 10.0.0.0/16 n",
            "subnet",
            "tasks on this network would be stuck in the New state",
        ),
        ("network create --subnet 172.18.4.0/24 n", "subnet", "Pool overlaps with other one"),
        ("network create --subnet 10.20.0.1/24 n", "subnet", "it should be 10.20.0.0/24"),
        ("network create --subnet nowhere n", "subnet", "it is not in CIDR form"),
        ("network create --subnet 10.20.0.0/24 --gateway here n", "gateway", "here is not an IP address"),
        ("network create -d nosuch n", "driver", 'plugin "nosuch" not found'),
        ("network create -d host n", "driver", "only one instance"),
        ("network create -d overlay --ingress --attachable n", "attachable", "cannot be attachable"),
        ("network create -d overlay --ingress n", "ingress", "There is already an ingress network"),
        ("network create app", "NETWORK", "network with name app already exists"),
        ("network create host", "NETWORK", "predefined host network"),
        ("network create ' '", "NETWORK", "name is empty"),
        ("network create -d overlay a.b", "NETWORK", "name must be valid as a DNS name component"),
        ("network create --scope swarm 'a b'", "NETWORK", "name must be valid as a DNS name component"),
        (f"network create -d overlay {'a' * 64}", "NETWORK", "name must be 63 characters or fewer"),
        ("secret create 'a b' x", "SECRET", "invalid name, only 64"),
        ("config create a_ x", "CONFIG", "invalid name, only 64"),
        ("network create -o com.docker.network.driver.mtu=big n", "opt", "big is not a valid MTU"),
        ("network create --config-from nosuch n", "config-from", "There is no config-only network nosuch"),
        ("network create --config-from app n", "config-from", "not a config-only network"),
        ("network connect nosuch box", "NETWORK", "network nosuch not found"),
        ("network connect app box", "NETWORK", "network app not manually attachable"),
        ("network connect host box", "NETWORK", "only if it is created with --network host"),
        ("network connect lonely nosuch", "CONTAINER", "No such container: nosuch"),
        ("network connect blog box", "CONTAINER", "box is already on blog"),
        ("network connect --ip 10.9.9.9 lonely box", "ip", "10.9.9.9 is not in 10.0.2.0/24"),
        ("network connect --ip 172.18.0.2 blog old", "ip", "Address already in use"),
        ("network connect --ip fe80::1 lonely box", "ip", "fe80::1 is an IPv6 address"),
        ("network connect --ip here lonely box", "ip", "here is not an IP address"),
        ("network disconnect lonely box", "CONTAINER", "box is not connected to network lonely"),
        ("network rm app", "NETWORK", "app is in use by 2 services: db and web"),
        ("network rm blog", "NETWORK", "blog has active endpoints: box"),
        ("network rm bridge", "NETWORK", "pre-defined network"),
        ("swarm init", "", "already part of a swarm"),
        ("swarm init --data-path-port 80 --force-new-cluster", "data-path-port", "not in 1024-49151"),
        ("swarm init --force-new-cluster --cert-expiry 5m", "cert-expiry", "minimum certificate expiry"),
        ("swarm init --force-new-cluster --availability gone", "availability", 'invalid availability: "gone"'),
        (
            "swarm init --force-new-cluster --default-addr-pool 10.30.0.0/16 --default-addr-pool-mask-length 8",
            "default-addr-pool-mask-length",
            "invalid default-addr-pool-mask-length 8",
        ),
        (
            "swarm init --force-new-cluster --default-addr-pool 10.30.0.0/16 --default-addr-pool-mask-length 010",
            "default-addr-pool-mask-length",
            "invalid default-addr-pool-mask-length 8",  # octal, as in Go
        ),
        ("swarm join --token SWMTKN-1-x mgr:2377", "token", "invalid join token"),
        ("swarm join mgr:2377", "token", "A join token is required"),
        ("swarm leave", "force", "participating as a manager"),
        ("swarm update --dispatcher-heartbeat=-1s", "dispatcher-heartbeat", "cannot be a negative duration"),
        ("node update --availability off w1", "availability", 'invalid availability: "off"'),
        ("node update --role boss w1", "role", 'invalid role: "boss"'),
        ("node update --label-rm nosuch w1", "label-rm", "key nosuch doesn't exist"),
        ("node update --availability drain nosuch", "NODE", "node nosuch not found"),
        ("node rm w1", "NODE", "node w1 is not down"),
        ("node rm --force mgr", "NODE", "must be demoted to worker"),
    ],
    ids=lambda value: value if isinstance(value, str) and value.startswith(("service", "net", "swarm", "node")) else "",
)
def test_invalid_request_is_an_error_on_its_flag(line: str, flag: str, words: str) -> None:
    # WHEN a request is checked against the swarm
    findings = _findings(line)
    # THEN there is an error on the right flag
    assert any(severity == "ERROR" and at == flag and words in text for severity, at, text in findings), findings


@pytest.mark.parametrize(
    "line",
    [
        *(f"network create {name}" for name in ("'a b'", "a.b", "a" * 200, "a/b", "x_")),
        "network create -d overlay a_b",
        "service create --mount 'type=volume,src=data-{{.Task.Slot}},dst=/v' nginx",
        "service create --mount 'src={{.Node.Hostname}},dst={{.Service.Labels.at}}' nginx",
        "service create --mount 'type=bind,src={{.Service.Labels.from}}/a,dst=/v' nginx",
        f"secret create {'a.b_c-' * 10}d x",
    ],
)
def test_request_the_engine_accepts_has_no_errors(line: str) -> None:
    # GIVEN local network names and templated mounts that real engines accepted
    # WHEN they are checked THEN nothing is an error
    assert [finding for finding in _findings(line) if finding[0] == "ERROR"] == []


@pytest.mark.parametrize(
    ("line", "flag", "words"),
    [
        ("service create --constraint node.labels.disk==hdd nginx", "constraint", "matches none of 3 nodes"),
        ("service create --reserve-memory 64g nginx", "", "No node can run a task now"),
        ("service create --limit-memory 64m --reserve-memory 128m nginx", "reserve-memory", "More memory is reserved"),
        ("service create --replicas 300 --network app nginx", "network", "free addresses"),
        ("service create -p published=9100,target=1,mode=host --mode global nginx", "publish", "by agent in host mode"),
        ("service create --log-opt a=b nginx", "log-opt", "has no effect without --log-driver"),
        ("service create --sysctl kernel.hostname=x nginx", "sysctl", "cannot be set per container"),
        ("service create --replicas 99999 nginx", "replicas", "more than a swarm can usually handle"),
        ("network create --subnet 10.77.4.0/24 n", "subnet", "the route via eth0 on w1"),
        ("network create -d macvlan n", "opt", "Without a parent interface"),
        ("network create -d overlay --subnet 10.99.0.0/30 n", "subnet", "has room for only 1 address"),
        ("network create --subnet 10.0.1.0/24 n", "subnet", "attached to both networks could reach only one"),
        ("network connect blog old", "CONTAINER", "old is exited"),
        ("swarm init --force-new-cluster", "default-addr-pool", "The default pool 10.0.0.0/8 overlaps 10.77.0.0/16"),
    ],
)
def test_suspicious_request_is_a_warning(line: str, flag: str, words: str) -> None:
    # WHEN a request is checked, with the routes of two nodes known
    findings = _findings(line, routes=ROUTES)
    # THEN there is a warning but no error
    assert any(severity == "WARNING" and at == flag and words in text for severity, at, text in findings), findings
    assert all(severity != "ERROR" for severity, _, _ in findings)


@pytest.mark.parametrize(
    "line",
    [
        "service create --name shop -p 81:80 --network app --mount source=vol,target=/v nginx:1.27",
        "service create --network host nginx",
        "service create --cap-add ALL --stop-signal 9 --log-driver none --constraint node.role!=manager nginx",
        "service create -p published=9200,target=80,mode=host nginx",
        "service create --update-order start-first --restart-condition none --endpoint-mode dnsrr nginx",
        "network create -d overlay n",
        "network create --subnet 10.20.0.0/24 n",
        "network connect lonely box",
        "network rm broken",
        "node update --label-add a=b --availability active w1",
        "service scale web=5 db=2",
    ],
)
def test_valid_request_has_no_errors_or_warnings(line: str) -> None:
    assert [f for f in _findings(line) if f[0] != "NOTE"] == []


@pytest.mark.parametrize(
    ("line", "flag", "since", "api"),
    [
        ("service create --mode replicated-job nginx", "mode", "1.41", "1.40"),
        ("service create --mode global-job nginx", "mode", "1.41", "1.40"),
        ("service create --mount type=bind,source=/v,target=/v,bind-nonrecursive nginx", "mount", "1.40", "1.39"),
        ("network create --ipv4=false n", "ipv4", "1.48", "1.41"),
        ("network connect --gw-priority 5 lonely box", "gw-priority", "1.48", "1.41"),
        ("service create --mount source=vol,target=/v,volume-subpath=a nginx", "mount", "1.45", "1.41"),
        ("service create --mount type=image,source=i,target=/v nginx", "mount", "1.48", "1.41"),
        (
            "service create --mount type=bind,source=/v,target=/v,ro,bind-recursive=writable nginx",
            "mount",
            "1.44",
            "1.41",
        ),
    ],
)
def test_flags_an_old_engine_would_ignore_are_errors(line: str, flag: str, since: str, api: str) -> None:
    # WHEN the engine only supports an older API
    findings = _findings(line, api=api)
    # THEN the error uses the CLI's wording
    assert any(
        severity == "ERROR" and at == flag and f"requires API version {since}, but the Docker daemon" in text
        for severity, at, text in findings
    ), findings
    # and a new engine accepts the flag
    assert not any("requires API version" in text for _, _, text in _findings(line))


def test_exhausted_swarm_address_pool_is_an_error() -> None:
    # GIVEN a swarm whose pool has room for two networks, both taken
    snapshot = world()
    assert snapshot.swarm is not None
    small = msgspec.structs.replace(snapshot.swarm, default_pools=("10.0.0.0/23",))
    # WHEN another overlay is created without a subnet
    findings = _findings("network create -d overlay n", replace(snapshot, swarm=small))
    # THEN it is an error; with a subnet it is none
    assert findings[0][0] == "ERROR"
    assert "address pools are exhausted" in findings[0][2]
    assert _findings("network create -d overlay --subnet 10.50.0.0/24 n", replace(snapshot, swarm=small)) == []


def test_exhausted_bridge_address_pools_are_an_error() -> None:
    # GIVEN a node that has a network in each of the engine's own pools
    bridges = [
        network(f"n-b{i}", f"172.{i}.0.0/16", driver="bridge", scope="local", node_id="mgr") for i in range(17, 32)
    ]
    small = [
        network(f"n-s{i}", f"192.168.{i}.0/20", driver="bridge", scope="local", node_id="mgr")
        for i in range(0, 256, 16)
    ]
    snapshot = world(networks=by_id(*bridges, *small))
    # THEN the next one finds no addresses
    assert ("ERROR", "subnet", "all predefined address pools have been fully subnetted") in _findings(
        "network create n", snapshot
    )


def test_an_overlay_needs_a_manager() -> None:
    # GIVEN a plain engine, and a worker
    plain = world(engine=EngineInfo(id="e", name="box", network_plugins=("bridge", "overlay")), nodes=by_id())
    worker = world(
        engine=EngineInfo(
            id="e", network_plugins=("bridge", "overlay"), swarm=SwarmMembership(node_id="w1", state="active")
        )
    )
    # THEN each gets its own error
    assert any("is not a swarm manager" in text for _, _, text in _findings("network create -d overlay n", plain))
    assert any("from a worker node" in text for _, _, text in _findings("network create -d overlay n", worker))


def test_live_restore_prevents_swarm_init_and_join() -> None:
    # GIVEN an engine with live-restore
    snapshot = world(engine=EngineInfo(id="e", live_restore=True))
    # THEN neither init nor join can work
    for line in ("swarm init", "swarm join --token x a:2377"):
        assert any("live-restore" in text for severity, _, text in _findings(line, snapshot) if severity == "ERROR")


def test_update_ignores_existing_problems() -> None:
    # GIVEN a service on a network that never got a subnet
    before: dict[str, Any] = {
        "Name": "web",
        "Labels": {},
        "TaskTemplate": {"ContainerSpec": {"Image": "nginx:1"}, "Networks": [{"Target": "n-broken"}]},
        "Mode": {"Replicated": {"Replicas": 1}},
        "EndpointSpec": {"Mode": "vip"},
    }
    labelled = {**before, "Labels": {"a": "b"}}
    ported = {
        **before,
        "EndpointSpec": {
            "Ports": [{"Protocol": "tcp", "TargetPort": 80, "PublishedPort": 9100, "PublishMode": "ingress"}]
        },
    }
    # WHEN a label is added THEN there are no findings
    assert _findings("service update --label-add a=b web", before=before, after=labelled) == []
    # WHEN a port in use is added THEN the error is on the update flag
    (only,) = _findings("service update --publish-add 9100:80 web", before=before, after=ported)
    assert only[:2] == ("ERROR", "publish-add")


def test_unlisted_objects_are_not_reported_missing() -> None:
    # GIVEN an empty snapshot
    empty = Snapshot(listed=MappingProxyType({}))
    # THEN no name is reported as missing
    for line in ("service scale web=2", "network connect a b", "node update --availability drain x", "network rm a"):
        assert _findings(line, empty) == []


def test_free_subnets_skip_used_ranges_in_large_pools() -> None:
    # GIVEN a pool of millions of networks, with some taken
    used = subnets.used_subnets(world(), ROUTES)
    # WHEN the next free subnets are requested
    free = subnets.free_subnets(used, (("10.0.0.0/8", 24),), 3)
    # THEN they overlap nothing
    assert free == ("10.0.3.0/24", "10.0.4.0/24", "10.0.5.0/24")
    assert subnets.free_subnets(used, (("10.76.255.0/24", 24), ("10.77.0.0/16", 24)), 3) == ("10.76.255.0/24",)
    assert subnets.free_subnets(used, (("172.16.0.0/12", 16),), 2) == ("172.16.0.0/16", "172.19.0.0/16")


def test_findings_are_sorted_by_severity() -> None:
    # WHEN there are findings of each severity
    request = parse_line("docker service create --cap-add BOGUS --log-opt a=b --mount source=vol,target=/v nginx")
    assert isinstance(request, Request)
    findings = check(request, world(), env=CommandEnvironment(environ={}))
    # THEN errors come before warnings, and warnings before notes
    order = [finding.severity for finding in findings]
    assert order == sorted(order, reverse=True)
    assert set(order) == {DiagnosticLevel.ERROR, DiagnosticLevel.WARNING, DiagnosticLevel.NOTE}
    assert Kind.TASK in world().listed


@pytest.mark.parametrize(
    ("flags", "warns"),
    [("", True), ("-d overlay", True), ("-d macvlan -o parent=eth0", False), ("--config-only", False)],
)
def test_subnet_of_the_nodes_is_noticed_without_their_routes(flags: str, warns: bool) -> None:
    snapshot = world(nodes=by_id(node("w1", address="192.0.2.7"), node("w2", address="198.51.100.7")))
    findings = _findings(f"network create {flags} --subnet 192.0.2.0/24 lan", snapshot)
    assert any("address of w1," in message for _, _, message in findings) is warns


def test_services_leave_the_ingress_network_by_unpublishing_their_ports():
    networks = (changed(each, ingress=True) for each in world().networks.values() if each.name == "app")
    assert "published ports" in planned("network rm app", world(networks=by_id(*networks))).errors[0].suggestion
