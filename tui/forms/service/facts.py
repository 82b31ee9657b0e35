"""Hints, suggestions, checks and the side panel of the service form, computed from the cluster's state."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

from backends.change.cli.flag_error import BadCommand, BadValue
from backends.change.cli.image_reference import reference_error
from backends.change.cli.numbers import parse_size
from backends.change.diagnostic import Diagnostic, DiagnosticLevel, choose_from
from backends.change.service.check import checked_service, next_free_port
from backends.change.service.compile import new_spec
from backends.change.service.ports import parse_ports, show_port
from backends.change.service.references import CONFIG, SECRET
from backends.change.service.requests import ServiceCreate
from backends.model import Kind, Network, Service, Snapshot
from backends.state.constraints import loose_constraint, matching_nodes
from backends.state.placement import Placement, placement_after_update
from backends.state.relations import relations
from backends.util.wording import listing, plural
from tui.forms.lines import alert, and_more, good, heading, pair, quiet
from tui.forms.spec import FieldOffer, FormView, Values, cached
from tui.text.ago import number, size
from tui.text.fit import wrap_line
from tui.text.span import Line, line
from tui.text.symbols import sym

ALIAS_SYNTAX = "NAME,alias=ALIAS"


def edited_id(view: FormView) -> str:
    """Returns the ID of the edited service; empty in a create form."""
    return str(getattr(view.original.base, "id", "")) if view.original is not None else ""


@cached
def service(view: FormView) -> Service | None:
    """Returns the ``Service`` that the form's values describe; ``None`` if they are invalid."""
    if not isinstance(view.request, ServiceCreate):
        return None
    try:
        build = new_spec(view.request, view.environment)
    except BadCommand, BadValue:
        return None
    if build.networks:
        build.task["Networks"] = build.networks
    return checked_service(build.spec, edited_id(view)).service


@cached
def placement_of(view: FormView) -> Placement | None:
    """Returns which nodes can run the service that the user is creating or editing.

    Returns ``None`` if the form's values are invalid or no nodes are known.
    """
    svc = service(view)
    return placement_after_update(svc, view.snapshot) if svc is not None and view.snapshot.nodes else None


def image_hint(view: FormView) -> Line | None:
    """Returns the hint for the image field: how many nodes have the image, or ``will be pulled``."""
    if not view.is_valid("IMAGE"):
        return None
    have, checked = nodes_with_image(view)
    nodes = view.snapshot.nodes
    if not have:
        return quiet("will be pulled")
    if len(checked) >= len(nodes):
        return good(f"on {len(have)} of {plural(len(nodes), 'node')}")
    names = [nodes[id].name for id in have if id in nodes]
    return good(f"on {names[0] if len(names) == 1 else plural(len(names), 'node')}" if names else "here")


def image_below(view: FormView) -> Line | None:
    """Returns the note below the image field, which says that nodes without the image will pull it."""
    if not view.is_valid("IMAGE"):
        return None
    have, checked = nodes_with_image(view)
    others = len(view.snapshot.nodes) - len(checked)
    if others > 0:
        return quiet(f"{plural(others, 'other node was', 'other nodes were')} not checked; nodes without it pull it")
    if have and len(have) < len(view.snapshot.nodes):
        return quiet("the other nodes pull it when a task starts")
    return None


def has_image(view: FormView, node_id: str) -> bool | None:
    """Returns whether a node has the image entered in the form; ``None`` if the node's images are unknown."""
    have, checked = nodes_with_image(view)
    return True if node_id in have else False if node_id in checked else None


def image_note(is_present: bool | None) -> str:
    return "" if is_present is None else "has the image" if is_present else "pulls the image"


@cached
def nodes_with_image(view: FormView) -> tuple[set[str], set[str]]:
    """Returns two sets of node IDs: the nodes that have the form's image, and all nodes whose images are known."""
    reference = _full(view.text("IMAGE"))
    have: set[str] = set()
    checked: set[str] = set()
    for image in view.snapshot.images.values():
        node = image.node_id or view.snapshot.node_id
        checked.add(node)
        if any(_full(tag) == reference for tag in (*image.tags, *image.digests)):
            have.add(node)
    return have, checked


