"""Builds the API requests for ``docker node`` commands as the docker CLI would, without sending them."""

from __future__ import annotations

import copy
from collections.abc import Awaitable, Callable

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import refuse
from backends.change.node.requests import NodeUpdate
from backends.change.request import MultiTargetRequest
from backends.change.steps import Recorder, name_segment
from backends.model.spec import assign, mapping


async def update(request: NodeUpdate, recorder: Recorder, env: CommandEnvironment) -> None:
    options = request.options
    node = await recorder.get(f"/nodes/{name_segment('node', request.name)}")
    spec = copy.deepcopy(node.get("Spec") or {})
    for flag in ("role", "availability"):
        if flag in options:
            assign(spec, flag.capitalize(), options.text(flag))
    labels = spec["Labels"] = {**(spec.get("Labels") or {}), **mapping(options.values("label-add"))}
    for key in options.values("label-rm"):
        if key not in labels:
            raise refuse(f"key {key} doesn't exist in node's labels", "label-rm", "use a label that the node has")
        del labels[key]
    recorder.update("node", node, spec, request.name)


def set_role(role: str) -> Callable[[MultiTargetRequest, Recorder, CommandEnvironment], Awaitable[None]]:
    """Returns a function that builds the API requests for ``docker node promote`` (if ``role`` is ``manager``) or
    ``docker node demote`` (if it is ``worker``).
    """

    async def compile(request: MultiTargetRequest, recorder: Recorder, env: CommandEnvironment) -> None:
        for name in request.names:
            node = await recorder.get(f"/nodes/{name_segment('node', name)}")
            spec = copy.deepcopy(node.get("Spec") or {})
            if spec.get("Role") == role:
                recorder.warnings.append(f"Node {node.get('ID', name)} is already a {role}.")
            else:
                recorder.update("node", node, spec | {"Role": role}, name)

    return compile
