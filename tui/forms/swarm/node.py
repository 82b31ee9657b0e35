"""``docker node update`` as a form: labels, role and availability."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from backends.change.candidates import Candidate
from backends.change.cli import value_types as types
from backends.change.cli.flag_error import FlagError
from backends.change.cli.flags import Flag, OptionSet, Section
from backends.change.names import find_node
from backends.change.node.requests import NodeUpdate
from backends.change.predict.drain import drain
from backends.change.predict.quorum import demoting, promoting
from backends.change.request import Request
from backends.change.verbs import verb_for
from backends.model import Key, Node, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.state.constraints import matching_nodes, parse_constraint
from backends.util.wording import listing, plural
from tui.forms.lines import caution, good, heading, quiet, wrapped
from tui.forms.spec import EditCallbacks, ExtraFields, FieldSpec, FormData, FormSpec, FormView, Original, Values
from tui.text.names import fit_names
from tui.text.span import BLANK, Line, line

LABEL = Flag("label", types.LABEL, "Label of the node (key=value)", Section.LABELS, repeatable=True)


def field_values(node: Node) -> dict[str, tuple[str, ...]]:
    labels = tuple(f"{key}={value}" for key, value in sorted(node.labels.items()))
    values = {"NODE": (node.name,), "availability": (node.availability,), "role": (node.role,)}
    return {**values, **({"label": labels} if labels else {})}


async def fetch_data(cluster: Cluster, scope: tuple[Key, ...]) -> FormData:
    node = cluster.snapshot.nodes.get(scope[-1].id) if scope else None
    if node is None:
        return FormData(problem="No node is selected.")
    note = "Engine labels are separate: they are set in daemon.json."
    return FormData(original=Original(node.name, field_values(node), node, node.version, note))


def node_of(view: FormView) -> Node | None:
    base = view.original.base if view.original is not None else None
    return base if isinstance(base, Node) else None


def labels(values: Values) -> dict[str, str]:
    pairs = (text.partition("=") for text in values.get("label", ()))
    return {key: value for key, _, value in pairs if key}


def build(view: FormView, request: Request) -> Request | tuple[FlagError, ...]:
    """Builds a ``docker node update`` command from the form fields that the user changed."""
    node = node_of(view)
    if node is None or view.original is None:
        return (FlagError("The node is still loading."),)
    before, after = labels(view.original.values), labels(view.values)
    changed: dict[str, tuple[str, ...]] = {}
    for name in ("availability", "role"):
        if view.text(name) and view.values.get(name) != view.original.values.get(name):
            changed[name] = (view.text(name),)
    added = tuple(f"{key}={value}" for key, value in after.items() if before.get(key) != value)
    gone = tuple(key for key in before if key not in after)
    return NodeUpdate(
        name=node.name, options=OptionSet.of(NodeUpdate.flags, {**changed, "label-add": added, "label-rm": gone})
    )


def _to_flags(values: Values) -> Values:
    """Renames the form's ``label`` field to ``label-add``, because ``docker node update`` has no ``--label``."""
    return {**{name: texts for name, texts in values.items() if name != "label"}, "label-add": values.get("label", ())}


def _label_list(view: FormView, typed: str) -> Sequence[Candidate]:
    """Suggests labels from other nodes and from service constraints."""
    sources: dict[str, str] = {}
    for node in view.snapshot.nodes.values():
        for key, value in node.labels.items():
            sources.setdefault(f"{key}={value}", f"on {node.name}")
    for service in view.snapshot.services.values():
        for text in service.constraints:
            constraint = parse_constraint(text)
            if constraint is not None and constraint.key.startswith("node.labels.") and constraint.equal:
                sources[f"{constraint.key.removeprefix('node.labels.')}={constraint.value}"] = (
                    f"required by {service.name}"
                )
    current = labels(view.values)
    return tuple(
        Candidate(text, source)
        for text, source in sorted(sources.items())
        if text.startswith(typed) and text.partition("=")[0] not in current
    )


def fits(view: FormView) -> tuple[list[str], list[str]]:
    """Returns how the edited node labels affect placement constraints, as two lists of service names.

    The first has the services that could now run on the node. The second has those that no longer could.
    """
    node = node_of(view)
    if node is None or view.original is None:
        return [], []
    before, after = labels(view.original.values), labels(view.values)
    admitted, excluded = [], []
    for service in view.snapshot.services.values():
        constraints = service.constraints
        if not any("node.labels" in text for text in constraints):
            continue
        was, now = (matching_nodes([replace(node, labels=own)], constraints) for own in (before, after))
        if now and not was:
            admitted.append(service.name)
        elif was and not now:
            excluded.append(service.name)
    return sorted(admitted), sorted(excluded)