def _full(reference: str) -> str:
    """Normalizes an image reference for comparison: ``docker.io/library/nginx`` becomes ``nginx:latest``.

    A reference with a digest loses the digest and does not get ``:latest``: ``nginx@sha256:…`` becomes ``nginx``.
    """
    name, at, digest = reference.partition("@")
    name = name.removeprefix("docker.io/").removeprefix("library/")
    if ":" not in name.rpartition("/")[2]:
        name += "" if at and digest else ":latest"
    return name


def image_offer(view: FormView) -> FieldOffer | None:
    """Suggests the lower-case form of the image reference if upper-case letters make the reference invalid."""
    text = view.text("IMAGE").strip()
    lower = text.lower()
    fixes_it = (
        lower != text and reference_error(text.partition("@")[0]) and not reference_error(lower.partition("@")[0])
    )
    return FieldOffer(lower, (lower,)) if fixes_it else None


def name_offer(view: FormView) -> FieldOffer | None:
    """Suggests an unused service name, such as ``web2``, if the name entered is taken."""
    text = view.text("name")
    taken = {svc.name for svc in view.snapshot.services.values()}
    if text not in taken:
        return None
    stem = text.rstrip("0123456789") or text
    start = int(text[len(stem) :][:6] or 1) + 1
    return FieldOffer.first_of(f"{stem}{n}" for n in range(start, start + len(taken) + 1) if f"{stem}{n}" not in taken)


def advise_editing(view: FormView, finding: Diagnostic) -> Diagnostic:
    """If the service's name is taken, names the key that edits it instead of the docker command."""
    if finding.flag != "name" or name_offer(view) is None:
        return finding
    key = view.ctx.keys.get("service.edit", "e")
    return replace(finding, suggestion=f"use another name, or edit that service with {key} in Services")


def is_global(values: Values) -> bool:
    return values.get("mode") in (("global",), ("global-job",))


def replicas_hint(view: FormView) -> Line | None:
    """Returns the hint for the replicas field: how many nodes can run the service."""
    svc, where = service(view), placement_of(view)
    if svc is None or where is None:
        return None
    fitting = len(where.fitting)
    if svc.mode.is_global:
        return quiet(f"one on each of {plural(fitting, 'node')}")
    if not fitting:
        return alert("no node can run it")
    desired = svc.replicas if svc.replicas is not None else 1
    if svc.max_per_node and desired > fitting * svc.max_per_node:
        return alert(f"at most {fitting * svc.max_per_node} can run")
    return quiet(f"on up to {plural(fitting, 'node')}" if view.text("replicas") else f"{desired} if empty; or global")


def network_hint(view: FormView) -> Line | None:
    """Returns the hint shown beside the network field of the service form.

    If one network is chosen, the hint is its driver and subnets. Otherwise it says how many of the swarm's networks are
    chosen, such as ``2 of 5``. A focused field that is empty shows the syntax of aliases instead.
    """
    if view.focused == "network" and not view.list("network"):
        return quiet(ALIAS_SYNTAX)
    svc = service(view)
    if svc is None or not view.is_valid("network"):
        return None
    networks = relations(view.snapshot).networks_of(svc)
    if len(networks) == 1 and len(svc.networks) == 1:
        return good(f"{networks[0].driver} {', '.join(networks[0].subnets)}".strip())
    total = sum(1 for n in view.snapshot.networks.values() if n.is_swarm and not n.ingress)
    return quiet(f"{len(svc.networks)} of {total}")


def network_below(view: FormView) -> Line | None:
    """Shows the syntax of aliases while the hint beside the focused field describes its networks."""
    return quiet(f"{ALIAS_SYNTAX} adds a DNS name") if view.focused == "network" and view.list("network") else None


