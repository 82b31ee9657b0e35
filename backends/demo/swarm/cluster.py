"""Simulated operations on nodes and on the swarm as a whole."""

from __future__ import annotations

from backends.demo.engine_json import Obj, swarm_id
from backends.demo.http import HttpError
from backends.demo.make.cluster import join_tokens
from backends.demo.make.network import add_local_network, allocate_balancer
from backends.demo.make.node import add_node
from backends.demo.swarm.orchestrator import Orchestrator
from backends.demo.world import FakeHost, World

ALREADY_MEMBER = (
    'This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.'
)


def check_version(obj: Obj, version: str) -> None:
    """Raises ``HttpError`` unless ``version`` is the object's current version index.

    As in Docker, an outdated version gives status 500, ``update out of sequence``.
    """
    if not version.isdigit():
        raise HttpError(400, f"invalid version '{version}': strconv.ParseUint: parsing \"{version}\": invalid syntax")
    if int(version) != obj["Version"]["Index"]:
        raise HttpError(500, "rpc error: code = Unknown desc = update out of sequence")


def update_node(world: World, orchestrator: Orchestrator, node: Obj, spec: Obj) -> None:
    """Updates a node's labels, role and availability, and reschedules the affected tasks.

    Raises ``HttpError`` on an attempt to demote the last manager.
    """
    old = node["Spec"]
    if old["Role"] == "manager" and spec.get("Role") == "worker":
        if sum(n["Spec"]["Role"] == "manager" for n in world.nodes.values()) == 1:
            raise HttpError(
                400,
                "rpc error: code = FailedPrecondition desc = attempting to demote the last manager of the swarm",
            )
        node.pop("ManagerStatus", None)
    elif old["Role"] == "worker" and spec.get("Role") == "manager":
        node["ManagerStatus"] = {"Reachability": "reachable", "Addr": f"{node['Status']['Addr']}:2377"}
    node["Spec"] = {**old, **spec}
    attributes = {"name": node["Description"]["Hostname"]}
    for key, attribute in (("Availability", "availability"), ("Role", "role")):
        if old[key] != node["Spec"][key]:
            attributes |= {f"{attribute}.old": old[key], f"{attribute}.new": node["Spec"][key]}
    world.changed("node", node)
    world.emit_swarm("node", "update", node["ID"], attributes)
    if node["Spec"]["Availability"] == "drain":
        evacuate(world, orchestrator, node)
    orchestrator.reschedule()


def evacuate(world: World, orchestrator: Orchestrator, node: Obj) -> None:
    """Stops all service tasks on a drained node. The orchestrator later replaces the replicated ones on other nodes."""
    for task in list(world.tasks.values()):
        if task.get("NodeID") == node["ID"] and task["DesiredState"] in ("running", "ready") and task.get("ServiceID"):
            orchestrator.end(task)


def remove_node(world: World, node: Obj, *, force: bool) -> None:
    """Removes a node. Without ``force``, raises ``HttpError`` if the node is a manager or is not down."""
    if not force and node["Spec"]["Role"] == "manager":
        raise HttpError(
            400,
            f"rpc error: code = FailedPrecondition desc = node {node['ID']} is a cluster manager and is a "
            "member of the raft cluster. It must be demoted to worker before removal",
        )
    if not force and node["Status"]["State"] != "down":
        raise HttpError(
            400, f"rpc error: code = FailedPrecondition desc = node {node['ID']} is not down and can't be removed"
        )
    for task in [t for t in world.tasks.values() if t.get("NodeID") == node["ID"]]:
        world.drop_task(task["ID"])
    del world.nodes[node["ID"]]
    world.touch("node", node["ID"])
    world.emit_swarm("node", "remove", node["ID"], {"name": node["Description"]["Hostname"]})


