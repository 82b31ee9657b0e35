"""Benchmark scenario: a swarm that is large in every dimension, and the failure of a tenth of its nodes."""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable, Sequence

from backends.demo.engine_json import Obj
from backends.demo.make.cluster import add_cluster
from backends.demo.make.network import add_builtin_networks, add_network
from backends.demo.make.node import add_node
from backends.demo.scenario import Scene
from backends.demo.world import FakeHost, World
from tests.fake.scenes.synthetic import CachingWorld, add_running_service, assign_task, run_task, warm

SERVICES_PER_NODE, REPLICAS, SERVICES_PER_STACK, MANAGERS = 5, 6, 10, 3
#: Seconds until the replacement of a lost task runs.
START_TIME = 5.0


def scene(nodes: int, name: Callable[[int], str]) -> Scene:
    """Builds the swarm. ``name`` returns a node's host name for its number. Each stack has one overlay network."""
    world = CachingWorld(time.time, 1)
    add_cluster(world, "large")
    add_network(world, "ingress", "10.255.0.0/16", ingress=True)
    for number in range(nodes):
        role = "manager" if number < MANAGERS else "worker"
        host = add_node(world, name(number), f"10.254.{number // 250}.{number % 250 + 1}", role=role, leader=not number)
        add_builtin_networks(world, host)
    turns = itertools.cycle(world.hosts.values())
    for group in range(nodes * SERVICES_PER_NODE // SERVICES_PER_STACK):
        stack, subnet = f"stack-{group:03}", f"10.{group // 250}.{group % 250}.0/24"
        network = world.networks[add_network(world, f"{stack}_default", subnet, stack=stack, age=86400.0)]
        for index in range(SERVICES_PER_STACK):
            hosts, first = list(itertools.islice(turns, REPLICAS)), 2 + index * (REPLICAS + 1)
            add_running_service(world, group * SERVICES_PER_STACK + index, stack, network, hosts, first)
    warm(world)
    return Scene(world, name(0))


def failing(nodes: int) -> range:
    """The numbers of the workers that fail. They are far apart, so that three in five services lose a task."""
    return range(9, nodes, 10)


def fail(world: World, hosts: Sequence[FakeHost]) -> None:
    """Marks nodes as down, and replaces their tasks on the other nodes, as Swarm does when heartbeats are missed."""
    lost = {host.node_id for host in hosts}
    turns = itertools.cycle([host for host in world.hosts.values() if host.node_id not in lost])
    replacements: list[tuple[Obj, FakeHost]] = []
    for task in [task for task in world.tasks.values() if task["NodeID"] in lost]:
        task["DesiredState"] = "shutdown"
        world.changed("task", task)
        service, host = world.services[task["ServiceID"]], next(turns)
        network, address = task["NetworksAttachments"][0]["Network"], task["NetworksAttachments"][0]["Addresses"][0]
        base, _, last = address.removesuffix("/24").rpartition(".")
        attachment = {"Network": network, "Addresses": [f"{base}.{int(last) + 100}/24"]}
        world.balancers[network["ID"], host.name] = f"{base}.254"
        replacements.append((assign_task(world, service, task["Slot"], host, attachment), host))
    for host in hosts:
        node = world.nodes[host.node_id]
        node["Status"] |= {"State": "down", "Message": "heartbeat failure"}
        world.changed("node", node)
        change = {"name": host.name, "state.old": "ready", "state.new": "down"}
        world.emit_swarm("node", "update", host.node_id, change)

    def start() -> None:
        for container, task, host in [(run_task(world, task, host), task, host) for task, host in replacements]:
            world.changed("task", task)
            world.emit_container(host, container, "create")
            world.emit_container(host, container, "start")

    world.schedule.after(START_TIME, start)