def publish_hint(view: FormView) -> Line | None:
    """Returns the hint for the published ports, such as ``✓ port 8080 free, ingress, tcp``."""
    ports = [port for text in view.list("publish") for port in ports_in(text)]
    if not ports:
        return None
    modes = sorted({str(port.get("PublishMode", "ingress")) for port in ports})
    protocols = sorted({str(port.get("Protocol", "tcp")) for port in ports})
    text = f"{' and '.join(modes)}, {' and '.join(protocols)}"
    if view.original is not None and view.list("publish") == tuple(view.original.values.get("publish", ())):
        return quiet(text)
    has_problem = any(f.severity >= DiagnosticLevel.WARNING for f in view.errors("publish"))
    free = [str(port["PublishedPort"]) for port in ports if port.get("PublishedPort")]
    where = placement_of(view)
    if "host" in modes and where is not None and not where.fitting:
        return quiet(text)  # the port may be what no node has free
    if not has_problem and free and len(ports) == 1:
        return good(f"port {free[0]} free, {text}")
    return quiet(text)


def ports_in(text: str) -> list[dict[str, Any]]:
    """Parses a ``--publish`` value; empty if it is invalid."""
    try:
        return parse_ports(text)
    except BadValue:
        return []


def publish_offer(view: FormView) -> FieldOffer | None:
    """Suggests a free port for the first ``--publish`` value in the form whose port is already taken."""
    service_id = edited_id(view)
    others = [p for p in relations(view.snapshot).ports if not service_id or p.service_id != service_id]
    texts = list(view.list("publish"))
    requested = {port.get("PublishedPort") for text in texts for port in ports_in(text)}
    for at, text in enumerate(texts):
        ports = ports_in(text)
        if len(ports) != 1 or not ports[0].get("PublishedPort"):
            continue
        port = ports[0]
        published, protocol = int(port["PublishedPort"]), str(port.get("Protocol", "tcp"))
        if not any((p.port, p.protocol) == (published, protocol) for p in others):
            continue
        free = next_free_port(published, protocol, others)
        while free and free in requested:
            free = next_free_port(free + 1, protocol, others)
        if free:
            texts[at] = show_port({**port, "PublishedPort": free})
            return FieldOffer(str(free), tuple(texts))
    return None


def env_hint(view: FormView) -> Line | None:
    count = len(view.list("env"))
    return quiet(plural(count, "variable")) if count else None


def exist(name: str) -> Callable[[FormView], Line | None]:
    """Returns a function that builds the ``✓ exists`` hint for a form's ``secret`` or ``config`` field."""

    def hint(view: FormView) -> Line | None:
        if not view.is_valid(name):
            return None
        count = len(view.list(name))
        return good("exists" if count == 1 else f"{count} {name}s exist")

    return hint


def label_constraint(text: str, snapshot: Snapshot) -> str:
    """Converts ``storage=nvme`` to ``node.labels.storage==nvme`` if a node has the label ``storage``."""
    typed = loose_constraint(text)
    if typed is None or typed.is_valid or not any(typed.key in node.labels for node in snapshot.nodes.values()):
        return text
    return f"node.labels.{typed.text}"


def constraint_hint(view: FormView) -> Line | None:
    """Returns the hint for the placement constraints: how many nodes match, such as ``✓ matches 2 of 6``."""
    texts = view.list("constraint")
    if not texts:
        return quiet("any node")
    matching, total = _matching(view)
    if not view.is_valid("constraint"):
        return None
    if not matching:
        return alert(f"matches none of {total}")
    return good(f"matches {len(matching)} of {total}")


def constraint_below(view: FormView) -> Line | None:
    """Returns the note below the form's constraint field: the names of the nodes that match the constraints."""
    matching, _ = _matching(view)
    return quiet(listing(matching, 6)) if view.list("constraint") and matching else None


def _matching(view: FormView) -> tuple[list[str], int]:
    nodes = view.snapshot.nodes.values()
    return sorted(node.name for node in matching_nodes(nodes, view.list("constraint"))), len(nodes)


def memory_hint(name: str) -> Callable[[FormView], Line | None]:
    """Returns a function that builds the hint for a memory field of the form, such as ``fits on 3 of 5 nodes``.

    ``name`` identifies the field. The hint compares the entered amount with the total memory of each node that could
    run the service.
    """

    def hint(view: FormView) -> Line | None:
        try:
            amount = parse_size(view.text(name)) if view.list(name) else 0
        except BadValue:
            return None
        where = placement_of(view)
        if not amount or where is None:
            return None
        nodes = where.fitting or tuple(view.snapshot.nodes.values())
        fitting = sum(1 for node in nodes if node.memory >= amount)
        if not fitting:
            largest = max((node.memory for node in nodes), default=0)
            return alert(f"largest node has {size(largest)}")
        return good(f"fits on {fitting} of {plural(len(nodes), 'node')}")

    return hint


