"""Benchmark scenario: any number of containers, a tenth as many services and networks, and a stream of events."""

from __future__ import annotations

import asyncio
import copy
from collections.abc import Callable, Sequence

from backends.demo import container_ops
from backends.demo.engine_json import Obj, hex_id, swarm_id
from backends.demo.make.cluster import add_cluster
from backends.demo.make.container import add_container
from backends.demo.make.network import add_builtin_networks, add_network
from backends.demo.make.node import add_node
from backends.demo.make.service import spec
from backends.demo.make.storage import add_image, add_volume
from backends.demo.make.task import endpoint_json, network_of_task
from backends.demo.rows import container_row, service_row
from backends.demo.scenario import Scene
from backends.demo.world import FakeHost, World

#: A single manager: other nodes would trigger SSH connections and distort the measurement.
_NODES = 1
_BATCH_INTERVAL = 0.01
"""Seconds between two batches of events."""


class CachingWorld(World):
    """Caches the entries of list responses until their object changes. Containers' uptimes therefore stop advancing."""

    def __init__(self, clock: Callable[[], float], seed: int) -> None:
        super().__init__(clock, seed)
        self._rows: dict[tuple[str, str], bytes] = {}

    def touch(self, kind: str, key: str) -> None:
        super().touch(kind, key)
        self._rows.pop((kind, key), None)
        self._rows.pop(("counts", self.tasks.get(key, {}).get("ServiceID", key)), None)

    def encode_row(self, kind: str, obj: Obj, render: Callable[[Obj], Obj]) -> bytes:
        key = (kind, obj.get("ID") or obj["Id"])
        if key not in self._rows:
            self._rows[key] = super().encode_row(kind, obj, render)
        return self._rows[key]