def side(view: FormView, cells: int) -> Sequence[Line]:
    """Renders the side panel: how the edit affects service placement, the manager quorum and running tasks."""
    node = node_of(view)
    if node is None:
        return [quiet("loading the node")]
    out: list[Line] = [heading("Label constraints", quiet(""), cells)]
    admitted, excluded = fits(view)
    if not admitted and not excluded:
        out.append(quiet("no service is affected"))
    for names, word, style in ((admitted, "can run here", good), (excluded, "will be moved", caution)):
        if names:
            out += [style(f"{plural(len(names), 'service')} {word}"), *wrapped(listing(names, 6), cells, indent=2)]
    out += [BLANK, *_role(view, node, cells), *_availability(view, node, cells)]
    if node.labels:
        out += [BLANK, heading("Current labels", quiet(""), cells)]
        out += [quiet(f"{key}={value}") for key, value in sorted(node.labels.items())]
    return out


def _role(view: FormView, node: Node, cells: int) -> list[Line]:
    role = view.text("role")
    if not role or role == node.role:
        return []
    change = demoting([node], view.snapshot) if role == "worker" else promoting([node], view.snapshot)
    head = (("Managers", "strong bold"),)
    rows = wrapped(change.message, cells, "err" if change.lost else "")
    return [head, *rows, *(row for remedy in change.alternatives for row in wrapped(remedy, cells, indent=2)), BLANK]


def _availability(view: FormView, node: Node, cells: int) -> list[Line]:
    if view.text("availability") != "drain" or node.availability == "drain":
        return []
    moved = [move for move in drain([node], view.snapshot).moved if not move.stop_only]
    if not moved:
        return [(("If drained", "strong bold"),), quiet("no tasks to move")]
    out: list[Line] = [heading("If drained", quiet(plural(sum(len(move.tasks) for move in moved), "task")), cells)]
    names = fit_names((move.service.name for move in moved), max(18, cells // 2))
    for move in moved[:8]:
        to = listing(move.destinations, 2) or move.pending_reason or "no suitable node"
        style = "" if move.destinations else "err"
        out.append(line((names[move.service.name], style), (f" {to}", "muted")))
        if move.data:
            out += wrapped(f"data in {listing(move.data, 2)} stays on this node", cells, indent=2)
    return out


def _label_hint(view: FormView) -> Line | None:
    admitted, excluded = fits(view)
    if excluded:
        return caution(f"{plural(len(excluded), 'service')} must move")
    return good(f"{plural(len(admitted), 'service')} may run here") if admitted else None


def fill(view: FormView, request: Request) -> Values | str:
    """Converts a pasted ``docker node update`` command into values for the node form's fields.

    Settings that the command does not change keep the node's existing values. Returns an error message if the node has
    not loaded yet.
    """
    if view.original is None or not isinstance(request, NodeUpdate):
        return "The node is still loading."
    values: dict[str, tuple[str, ...]] = {name: tuple(texts) for name, texts in view.original.values.items()}
    node_labels = labels(values)
    for text in request.options.values("label-add"):
        key, _, value = text.partition("=")
        node_labels[key] = value
    for key in request.options.values("label-rm"):
        node_labels.pop(key, None)
    values["label"] = tuple(f"{key}={value}" for key, value in node_labels.items())
    for name in ("availability", "role"):
        if name in request.options:
            values[name] = (request.options.text(name),)
    return values


def key_of(request: Request, snapshot: Snapshot) -> Key | None:
    node = find_node(snapshot, request.name) if isinstance(request, NodeUpdate) else None
    return node.key if node is not None else None


def rebase(view: FormView, spec: Any, version: int) -> Original:
    """Returns the node's current settings, to replace those that the edit form was opened with.

    Used when someone else has changed the node in the meantime.
    """
    node = node_of(view)
    original = view.original
    assert node is not None
    assert original is not None
    now = view.snapshot.nodes.get(node.id, node)
    return Original(original.name, field_values(now), now, version, original.note)


SPEC = FormSpec(
    id="node-update",
    command=verb_for(NodeUpdate),
    title="edit",
    view="nodes",
    button="Update",
    essentials=("NODE", "label", "availability", "role"),
    fields={
        "NODE": FieldSpec(read_only_reason="The name of a node is the host name of its machine."),
        "label": FieldSpec(
            "Labels",
            "zone=a, disk=ssd: services select them by constraints like node.labels.zone==a.",
            hint=_label_hint,
            suggest=_label_list,
            words="tag, zone",
        ),
        "availability": FieldSpec(
            extra_help="active accepts tasks, pause accepts no new ones, drain moves its tasks to other nodes.",
            words="drain, pause, maintenance",
        ),
        "role": FieldSpec(
            extra_help="Managers need a quorum, so an odd number of them is best.",
            words="promote, demote, manager, worker",
        ),
    },
    hidden=frozenset({"label-add", "label-rm"}),
    first="label",
    extra=ExtraFields((LABEL,), _to_flags),
    side=side,
    fetch_data=fetch_data,
    build=build,
    edit=EditCallbacks(fill=fill, key_of=key_of, rebase=rebase),
)