def checks(view: FormView) -> Iterator[Diagnostic]:
    """Yields an error for each secret or config that is named in the form but does not exist."""
    for kind, objects, reference in (
        (Kind.SECRET, view.snapshot.secrets, SECRET),
        (Kind.CONFIG, view.snapshot.configs, CONFIG),
    ):
        name, names = kind.value, sorted(thing.name for thing in objects.values())
        for text in view.list(name) if kind in view.snapshot.listed else ():
            try:
                referenced = reference.parse(text)[f"{name.capitalize()}Name"]
            except BadValue:
                continue
            if referenced and referenced not in names:
                create = f"{view.ctx.keys.get('form.offer', '^o')} offers to create it" * (view.focused == name)
                suggestion = "; ".join(filter(None, (create, choose_from(listing(names, 5)))))
                yield Diagnostic(f"{name} {referenced} not found", name, DiagnosticLevel.ERROR, suggestion)


def side(view: FormView, cells: int) -> list[Line]:
    """Renders the side panel: where the service can run, the IP addresses it needs, and the services it can reach."""
    rows: list[Line] = []
    where = placement_of(view)
    if where is not None:
        count = len(where.fitting)
        mark = (good if count else alert)(f"{count} of {plural(len(where.nodes), 'node')}")
        rows.append(heading("Where it can run", mark, cells))
        verdicts = sorted(where.nodes, key=lambda v: not v.fits)
        for verdict in verdicts[:10]:
            if verdict.fits:
                text: Line = ((f"{sym('check')} ", "ok"), (_runs(view, verdict.node.id), "muted"))
            else:
                node = verdict.node
                state = node.availability if node.state == "ready" else node.state
                symbol = {"down": "fail", "drain": "drained", "pause": "paused"}.get(state, "ended")
                text = ((f"{sym(symbol)} ", "muted"), (listing(verdict.reasons), "muted"))
            rows.append(pair(verdict.node.name, text, cells))
        rows += and_more(len(verdicts), 10)
        if not count and where.summary:
            rows.append(((where.summary, "warn"),))
    svc = service(view)
    if svc is None:
        return rows or [quiet("Placement and networks appear here once there is an image.")]
    rows += _addresses(view, svc, cells)
    reached = relations(view.snapshot).reaches(svc)
    rows += [(), heading("Can reach", (), cells)]
    by_network: dict[str, list[str]] = {}
    for peer in reached:
        for network in peer.networks:
            by_network.setdefault(network.name, []).append(peer.service.name)
    for name, others in by_network.items():
        rows += wrap_line(line(listing(others, 4), (f"   on {name}", "muted")), cells)
    if not by_network:
        rows.append(quiet("no service" if svc.networks else "no service: it is on no network"))
    return rows


def _runs(view: FormView, node_id: str) -> str:
    running = sum(1 for task in relations(view.snapshot).tasks_on(node_id) if task.state == "running")
    runs = f"{running} running" if Kind.TASK in view.snapshot.listed else ""
    return "; ".join(filter(None, (runs, image_note(has_image(view, node_id))))) or "fits"


def _addresses(view: FormView, svc: Service, cells: int) -> list[Line]:
    index = relations(view.snapshot)
    networks: list[Network] = [n for n in index.networks_of(svc) if n.driver == "overlay" and not n.ingress]
    if any(port.mode == "ingress" for port in svc.ports):
        networks += [n for n in view.snapshot.networks.values() if n.ingress]
    if not networks:
        return []
    count = svc.replicas if svc.replicas is not None else len(view.snapshot.nodes)
    rows: list[Line] = [(), heading("Addresses needed", (), cells)]
    for network in networks:
        use = index.addresses(network)
        needed = count + (1 if svc.endpoint_mode != "dnsrr" else 0)
        free = f" ({number(use.free)} free)" if use.free is not None else ""
        style = "warn" if use.free is not None and needed > use.free else "muted"
        rows.append(pair(network.name, ((f"{needed}{free}", style),), cells))
    return rows
