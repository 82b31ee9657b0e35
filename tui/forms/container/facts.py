"""Builds the hints, suggested values and side panel of the ``docker run`` form."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from backends.change.candidates import Candidate
from backends.change.cli.flag_error import BadValue
from backends.change.container.check import accepts_containers, requested_ports, taken_ports
from backends.change.container.requests import ContainerCreate
from backends.change.diagnostic import Diagnostic, choose_from, error
from backends.change.names import find_node
from backends.change.network.addresses import describe_capacity
from backends.change.network.paths import describe_peers
from backends.change.service.check import next_free_port
from backends.model import Network, Node
from backends.state.health import skip_reason
from backends.state.relations import relations
from backends.util.wording import bracketed, listing
from tui.forms.lines import caution, good, heading, pair, quiet, wrapped
from tui.forms.network.address import address_candidates
from tui.forms.network.connect import network_candidate
from tui.forms.service.facts import has_image, image_note
from tui.forms.spec import FieldOffer, FormView
from tui.text.ago import size
from tui.text.span import Line

_RESTART = (
    ("no", "never restarted"),
    ("unless-stopped", "on exit and reboot, unless you stopped it"),
    ("always", "on exit; on reboot even if you stopped it"),
    ("on-failure:3", "up to three times, if its exit code is not 0"),
)


# The node


def node_id(view: FormView) -> str:
    """Returns the ID of the node that the form's node field names, or an empty string if the field names no known node.

    Callers treat an empty ID as the engine that dnet-tui is connected to.
    """
    node = find_node(view.ctx.snapshot, view.text("node")) if view.text("node") else None
    return node.id if node is not None else ""


def _node(view: FormView) -> Node | None:
    return view.snapshot.nodes.get(view.snapshot.node_id)


def _nodes(view: FormView) -> dict[str, str]:
    """Maps each node's ID to the reason why the node is unavailable, such as ``it is down``; ``""`` if available."""
    snapshot = view.ctx.snapshot
    nodes = sorted(snapshot.nodes.values(), key=lambda n: (n.id != snapshot.node_id, n.name))
    return {node.id: skip_reason(node, snapshot, view.ctx.access_status.get(node.id)) for node in nodes}


def _image(view: FormView, id: str) -> bool | None:
    return has_image(view, id) if view.is_valid("IMAGE") else None


def _ports(view: FormView) -> Sequence[tuple[str, int, str]]:
    return requested_ports(view.request) if isinstance(view.request, ContainerCreate) else ()


def _ports_taken(view: FormView, id: str) -> list[int]:
    requested = _ports(view)
    taken = taken_ports(view.ctx.snapshot, id) if requested else {}
    return [port for _, port, protocol in requested if (port, protocol) in taken]


def node_list(view: FormView, typed: str, *, only_free_ports: bool = False) -> Sequence[Candidate]:
    """Returns completions for the form's node field: the nodes that can run the container.

    Nodes where the requested ports are free come first. Ties go to nodes that already have the image.
    """
    nodes = view.ctx.snapshot.nodes
    ranked = []
    for id, why in _nodes(view).items():
        if why or typed.lower() not in nodes[id].name.lower():
            continue
        image, taken = _image(view, id), _ports_taken(view, id)
        if taken and only_free_ports:
            continue
        ports = f"port {listing(list(map(str, taken)))} in use" if taken else ""
        text = "   ".join(filter(None, (image_note(image), ports, f"{size(nodes[id].memory)} memory")))
        ranked.append((bool(taken), image is False, Candidate(nodes[id].name, text)))
    return tuple(candidate for *_, candidate in sorted(ranked, key=lambda row: row[:2]))


def node_hint(view: FormView) -> Line | None:
    """Returns the hint beside the form's node field.

    The hint counts the nodes that can run the container: ``3 eligible``. If the field is empty, the hint is ``this
    node`` or ``this engine``.
    """
    nodes = _nodes(view)
    if not view.text("node"):
        return quiet("this node" if len(nodes) > 1 else "this engine")
    count = sum(not why for why in nodes.values())
    return quiet(f"{count} eligible") if view.is_valid("node") else None


