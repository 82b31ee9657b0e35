"""The specs of a service that a procedure has stopped, or is starting again.

Scaling to 0 deletes the task history, and Swarm would start the service on any node. A *held* service therefore has
temporary constraints. They also keep it on its data if someone starts it after dnet-tui was killed.
"""

from __future__ import annotations

import copy
from collections import Counter
from collections.abc import Collection, Iterable, Sequence

from backends.change.cli.flag_error import refuse
from backends.change.service.pinning import constraints_of
from backends.change.stack.stopping import started
from backends.model import Node, Service
from backends.model.base import HELD_CONSTRAINTS_LABEL, HELD_LABEL
from backends.model.spec import Spec, assign, ensure_dict, nested
from backends.state.constraints import matching_nodes, without_stop
from backends.util.quoting import command_line
from backends.util.wording import listing

#: After the temporary constraints, it comes before the service's own limit per node.
_OWN_LIMIT = "max-replicas="


def holder(spec: Spec | None) -> str:
    """Returns the title of the procedure that holds a service, if any."""
    return str(nested(spec, "Labels", HELD_LABEL) or "")


def refuse_if_held(service: Service) -> None:
    if (title := holder({"Labels": service.labels})) and service.is_stopped:
        why = command_line("dnet-tui why", service.name)
        hint = f"wait for it, run dnet-tui recover where it was interrupted, or see {why}"
        raise refuse(f"{service.name} is stopped for another operation ({title})", "", hint)


def held(spec: Spec, title: str, homes: Collection[str], nodes: Collection[Node]) -> Spec:
    """Returns a copy of ``spec`` that may run only on the nodes in ``homes``, or anywhere if there are none.

    If its own constraints ensure that, it gets no other. A task keeps the constraints with which it was created, and
    Swarm treats later updates differently if they are not its service's.
    """
    own = released(spec)
    needed = homes if needs_constraint(constraints_of(own), homes, nodes) else ()
    result, added = restricted(own, needed, [node.id for node in nodes])
    ensure_dict(result, "Labels").update({HELD_LABEL: title, HELD_CONSTRAINTS_LABEL: added})
    return result


def needs_constraint(own: Iterable[str], homes: Collection[str], nodes: Iterable[Node]) -> bool:
    """Whether a service's ``own`` constraints do not keep it on ``homes``. Without homes, it may run anywhere."""
    return bool(homes) and any(node.id not in homes for node in matching_nodes(nodes, without_stop(own)))


def constraint_facts(names: Sequence[str]) -> tuple[tuple[str, str], ...]:
    """Returns a plan's row on the named services, whose next tasks start under a temporary constraint."""
    text = (
        f"the new tasks of {listing(names, 8)} keep a temporary constraint; "
        "until they are replaced, the docker CLI changes their ports only with --force"
    )
    return (("later", text),) if names else ()


def starting(spec: Spec, title: str, homes: Collection[str], nodes: Collection[Node], count: int) -> Spec:
    """Like ``held``, with ``count`` replicas. ``homes`` has the node of each one that had a node.

    A limit per node keeps the temporary constraints from putting the replicas of a scale-up on the same data.
    """
    result = held(started(spec), title, homes, nodes)
    result["Mode"] = {"Replicated": {"Replicas": count}}
    if count and added_constraints(result):
        placement = result["TaskTemplate"]["Placement"]
        own = placement.get("MaxReplicas") or 0
        without_home = max(0, count - len(homes))
        limit = max(Counter(homes).values()) + without_home
        placement["MaxReplicas"] = min(limit, own or limit)
        result["Labels"][HELD_CONSTRAINTS_LABEL] += f",{_OWN_LIMIT}{own}"
    return result


def added_constraints(spec: Spec) -> str:
    """Returns what a hold has added to a service's placement, as its label stores it."""
    return str(nested(spec, "Labels", HELD_CONSTRAINTS_LABEL) or "")


def released(spec: Spec) -> Spec:
    """The inverse of ``held``."""
    added = added_constraints(spec)
    result = unrestricted(spec, added, HELD_LABEL, HELD_CONSTRAINTS_LABEL)
    if (own := added.partition(_OWN_LIMIT)[2]).isdecimal():
        assign(result["TaskTemplate"]["Placement"], "MaxReplicas", int(own))
    return result


def restricted(spec: Spec, homes: Collection[str], node_ids: Iterable[str]) -> tuple[Spec, str]:
    """Returns a copy of ``spec`` that runs only on ``homes``, and the added constraints as a label stores them."""
    if len(set(homes)) > 1:
        wanted = [f"node.id!={id}" for id in sorted(node_ids) if id not in homes]
    else:
        wanted = [f"node.id=={id}" for id in set(homes)]
    added = [text for text in wanted if text not in constraints_of(spec)]
    return with_constraints(spec, [*constraints_of(spec), *added]), ",".join(added)


def unrestricted(spec: Spec, added: str, *labels: str) -> Spec:
    """The inverse of ``restricted``. It also removes ``labels``."""
    result = with_constraints(spec, [text for text in constraints_of(spec) if text not in added.split(",")])
    for label in labels:
        (result.get("Labels") or {}).pop(label, None)
    return result


def with_constraints(spec: Spec, constraints: Iterable[str]) -> Spec:
    result = copy.deepcopy(spec)
    assign(ensure_dict(result["TaskTemplate"], "Placement"), "Constraints", list(constraints))
    return result
