"""Infrastructure of the simulated demo cluster: hosts, networks, configs, secrets and volumes."""

from __future__ import annotations

from typing import Any

from backends.demo.engine_json import swarm_id
from backends.demo.make.cluster import add_cluster
from backends.demo.make.network import add_builtin_networks, add_local_network, add_network
from backends.demo.make.node import GIB, add_node
from backends.demo.make.storage import add_config, add_secret, add_volume
from backends.demo.world import World

DAY = 86400.0
HOUR = 3600.0
MINUTE = 60.0
#: Seconds since worker-5 went down (14:26:03; the demo's time is 14:32:07).
WORKER_5_DOWN = 364.0
#: Driver options of the only shared volume.
NFS = {"type": "nfs", "o": "addr=10.20.0.5,rw,nfsvers=4", "device": ":/export/prometheus"}
_WEAVE = (("Network", "weave"),)


def add_infrastructure(world: World) -> None:
    """Adds the simulated swarm's hosts, networks, configs, secrets and volumes, but no services."""
    add_cluster(world, "demo", autolock=True)["ID"] = swarm_id("cluster/demo", "n5t0c3yd8pq2e6hs")
    _nodes(world)
    _networks(world)
    _stored(world)
    _volumes(world)


def _nodes(world: World) -> None:
    bridge_warnings = {
        "BridgeNfIptables": False,
        "BridgeNfIp6tables": False,
        "Warnings": ["WARNING: bridge-nf-call-iptables is disabled", "WARNING: bridge-nf-call-ip6tables is disabled"],
    }

    def add(name: str, address: str, zone: str, labels: dict[str, str] | None = None, **options: Any) -> None:
        add_node(world, name, address, role=name.partition("-")[0], labels={**(labels or {}), "zone": zone}, **options)
        world.hosts[name].needs_reboot = name == "worker-2"

    key, web = swarm_id("node/manager-1", "k2v9x7m1q0r4wz8b"), {"tier": "web"}
    cgroup_v1 = {"CgroupVersion": "1", "CgroupDriver": "cgroupfs"}
    add("manager-1", "10.20.0.11", "a", leader=True, plugins=_WEAVE, info=bridge_warnings, key=key)
    add("manager-2", "10.20.0.12", "b", plugins=_WEAVE)
    add("manager-3", "10.20.0.13", "c")
    add("worker-1", "10.20.1.21", "a", web, plugins=_WEAVE, info={"LoggingDriver": "syslog"})
    add("worker-2", "10.20.1.22", "b", web, engine="27.3.1", api="1.47", cpus=4, memory=int(15.6 * GIB), info=cgroup_v1)
    add("worker-3", "10.20.1.23", "b", web, info={"KernelVersion": "6.12.48-amd64", "DockerRootDir": "/data"})
    add("worker-4", "10.20.1.24", "c", availability="drain")
    add("worker-5", "10.20.1.25", "c", web, state="down", message="heartbeat failure")
    world.find("node", "worker-5")["Spec"]["Labels"]["disk"] = "ssd"
    for name, ago in (("worker-5", WORKER_5_DOWN), ("worker-4", 3 * DAY), ("manager-2", 21 * MINUTE)):
        world.find("node", name)["UpdatedAt"] = world.stamp(ago)


