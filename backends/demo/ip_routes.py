"""Simulated IP routing tables for the hosts in demo mode, derived from the node addresses."""

from __future__ import annotations

import time
from ipaddress import ip_network

from backends.model.ip_routes import HostInterface, KnownRoutes, NodeRoutes
from backends.nodes.cluster_api import Cluster
from backends.nodes.ip_routes import machine_of
from backends.nodes.ip_routes_text import RouteLine, RouteTable

#: (node name, interface, subnet) of the interfaces other than ``eth0``. An empty node name stands for all nodes.
_EXTRA_INTERFACES = (("manager-1", "vpn0", "192.168.40.0/22"), ("", "eth0.120", "10.20.120.0/24"))
#: Prefix length of the node addresses.
_PREFIX_LENGTH = 16


class DemoRoutes:
    """Makes up an IP routing table for each simulated node. Implements ``backends.nodes.ip_routes.RouteSource``."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    @property
    def cached(self) -> KnownRoutes:
        snapshot = self._cluster.snapshot
        nodes = sorted(snapshot.nodes.values(), key=lambda node: (node.id != snapshot.node_id, node.name))
        machines = tuple(_machine(n.id, n.name, n.address) for n in nodes if n.state != "down")
        missing = tuple((n.name, "down, skipped") for n in nodes if n.state == "down")
        if not nodes and snapshot.engine is not None:
            machines = (_machine("", snapshot.engine.name, "10.20.0.11"),)
        return KnownRoutes(machines, missing, time.time())

    async def fetch(self, *, force: bool = False) -> KnownRoutes:
        return self.cached


def _machine(node_id: str, name: str, address: str) -> NodeRoutes:
    routes, interfaces = [], []
    if address and ":" not in address:
        subnet = ip_network(f"{address}/{_PREFIX_LENGTH}", strict=False)
        routes.append(RouteLine(str(subnet), "eth0"))
        interfaces.append(HostInterface("eth0", (f"{address}/{_PREFIX_LENGTH}",), 1500))
    for node, interface, text in _EXTRA_INTERFACES:
        if node in ("", name):
            routes.append(RouteLine(text, interface))
            interfaces.append(HostInterface(interface, (), 1500))
    return machine_of(node_id, name, RouteTable(tuple(routes), tuple(interfaces), "eth0"))