def leave_swarm(world: World, host: FakeHost, *, force: bool) -> None:
    """Makes a host leave the swarm.

    Raises ``HttpError`` 503 if the host is not in a swarm, or if it is a manager and ``force`` is not set.
    """
    if host.info.get("Swarm", {}).get("LocalNodeState") in ("pending", "error"):
        del host.info["Swarm"]
        return
    node = world.nodes.get(host.node_id)
    if node is None or world.cluster is None:
        raise HttpError(503, "This node is not part of a swarm")
    if node["Spec"]["Role"] == "manager" and not force:
        raise HttpError(
            503,
            "You are attempting to leave the swarm on a node that is participating as a manager. "
            "Removing the last manager erases all current state of the swarm. Use `--force` to ignore this message.",
        )
    node["Status"] = {"State": "down", "Addr": host.address}
    host.node_id = ""
    world.touch("node", node["ID"])


def join_swarm(world: World, orchestrator: Orchestrator, host: FakeHost, body: Obj) -> None:
    """Joins a standalone engine to the swarm. On failure, raises ``HttpError`` with a real engine's error message."""
    if host.node_id:
        raise HttpError(503, ALREADY_MEMBER)
    token = str(body.get("JoinToken", ""))
    if not token.startswith("SWMTKN-1-") or token.count("-") != 3:
        raise HttpError(400, "invalid join token")
    tokens = world.cluster["JoinTokens"] if world.cluster is not None else {}
    remote = (body.get("RemoteAddrs") or [""])[0]
    manager_addresses = {m["ManagerStatus"]["Addr"] for m in world.nodes.values() if "ManagerStatus" in m}
    if world.cluster is None or remote not in manager_addresses:
        raise HttpError(
            503,
            'rpc error: code = Unavailable desc = connection error: desc = "transport: Error while dialing: dial tcp '
            f'{remote}: connect: connection refused"',
        )
    role = next((role for role, role_token in tokens.items() if role_token == token), "")
    if not role:
        raise HttpError(
            503, "rpc error: code = InvalidArgument desc = A valid join token is necessary to join this cluster"
        )
    if host.info.get("_slow"):
        host.info["Swarm"] = {"NodeID": "", "NodeAddr": host.address, "LocalNodeState": "pending"}
        raise HttpError(
            503,
            "Timeout was reached before node joined. The attempt to join the swarm will continue in the background. "
            'Use the "docker info" command to see the current swarm status of your node.',
        )
    make_node(world, host, role.lower(), str(body.get("Availability") or "active"))
    orchestrator.reschedule()


def make_node(world: World, host: FakeHost, role: str, availability: str) -> Obj:
    """Adds an existing host to the swarm and returns its node. The first node becomes the leader."""
    first = not world.nodes
    added = add_node(
        world, host.name, host.address, role=role, leader=first, availability=availability, engine=host.engine,
        api=host.api, age=0.0, cpus=host.info["NCPU"], memory=host.info["MemTotal"],
        key=swarm_id(f"node/{host.name}/{world.next_index()}"),
    )  # fmt: skip
    world.hosts[host.name] = host
    host.node_id = added.node_id
    host.info.pop("Swarm", None)
    if not any(n["Name"] == "docker_gwbridge" for n in host.networks.values()):
        add_local_network(world, host, "docker_gwbridge", "172.18.0.0/16", age=0.0)
    for key in [key for key, network in world.networks.items() if network["Ingress"]]:
        allocate_balancer(world, key, host.name)
    node = world.nodes[host.node_id]
    world.touch("node", host.node_id)
    world.emit_swarm("node", "create", node["ID"], {"name": host.name})
    return node


def update_swarm(world: World, spec: Obj, query: dict[str, str]) -> None:
    """Stores the swarm's spec and rotates the join tokens if requested."""
    cluster = world.cluster
    if cluster is None:
        raise HttpError(503, "This node is not part of a swarm")
    check_version(cluster, query.get("version", ""))
    cluster["Spec"] = spec
    for role in ("Worker", "Manager"):
        if query.get(f"rotate{role}Token", "") in ("1", "true"):
            cluster["JoinTokens"][role] = join_tokens(f"{cluster['ID']}/{world.index}")[role]
    if query.get("rotateManagerUnlockKey", "") in ("1", "true"):
        world.unlock_key = f"SWMKEY-1-{swarm_id(f'key/{world.index}')}"
    world.changed("swarm", cluster)
