"""The specs of a service that a procedure has stopped, or is starting again.

Scaling to 0 deletes the task history, and Swarm would start the service on any node. A *held* service therefore has
temporary constraints. They also keep it on its data if someone starts it after dnet-tui was killed.
"""

from __future__ import annotations

import copy
from collections.abc import Collection, Iterable

from backends.change.cli.flag_error import refuse
from backends.change.service.pinning import constraints_of
from backends.model import Node, Service
from backends.model.base import HELD_CONSTRAINTS_LABEL, HELD_LABEL
from backends.model.spec import Spec, assign, ensure_dict, nested
from backends.state.constraints import matching_nodes, without_stop
from backends.util.quoting import command_line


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
    constraints = without_stop(constraints_of(own))
    stays_home = all(node.id in homes for node in matching_nodes(nodes, constraints))
    result, added = restricted(own, () if stays_home else homes, [node.id for node in nodes])
    ensure_dict(result, "Labels").update({HELD_LABEL: title, HELD_CONSTRAINTS_LABEL: added})
    return result


def released(spec: Spec) -> Spec:
    """The inverse of ``held``."""
    added = str(nested(spec, "Labels", HELD_CONSTRAINTS_LABEL) or "")
    return unrestricted(spec, added, HELD_LABEL, HELD_CONSTRAINTS_LABEL)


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