def scene(world: World, count: int, rate: float) -> Scene:
    """Builds a simulated one-node swarm for benchmarks.

    It has ``count`` tasks, each with a container. For every 10 tasks, it has 1 service, 1 network, 5 images and 2
    volumes.

    It emits ``rate`` Docker events per second: 60% exec, 20% container start or die, 10% network connect and 10%
    service update.
    """
    add_cluster(world, "synthetic")
    for n in range(_NODES):
        add_node(world, f"node-{n + 1}", f"192.168.9.{n + 1}", role="manager", leader=n == 0)
    host = world.hosts["node-1"]
    add_network(world, "ingress", "10.255.0.0/16", ingress=True)
    add_builtin_networks(world, host)
    groups = max(1, count // 10)
    networks = [
        world.networks[add_network(world, f"net-{n:04}", f"10.{n // 250}.{n % 250}.0/24", attachable=True, age=86400.0)]
        for n in range(groups)
    ]
    for n in range(groups):
        replicas = count // groups + (1 if n < count % groups else 0)
        add_running_service(world, n, f"stack-{n % 20:02}", networks[n], [host] * replicas, 2)
    for n in range(count // 2):
        add_image(world, host, f"registry.example/team/app-{n % 40}:1.{n // 40}")
    for n in range(count // 5):
        add_volume(world, host, f"data-{n:05}", age=86400.0)
    warm(world)
    result = Scene(world, "node-1")
    result.background.append(_Events(result, networks, rate).run)
    return result


def warm(world: World) -> None:
    """Pre-encodes the JSON of the list responses, so that a benchmark measures the client and not the simulation."""
    now = world.now()
    for host in world.hosts.values():
        for container in host.containers.values():
            world.encode_row("container", container, lambda one: container_row(one, now))
    for task in world.tasks.values():
        world.encode_row("task", task, dict)
    for service in world.services.values():
        world.encode_row("service", service, dict)
        world.encode_row("counts", service, lambda one: service_row(world, one, counts=True))


def add_running_service(world: World, n: int, stack: str, network: Obj, hosts: Sequence[FakeHost], first: int) -> None:
    """Adds service number ``n``, with a running task on each of ``hosts``.

    Its IP addresses follow each other from the host number ``first``: the simulation's allocator is too slow for this
    many tasks.
    """
    name = f"{stack}_svc-{n:04}"
    image = f"registry.example/team/app-{n % 40}:1.{n % 7}"
    key = swarm_id(f"service/{name}")
    service_spec = spec(
        name, image, stack=stack, replicas=len(hosts), networks=[(network["Id"], ["svc"])], env=[f"N={n}"]
    )
    base = network["IPAM"]["Config"][0]["Subnet"].rpartition(".")[0]
    service = world.services[key] = world.new_object(key, 86400.0, 3600.0) | {
        "Spec": service_spec,
        "Endpoint": {
            "Spec": service_spec["EndpointSpec"],
            "VirtualIPs": [{"NetworkID": network["Id"], "Addr": f"{base}.{first}/24"}],
        },
    }
    for slot, host in enumerate(hosts, 1):
        world.balancers[network["Id"], host.name] = f"{base}.254"
        attachment = {"Network": network_of_task(network), "Addresses": [f"{base}.{first + slot}/24"]}
        task = assign_task(world, service, slot, host, attachment, age=3600.0)
        run_task(world, task, host, age=3600.0)


def assign_task(world: World, service: Obj, slot: int, host: FakeHost, attachment: Obj, age: float = 0.0) -> Obj:
    task = world.new_object(swarm_id(f"task/{service['Spec']['Name']}/{slot}/{host.name}"), age) | {
        "Labels": {},
        "Spec": service["Spec"]["TaskTemplate"],
        "ServiceID": service["ID"],
        "Slot": slot,
        "NodeID": host.node_id,
        "Status": {"Timestamp": world.stamp(age), "State": "preparing", "Message": "preparing"},
        "DesiredState": "running",
        "NetworksAttachments": [attachment],
    }
    world.put_task(task)
    return task


def run_task(world: World, task: Obj, host: FakeHost, age: float = 0.0) -> Obj:
    """Gives a task its running container, and returns that."""
    service_spec, attachment = world.services[task["ServiceID"]]["Spec"], task["NetworksAttachments"][0]
    name, network = f"{service_spec['Name']}.{task['Slot']}.{task['ID']}", world.networks[attachment["Network"]["ID"]]
    labels = {
        "com.docker.stack.namespace": service_spec["Labels"]["com.docker.stack.namespace"],
        "com.docker.swarm.node.id": host.node_id,
        "com.docker.swarm.service.id": task["ServiceID"],
        "com.docker.swarm.service.name": service_spec["Name"],
        "com.docker.swarm.task": "",
        "com.docker.swarm.task.id": task["ID"],
        "com.docker.swarm.task.name": name,
    }
    networks = {network["Name"]: endpoint_json(task["ID"], network, attachment["Addresses"][0])}
    image = task["Spec"]["ContainerSpec"]["Image"]
    container = add_container(world, host, name, image, age=age, labels=labels, networks=networks, key=hex_id(name))
    status = {"ContainerID": container["Id"], "PID": 4000 + task["Slot"], "ExitCode": 0}
    task["Status"] = {
        "Timestamp": world.stamp(age),
        "State": "running",
        "Message": "started",
        "ContainerStatus": status,
    }
    return container


class _Events:
    """Emits random Docker events for the benchmark, at ``rate`` events per second."""

    def __init__(self, scene: Scene, networks: list[Obj], rate: float) -> None:
        self._world, self._rate = scene.world, rate
        self._host = scene.world.hosts["node-1"]
        self._containers = list(self._host.containers.values())
        self._services = list(scene.world.services.values())
        self._networks = networks
        self._number = 0

    async def run(self) -> None:
        loop = asyncio.get_running_loop()
        last = loop.time()
        owed = 0.0
        while True:
            await asyncio.sleep(_BATCH_INTERVAL)
            now = loop.time()
            owed += (now - last) * self._rate
            last = now
            # Events missed during a stall are skipped: a benchmark needs a steady rate, not a burst.
            for _ in range(min(int(owed), int(self._rate) or 1)):
                self._emit_event()
            owed -= int(owed)

    def _emit_event(self) -> None:
        world, host = self._world, self._host
        self._number += 1
        dice = self._number % 10
        container = world.random.choice(self._containers)
        if dice < 6:
            action = ("exec_create: sh -c check", "exec_start: sh -c check", "exec_die")[self._number % 3]
            more = {"exitCode": "0"} if action == "exec_die" else {}
            world.emit_container(host, container, action, execID=hex_id(f"exec/{self._number}"), **more)
        elif dice < 8:
            if container["State"]["Running"]:
                container_ops.die(world, host, container, 0)
            else:
                container_ops.start(world, host, container)
        elif dice < 9:
            network = world.random.choice(self._networks)
            world.emit(
                host,
                "network",
                "connect",
                network["Id"],
                container=container["Id"],
                name=network["Name"],
                type="overlay",
            )
        else:
            service = world.random.choice(self._services)
            service["Spec"] = copy.copy(service["Spec"])
            world.changed("service", service)
            world.emit_swarm("service", "update", service["ID"], {"name": service["Spec"]["Name"]})
