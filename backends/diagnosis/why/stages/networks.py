"""Networks and host ports that a node cannot set up."""

from __future__ import annotations

import re
from dataclasses import replace

from backends.change.network.subnets import overlapping, read, used_subnets
from backends.change.service.ports import show_port
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault
from backends.diagnosis.faults.networks import to_free_subnet
from backends.diagnosis.faults.view import NetworkState
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.why.case import Case, CauseRule
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.queries import ApiPathQuery, InspectQuery, LocalNetworksQuery, NodeOutputQuery
from backends.diagnosis.why.rules import certain, on_error
from backends.model import Kind, Network, Snapshot
from backends.model.container import TASK_LABEL
from backends.model.spec import nested
from backends.util.wording import listing


def _networks(case: Case) -> list[Network]:
    return [network for one in case.task.networks if (network := case.snapshot.networks.get(one.network_id))]


def _restart(case: Case) -> Fix:
    return NetworkState(case.snapshot).engine_restart(case.node)


@on_error(r"(?:Bind for|listen \w+|bind host port(?: for)?) (?:[\d.]*|\[?::\]?):(\d+).*already (allocated|in use)")
def _host_port(case: Case, match: re.Match[str]) -> Explanation:
    number, node_id, fix = int(match[1]), case.task.node_id, NO_FIX
    if port := next((one for one in case.service.ports if one.published == number), None):
        old = {"TargetPort": port.target, "PublishedPort": number, "Protocol": port.protocol, "PublishMode": port.mode}
        new = show_port(old | {"PublishedPort": "PORT"})
        fix = case.update("--publish-rm", show_port(old), "--publish-add", new, placeholders=("PORT",))
    protocol = port.protocol if port else "tcp"
    sockets = case.ask(NodeOutputQuery(node_id, ("ss", "-lnp", f"--{protocol}", f"sport = :{number}"))) or ""
    holder = "another container" if match[2] == "allocated" else "a process"
    if process := re.search(r'"([^"]+)",pid=(\d+)', sockets):
        holder = f"the process {process[1]} (PID {process[2]})"
    for container in case.ask(ApiPathQuery(node_id, "/containers/json")) or ():
        if any((one.get("PublicPort"), one.get("Type")) == (number, protocol) for one in container.get("Ports") or ()):
            name = container["Names"][0].lstrip("/")
            holder = f"the container {name}"
            if not nested(container, "Labels", TASK_LABEL):
                fix = Fix.of(FixEffect.DOCKER, "docker stop", name).on(case.node).warned(f"{name} stops serving.")
    advice = f"Publish another port, or free this one. To find the holder, run on {case.node}: sudo ss -lntup"
    return certain(Cause.HOST_PORT_IN_USE, f"port {number} on {case.node} is held by {holder}", (), fix, advice)


@on_error(r"Pool overlaps with other one|networks have overlapping IPv4")
def _overlap(case: Case, _: re.Match[str]) -> Explanation:
    listed = case.ask(LocalNetworksQuery(case.task.node_id)) or ()
    local = {one.id: one for one in listed}
    pairs = [
        (network, other.network)
        for network in _networks(case)
        for subnet in map(read, network.subnets)
        if subnet
        for other in overlapping(subnet, used_subnets(Snapshot(networks=local)))
        if other.network and other.network.id != network.id
    ]
    suspects = [pairs[0][0]] if pairs else _networks(case)
    names = " or ".join(f"{one.name} ({listing(one.subnets)})" for one in suspects) or "a network"
    message = f"the subnet of {names} overlaps {pairs[0][1].name if pairs else 'another network'} on {case.node}"
    fault = NetworkFault(FaultCause.SUBNET_OVERLAP, message, FaultLocation(case.node))
    if len(suspects) == 1:
        view = NetworkState(replace(case.snapshot, networks=local | dict(case.snapshot.networks)))
        fault = to_free_subnet(view, fault, suspects[0])
    advice = f"Recreate one of the two with a free --subnet, or remove the one on {case.node} if it is a leftover."
    return certain(Cause.NODE_SUBNET_OVERLAP, message, fault.evidence, fault.fix, advice)


@on_error(r'configuration network "(.+?)" does not exist')
def _config_network(case: Case, match: re.Match[str]) -> Explanation:
    model = case.ask(InspectQuery("", Kind.NETWORK, match[1]))
    pool = (nested(model, "IPAM", "Config") or [{}])[0]
    flags = ["--subnet", pool.get("Subnet", "SUBNET"), "--ip-range", "RANGE"]
    flags += ["--gateway", pool["Gateway"]] if pool.get("Gateway") else []
    flags += ["-o", f"parent={nested(model, 'Options', 'parent') or 'INTERFACE'}", match[1]]
    unknown = tuple(word for word in ("SUBNET", "RANGE", "INTERFACE") if word in " ".join(flags))
    fix = Fix.of(FixEffect.DOCKER, "docker network create --config-only", *flags, placeholders=unknown).on(case.node)
    message = f"the config-only network {match[1]} does not exist on {case.node}"
    return certain(Cause.NODE_NETWORK_MISSING, message, (), fix, "Each node needs it, with an --ip-range of its own.")