def node_below(view: FormView) -> Line | None:
    """Returns the hint below the node field: the nodes that cannot run the container, with the reasons."""
    nodes = view.ctx.snapshot.nodes
    others = [f"{nodes[id].name}: {why}" for id, why in _nodes(view).items() if why]
    return quiet(f"unavailable: {listing(others, 3)}") if others and view.focused == "node" else None


def node_offer(view: FormView) -> FieldOffer | None:
    """Suggests another node for the new container, if a port to be published is already in use on the chosen node."""
    if not _ports_taken(view, view.snapshot.node_id):
        return None
    return FieldOffer.first_of(candidate.text for candidate in node_list(view, "", only_free_ports=True))


def checks(view: FormView) -> Sequence[Diagnostic]:
    """Validates the node field: returns an error if the node does not exist or cannot run the container."""
    text = view.text("node")
    if not text:
        return ()
    node = find_node(view.ctx.snapshot, text)
    eligible = [candidate.text for candidate in node_list(view, "")]
    if node is None:
        return (error(f"node {text} not found", "node", choose_from(listing(eligible, 5))),)
    why = _nodes(view)[node.id]
    return (error(f"{text} is unavailable: {why}.", "node", choose_from(listing(eligible, 5))),) if why else ()


# Name, networks, ports and the rest


def name_hint(view: FormView) -> Line | None:
    """Returns the hint that confirms that the typed container name is unused, such as ``✓ free on worker-3``."""
    if not view.list("name"):
        return quiet("random if empty")
    node = _node(view)
    return good(f"free on {node.name}" if node is not None else "free") if view.is_valid("name") else None


def _usable(view: FormView) -> list[Network]:
    snapshot = view.snapshot
    visible = (n for n in snapshot.networks.values() if n.is_swarm or n.node_id in ("", snapshot.node_id))
    return sorted((n for n in visible if accepts_containers(n)), key=lambda n: (not n.is_swarm, n.name))


def network_list(view: FormView, typed: str) -> Sequence[Candidate]:
    """Suggests the networks that the container can join, plus ``host`` and ``none``; after ``ip=``, addresses."""
    if started := re.fullmatch(r"(name=([^,]+),(?:.*,)?ip(6?)=)([^,]*)", typed):
        start, name, six, address = started.groups()
        network = next((n for n in _usable(view) if n.name == name), None)
        addresses = address_candidates(network, view.snapshot, address, 6 if six else 4) if network else ()
        return tuple(replace(candidate, text=start + candidate.text) for candidate in addresses)
    options = [network_candidate(n, view.snapshot) for n in _usable(view)]
    options += [Candidate("host", "the node's network stack"), Candidate("none", "no networking")]
    return tuple(option for option in options if typed.lower() in option.text.lower())


def _networks(view: FormView) -> list[Network]:
    """Returns the networks chosen in the form that exist on the node and accept standalone containers."""
    request = view.request
    names = []
    if isinstance(request, ContainerCreate):
        names = [str(request.flags["network"].type.parse(text)["Target"]) for text in request.options.values("network")]
    return [network for network in _usable(view) if {network.name, network.id} & set(names)]


def first_network(view: FormView) -> Network | None:
    """Returns the network to which ``--ip`` and ``--ip6`` apply. It is also known while these are invalid."""
    for text in view.list("network")[:1]:
        with suppress(BadValue):
            name = str(ContainerCreate.flags["network"].type.parse(text)["Target"])
            return next((network for network in _usable(view) if name in (network.name, network.id)), None)
    return None


def watched_networks(view: FormView) -> frozenset[str]:
    return frozenset(network.id for network in _networks(view))


def network_hint(view: FormView) -> Line | None:
    """Returns the hint beside the network field: how many addresses are free in the chosen network."""
    networks = _networks(view)
    if not view.list("network"):
        return quiet("default network")
    if not view.is_valid("network") or len(networks) != 1:
        return None
    return good(describe_capacity(networks[0], view.snapshot) or networks[0].driver)


def publish_hint(view: FormView) -> Line | None:
    """Returns a hint that names the node on which the ports will be published, such as ``✓ on worker-3 only``."""
    if not view.is_valid("publish"):
        return None
    if view.snapshot.lacks_swarm_state:
        return quiet("services' ports unknown")
    node = _node(view)
    return good(f"on {node.name} only" if node is not None else "free")


