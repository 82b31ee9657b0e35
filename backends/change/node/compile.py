"""Builds the API requests for ``docker node`` commands as the docker CLI would, without sending them."""

from __future__ import annotations

import copy
from collections.abc import Awaitable, Callable, Iterable

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import refuse
from backends.change.node.requests import NodeUpdate
from backends.change.request import MultiTargetRequest
from backends.change.spec import Spec, assign, mapping
from backends.change.steps import Recorder, name_segment


async def update(request: NodeUpdate, recorder: Recorder, env: CommandEnvironment) -> None:
    """Builds the API calls for ``docker node update`` and adds them to ``recorder``, to be sent later."""
    options = request.options

    def edit(spec: Spec, name: str) -> bool:
        if "role" in options:
            assign(spec, "Role", options.text("role"))
        if "availability" in options:
            assign(spec, "Availability", options.text("availability"))
        labels = {**(spec.get("Labels") or {}), **mapping(options.values("label-add"))}
        for key in options.values("label-rm"):
            if key not in labels:
                raise refuse(f"key {key} doesn't exist in node's labels", "label-rm", "use a label that the node has")
            del labels[key]
        spec["Labels"] = labels
        return True

    await _edit_nodes((request.name,), edit, recorder)


def set_role(role: str) -> Callable[[MultiTargetRequest, Recorder, CommandEnvironment], Awaitable[None]]:
    """Returns the function that queues the API requests for ``node promote`` or ``node demote``.

    ``role`` is ``manager`` to promote, or ``worker`` to demote.
    """

    def edit(spec: Spec, name: str) -> bool:
        changed = spec.get("Role") != role
        spec["Role"] = role
        return changed

    return lambda request, recorder, _: _edit_nodes(request.names, edit, recorder)


async def _edit_nodes(names: Iterable[str], edit: Callable[[Spec, str], bool], recorder: Recorder) -> None:
    """Applies ``edit`` to each node's spec, and queues an API request to save the result."""
    for name in names:
        node = await recorder.get(f"/nodes/{name_segment('node', name)}")
        spec = copy.deepcopy(node.get("Spec") or {})
        if not edit(spec, name):
            recorder.warnings.append(f"Node {node.get('ID', name)} is already a {spec.get('Role')}.")
        else:
            recorder.update("node", node, spec, name)