@on_error(r"invalid subinterface vlan name ([^\s,]+)|parent interface was not found on the host: (\S+)")
def _parent(case: Case, match: re.Match[str]) -> Explanation:
    message = f"{case.node} has no interface {match[1] or match[2]}, which a network has as its parent"
    advice = f"Recreate the config-only network on {case.node} with -o parent= set to an interface that ip link lists."
    return certain(Cause.NODE_NETWORK_MISSING, message, advice=advice)


@on_error(r"error creating vxlan interface: file exists")
def _vxlan(case: Case, _: re.Match[str]) -> Explanation:
    ids = ",".join(one.options.get("com.docker.network.driver.overlay.vxlanid_list", "") for one in _networks(case))
    command = ("env", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "ip", "-o", "-d", "link", "show", "type", "vxlan")
    links = case.ask(NodeOutputQuery(case.task.node_id, command)) or ""
    for name, id in re.findall(r"^\d+: ([^:@\s]+).* vxlan id (\d+)", links, re.MULTILINE):
        if id in ids.split(","):
            fix = Fix.of(FixEffect.INTERFACE, "ip link delete", name).on(case.node)
            fix = (
                fix if name.startswith("vx-") else fix.warned("Docker did not create it. Whatever uses it is cut off.")
            )
            message = f"the interface {name} on {case.node} holds the VXLAN ID {id} of an overlay network"
            return certain(Cause.NODE_NETWORK_STALE, message, fix=fix)
    message = f"a leftover interface on {case.node} holds the VXLAN ID of an overlay network"
    advice = f"On {case.node}, find it with ip -d link show type vxlan and remove it with ip link delete; or reboot."
    return Explanation(Cause.NODE_NETWORK_STALE, message, advice=advice)


@on_error(r"iptables.*(?:No chain/target/match by that name|Chain '\S+' does not exist)")
def _chain(case: Case, _: re.Match[str]) -> Explanation:
    message = f"Docker's iptables chains are missing on {case.node}, as after a firewall reload"
    return certain(Cause.NODE_NETWORK_STALE, message, fix=_restart(case))


@on_error(r"non-overlapping IPv4 address pool|fully subnetted|no available IPv4 addresses on .*pools: (\S+)")
def _local_addresses(case: Case, match: re.Match[str]) -> Explanation:
    if match[1]:
        advice = f"Stop the users of {match[1]} on {case.node}, and recreate it with a larger --subnet or --ip-range."
        return certain(Cause.NODE_NETWORK_FULL, f"{match[1]} on {case.node} has no free address", advice=advice)
    advice = f"Remove unused networks on {case.node}, or create docker_gwbridge there with a free --subnet."
    return certain(Cause.NODE_NETWORK_FULL, f"{case.node} has no free subnet for a bridge network", advice=advice)


@on_error(
    r"(?:failed|networking|^failed to allocate gateway \S+): (Address already in use)|^(Address already in use)"
    r"|endpoint with name \S+ already exists"
)
def _stale(case: Case, match: re.Match[str]) -> Explanation:
    message = f"a leftover endpoint on {case.node} holds the task's {'address' if match.lastindex else 'name'}"
    return Explanation(Cause.NODE_NETWORK_STALE, message, advice=f"If this persists, restart Docker on {case.node}.")


@on_error(r"to bridge (\S+) failed: .*(?:not exist|not find|no such)")
def _bridge(case: Case, match: re.Match[str]) -> Explanation:
    """Restarting the engine is the last resort, because that can leave VXLAN interfaces behind."""
    name, fix = match[1], _restart(case)
    networks = case.ask(LocalNetworksQuery(case.task.node_id)) or ()
    if pools := [pool for one in networks if one.name == name for pool in one.ipam.configs if pool.gateway]:
        addresses = (f"{pool.gateway}/{pool.subnet.partition('/')[2]}" for pool in pools)
        steps = (Fix.of(FixEffect.ADD_ADDRESS, "ip address add", one, "dev", name) for one in addresses)
        fix = Fix.chain(Fix.of(FixEffect.INTERFACE, "ip link add", name, "up", "type", "bridge"), *steps).on(case.node)
    advice = "Restart the other containers on that bridge, which have lost their link to it."
    return certain(Cause.NODE_NETWORK_STALE, f"the bridge {name} has disappeared from {case.node}", (), fix, advice)


RULES: tuple[CauseRule, ...] = (
    _host_port,
    _overlap,
    _config_network,
    _parent,
    _vxlan,
    _chain,
    _local_addresses,
    _stale,
    _bridge,
)
