"""Small scenarios: a standalone engine, a worker, a manager without quorum and an empty swarm."""

from __future__ import annotations

from backends.demo.engine_json import Obj
from backends.demo.make.cluster import add_cluster
from backends.demo.make.container import add_container
from backends.demo.make.network import add_builtin_networks, add_local_network, add_network
from backends.demo.make.node import add_node
from backends.demo.make.storage import add_image, add_volume
from backends.demo.make.task import endpoint_json
from backends.demo.scenario import Scene
from backends.demo.scenes import demo
from backends.demo.world import FakeHost, World


def scene(world: World, name: str) -> Scene:
    """Builds one of the simulated clusters named ``plain``, ``worker``, ``no-quorum`` and ``empty``."""
    if name == "worker":
        result = demo.scene(world, live=True)
        result.host = "worker-3"
        return result
    if name == "no-quorum":
        result = demo.scene(world, live=False)
        world.quorum = False
        for host in ("manager-2", "manager-3"):
            node = world.nodes[world.hosts[host].node_id]
            node["Status"]["State"] = "down"
            node["ManagerStatus"]["Reachability"] = "unreachable"
        return result
    if name == "empty":
        add_cluster(world, "empty", age=40.0)
        add_node(world, "mgr", "192.168.7.20", role="manager", leader=True, cpus=4, memory=8 << 30, age=40.0)
        add_network(world, "ingress", "10.0.0.0/24", ingress=True, age=40.0)
        add_builtin_networks(world, world.hosts["mgr"])
        return Scene(world, "mgr")
    return _plain(world)


def _plain(world: World) -> Scene:
    host = FakeHost("box", "192.168.7.21")
    host.info.update({"NCPU": 4, "MemTotal": 16 << 30})
    world.hosts["box"] = host
    add_builtin_networks(world, host, swarm=False)
    compose = {"com.docker.compose.project": "blog", "com.docker.compose.version": "2.29.7"}
    key = add_local_network(world, host, "blog_default", "172.19.0.0/16", age=86400.0 * 3, labels=compose)
    network = host.networks[key]
    published: dict[str, list[Obj] | None] = {"80/tcp": [{"HostIp": "0.0.0.0", "HostPort": "8080"}]}
    parts: list[tuple[str, str, str, dict[str, list[Obj] | None]]] = [
        ("blog-web-1", "nginx:1.27", "running", published),
        ("blog-app-1", "blog/app:3.2", "running", {"9000/tcp": None}),
        ("blog-db-1", "postgres:16.4", "running", {"5432/tcp": None}),
        ("blog-migrate-1", "blog/app:3.2", "exited", {}),
    ]
    needs = {"blog-web-1": "app:service_started:false", "blog-app-1": "db:service_started:false"}
    volume: Obj = {
        "Type": "volume",
        "Name": "blog_dbdata",
        "Source": "/var/lib/docker/volumes/blog_dbdata/_data",
        "Destination": "/var/lib/postgresql/data",
        "Driver": "local",
        "Mode": "z",
        "RW": True,
        "Propagation": "",
    }
    for n, (name, image, state, ports) in enumerate(parts):
        add_container(
            world,
            host,
            name,
            image,
            age=3 * 86400.0,
            state=state,
            networks={"blog_default": endpoint_json(name, network, f"172.19.0.{n + 2}/16", [name, name.split("-")[1]])},
            network_mode="blog_default",
            ports=ports,
            labels={
                **compose,
                "com.docker.compose.project.config_files": "/srv/blog/compose.yaml",
                "com.docker.compose.service": name.split("-")[1],
                "com.docker.compose.depends_on": needs.get(name, ""),
            },
            mounts=[volume] if name == "blog-db-1" else None,
            restart="unless-stopped",
        )
        add_image(world, host, image)
    add_volume(world, host, "blog_dbdata", age=3 * 86400.0, labels=compose)
    return Scene(world, "box")
