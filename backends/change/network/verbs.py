"""Registers the ``docker network`` subcommands that dnet-tui can run.

A subcommand is registered with functions for validation, translation into API calls, preview and undo.
"""

from __future__ import annotations

from backends.change.cli.flags import Source
from backends.change.names import find_container, find_network, found
from backends.change.network import check, compile, plan
from backends.change.network.requests import (
    NetworkConnect,
    NetworkCreate,
    NetworkDisconnect,
    NetworkPrune,
    NetworkRemove,
)
from backends.change.network.static import read_holders
from backends.change.network.users import PREDEFINED
from backends.change.plan_summary import UNDO_RECREATE, Undo
from backends.change.predict.inspector import Inspector
from backends.change.pruning import check_filters, delete_each, fetch_inputs, prunes, removed_count
from backends.change.steps import Compiled
from backends.change.verb import Verb
from backends.model import Kind, Snapshot

_MEMBERS = (Source.NETWORK, Source.CONTAINER)


def _node_of_container(request: NetworkConnect | NetworkDisconnect, snapshot: Snapshot) -> str | None:
    container = find_container(snapshot, request.container)
    return container.node_id if container is not None else None


async def _read_address_holders(compiled: Compiled, inspector: Inspector) -> Compiled:
    """Fetches what the check of a static address needs. A stopped container takes its address only when it starts."""
    request = compiled.request
    assert isinstance(request, NetworkConnect)
    container = find_container(inspector.snapshot, request.container)
    has_address = request.options.text("ip") or request.options.text("ip6")
    if has_address and container is not None and container.state == "running":
        await read_holders(found(find_network, (request.network,), inspector.snapshot), inspector)
    return compiled


def _node_of_networks(request: NetworkRemove, snapshot: Snapshot) -> str | None:
    """Returns the ID of the node on which ``docker network rm`` must run to remove node-local networks.

    Returns an empty string unless all the named networks are local to the same node. The command then runs on the
    engine that dnet-tui is connected to.
    """
    networks = [find_network(snapshot, name) for name in request.names]
    nodes = {network.node_id if network is not None and not network.is_swarm else "" for network in networks}
    return nodes.pop() if len(nodes) == 1 else ""


def _creates_local(request: NetworkCreate, snapshot: Snapshot) -> bool:
    return request.options.text("driver", "bridge") != "overlay" and request.options.text("scope") != "swarm"


def _removes_local(request: NetworkRemove, snapshot: Snapshot) -> bool:
    networks = [find_network(snapshot, name) for name in request.names]
    return any(network is not None and not network.is_swarm for network in networks)


def _is_connected(container: str, arguments: tuple[str, ...], snapshot: Snapshot) -> bool:
    containers = [match for match in snapshot.containers.values() if match.name == container]
    return not arguments or any(
        arguments[0] in (n.network, n.network_id) for match in containers for n in match.networks
    )


VERBS = (
    Verb(
        NetworkCreate,
        compile.create,
        plan.create,
        check=check.create,
        undo=lambda request, *_: Undo(NetworkRemove(names=(request.name,))),
        after=plan.after_create,
        is_local=_creates_local,
        done="created",
    ),
    Verb(
        NetworkConnect,
        compile.connect,
        plan.connect,
        _MEMBERS,
        check=check.connect,
        preflight=_read_address_holders,
        undo=lambda request, *_: Undo(NetworkDisconnect(network=request.network, container=request.container)),
        needs=frozenset({Kind.CONTAINER}),
        check_applied=compile.verify_write,
        is_local=lambda *_: True,
        node=_node_of_container,
        done=lambda request, _: f"connected to {request.network}",
    ),
    Verb(
        NetworkDisconnect,
        compile.disconnect,
        plan.disconnect,
        _MEMBERS,
        accepts_candidate=_is_connected,
        check=check.disconnect,
        undo=plan.undo_disconnect,
        needs=frozenset({Kind.CONTAINER}),
        check_applied=compile.verify_write,
        is_local=lambda *_: True,
        node=_node_of_container,
        done=lambda request, _: f"disconnected from {request.network}",
    ),
    Verb(
        NetworkRemove,
        compile.remove,
        plan.remove,
        (Source.NETWORK,),
        accepts_candidate=lambda name, *_: name not in PREDEFINED,
        check=check.remove,
        undo=plan.undo_remove,
        after=plan.after_remove,
        needs=frozenset({Kind.CONTAINER}),
        is_local=_removes_local,
        node=_node_of_networks,
        done="removed",
    ),
    Verb(
        NetworkPrune,
        prunes("networks"),
        plan.prune,
        undo=lambda *_: UNDO_RECREATE,
        needs=frozenset({Kind.CONTAINER}),
        check=check_filters,
        fetch_inputs=fetch_inputs,
        steps=delete_each("networks", lambda *args: (network.id for network in plan.pruned(*args))),
        is_local=lambda *_: True,
        done=removed_count,
        since="1.25",
    ),
)