def _networks(world: World) -> None:
    add_network(world, "ingress", "10.0.0.0/24", ingress=True, age=41 * DAY)
    key = swarm_id("network/myoverlaynetwork", "k3w9q1x7mz0vbn2c")
    add_network(world, "myoverlaynetwork", "10.0.9.0/24", attachable=True, age=12 * DAY, key=key)
    for node, last in (("manager-1", 7), ("worker-1", 9), ("worker-2", 10)):
        world.balancers[key, node] = f"10.0.9.{last}"
    key = swarm_id("b", "q8d1m3k0z7vx")
    add_network(world, "shop_backend", "10.0.10.0/24", stack="shop", internal=True, age=34 * DAY, key=key)
    add_network(world, "shop_frontend", "10.0.11.0/24", stack="shop", age=34 * DAY, key=swarm_id("f", "r5t9w2c6b1na"))
    add_network(world, "observe_metrics", "10.0.12.0/27", stack="observe", attachable=True, age=20 * DAY)
    add_network(world, "edge_public", "10.0.13.0/24", stack="edge", options={"encrypted": ""}, age=41 * DAY)
    ipam, parent = {"Config": [{"IPRange": "10.20.120.0/26"}]}, {"parent": "eth0.120"}
    add_network(world, "vlan120", "10.20.120.0/24", driver="macvlan", ipam=ipam, options=parent, age=30 * DAY)
    for host in world.hosts.values():
        add_builtin_networks(world, host)
    for node, name, subnet, age in (
        ("manager-2", "shop-old_default", "172.19.0.0/16", 34 * DAY),
        ("manager-3", "test-net", "172.19.0.0/16", 9 * DAY),
        ("worker-1", "build_default", "172.19.0.0/16", 3 * DAY),
        ("worker-1", "report_default", "172.20.0.0/16", 12 * DAY),
        ("worker-3", "build_default", "172.19.0.0/16", 3 * DAY),
        ("worker-3", "ci_4711", "172.20.0.0/16", 4 * MINUTE),
    ):
        project = {"com.docker.compose.project": name.removesuffix("_default")} if name.endswith("_default") else {}
        add_local_network(world, world.hosts[node], name, subnet, age=age, labels=project)


def _stored(world: World) -> None:
    add_config(world, "webapp1_php.ini", "memory_limit = 128M\n", age=12 * DAY)
    add_config(world, "shop_api_toml_v6", "[pool]\nsize = 40\n", stack="shop", age=34 * DAY)
    add_config(world, "shop_api_toml_v7", "[pool]\nsize = 20\nwait_ms = 1000\n", stack="shop", age=MINUTE)
    add_config(world, "shop_nginx_v2", "server { listen 8080; }\n", stack="shop", age=9 * DAY)
    add_config(world, "observe_prometheus_yml", "scrape_configs: []\n", stack="observe", age=20 * DAY)
    add_config(world, "observe_loki_yml", "auth_enabled: false\n", stack="observe", age=20 * DAY)
    add_secret(world, "webapp1_db_password", age=12 * DAY)
    add_secret(world, "shop_db_password", stack="shop", age=34 * DAY)
    add_secret(world, "shop_db_v4", age=11 * MINUTE)
    add_secret(world, "observe_grafana_admin", stack="observe", age=20 * DAY)
    add_secret(world, "edge_dns_token", stack="edge", age=41 * DAY)


def _volumes(world: World) -> None:
    hosts = world.hosts
    hosts["worker-1"].build_steps, hosts["worker-3"].build_steps = 126, 51
    stack = "com.docker.stack.namespace"
    add_volume(world, hosts["worker-1"], "mysql-data", age=12 * DAY)
    add_volume(world, hosts["worker-1"], "report_dbdata", age=12 * DAY, labels={"com.docker.compose.project": "report"})
    add_volume(world, hosts["manager-3"], "shop_pgdata", age=34 * DAY, labels={stack: "shop"})
    add_volume(world, hosts["manager-3"], "observe_grafana", age=20 * DAY, labels={stack: "observe"})
    add_volume(world, hosts["worker-5"], "loki-data", age=20 * DAY, labels={stack: "observe"})
    add_volume(world, hosts["worker-1"], "shop_redis", age=34 * DAY, labels={stack: "shop"})  # left behind
    add_volume(world, hosts["worker-3"], "shop_redis", age=6 * MINUTE, labels={stack: "shop"})
    add_volume(world, hosts["worker-1"], "observe_prometheus", age=20 * DAY, labels={stack: "observe"}, options=NFS)
    for name in ("manager-1", "manager-2", "manager-3"):
        add_volume(world, hosts[name], "edge_certificates", age=41 * DAY, labels={stack: "edge"})
    add_volume(world, hosts["manager-1"], "registry-cache", age=41 * DAY)
    anonymous = "3f0c9a1e77d24b51a6c8e2f09b44d7510c6be83f9a21d5e47708cb31f6ad92e4"
    add_volume(world, hosts["manager-1"], anonymous, age=34 * DAY, labels={"com.docker.volume.anonymous": ""})