def publish_offer(view: FormView) -> FieldOffer | None:
    """Suggests a free host port if the form publishes a port that is already in use.

    If several ports are in use, the suggestion replaces only the first.
    """
    texts, published = list(view.list("publish")), relations(view.snapshot).ports
    for port in _ports_taken(view, view.snapshot.node_id):
        free = next_free_port(port + 1, "tcp", published)
        for at, text in enumerate(texts):
            texts[at] = re.sub(rf"(?<![\d.]){port}(?=:\d)", str(free), text, count=1)
            if free and texts[at] != text:
                return FieldOffer(str(free), tuple(texts))
    return None


def volume_list(view: FormView, typed: str) -> Sequence[Candidate]:
    """Suggests volumes on the engine that dnet-tui is connected to.

    Each suggestion ends in a colon, such as ``pgdata:``, so that the user can type the mount path next.
    """
    names = (v.name for v in view.snapshot.volumes.values() if v.node_id in ("", view.snapshot.node_id))
    return tuple(Candidate(f"{name}:", "volume", more=True) for name in sorted(names) if typed.lower() in name.lower())


def restart_list(view: FormView, typed: str) -> Sequence[Candidate]:
    return tuple(Candidate(text, about) for text, about in _RESTART if typed in text)


def restart_hint(view: FormView) -> Line | None:
    """Returns a hint that explains the chosen restart policy, such as ``never restarted`` for ``no``."""
    about = dict(_RESTART).get(view.text("restart") or "no", "")
    return quiet(about.partition(",")[0]) if about else None


def memory_hint(view: FormView) -> Line | None:
    """Returns the hint beside the memory limit field: the chosen node's total memory."""
    node = _node(view)
    return quiet(f"of {size(node.memory)}") if node is not None and node.memory else None


def command_hint(view: FormView) -> Line | None:
    return None if view.text("COMMAND") else quiet("image default")


# Side panel


def side(view: FormView, cells: int) -> Sequence[Line]:
    """Renders the side panel of the form that creates a container.

    It shows where the container will run, which services and containers it can reach, and its published ports.
    """
    node = _node(view)
    where = node.name if node is not None else "this engine"
    rows: list[Line] = [heading("Where it runs", quiet(where), cells)]
    image = _image(view, view.snapshot.node_id)
    if image is not None:
        rows.append(pair("image", good("present") if image else quiet("will be pulled"), cells))
    rows += [(), *_peers(view, cells), (), *_addresses(view, cells)]
    if node is not None:
        text = (
            f"If {where} goes down, the container is not rescheduled. To create a service instead, press n in Services."
        )
        rows += [(), heading("Not managed by the swarm", (), cells), *wrapped(text, cells)]
    return rows


def _peers(view: FormView, cells: int) -> Iterator[Line]:
    yield heading("Can reach", (), cells)
    related = relations(view.snapshot)
    networks = _networks(view)
    for network in networks:
        others = list(related.service_names_on(network))
        others += [container.name for container in related.containers_in(network) if not container.service_id]
        members = describe_peers(others, network, view.snapshot, 6) or "nothing yet"
        yield from wrapped(f"{members} on {network.name}", cells, "")
    if not networks:
        isolated = "none" in view.list("network")
        text = "nothing" if isolated else "anything its node can reach; other containers by IP address only"
        yield from wrapped(text, cells)


def _addresses(view: FormView, cells: int) -> Iterator[Line]:
    yield heading("Reachable at", (), cells)
    node, ports = _node(view), _ports(view)
    address = node.address if node is not None and node.address not in ("", "0.0.0.0") else ""
    address = address or (node.name if node is not None else "localhost")
    for bound, port, protocol in ports:
        host = address if bound in ("", "0.0.0.0", "::") else bound
        yield ((f"{bracketed(host)}:{port}" + ("" if protocol == "tcp" else f"/{protocol}"), ""),)
    if ports:
        name = view.snapshot.node_name(view.snapshot.node_id) if node is not None else "this machine"
        local = all(text.startswith(("127.", "[::1]")) for text in view.list("publish")) and not view.text(
            "publish-all"
        )
        yield quiet(f"only from {name} itself") if local else caution(f"by anyone who can reach {name}")
    else:
        yield from wrapped("its IPs on its networks only: no published ports", cells)
