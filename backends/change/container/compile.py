"""Converts ``docker container`` commands into the API calls that the docker CLI would send."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable
from typing import Any

from backends.change.cli.environment import CommandEnvironment, requires_newer_api
from backends.change.cli.flag_error import Example, refuse
from backends.change.cli.flags import OptionSet
from backends.change.container.requests import ContainerRemove, ContainerRename, ContainerUpdate
from backends.change.container.run_flags import CREATE
from backends.change.request import MultiTargetRequest
from backends.change.steps import ApiCall, Lookup, Recorder, WriteResult, name_segment, query
from backends.model.spec import Spec, as_object, nested
from backends.util.errors import NotFound

#: Seconds to wait for a container to stop if its own stop timeout is unknown.
_STOP_TIMEOUT = 900.0
#: In seconds; practically unlimited, because ``docker wait`` blocks until the container exits.
_WAIT_TIMEOUT = 10.0**7
#: Maps ``docker update`` flags to their JSON fields, which are the same as for ``docker run``.
LIMITS = {name: CREATE[name].part.removeprefix("HostConfig.") for name in ContainerUpdate.flags if name != "restart"}
#: Fields that the docker CLI includes in every ``docker update`` request, always with an empty value.
_UNUSED: Spec = {
    "CgroupParent": "",
    **dict.fromkeys(
        (
            *("BlkioWeightDevice", "BlkioDeviceReadBps", "BlkioDeviceWriteBps", "BlkioDeviceReadIOps"),
            *("BlkioDeviceWriteIOps", "Devices", "DeviceCgroupRules", "DeviceRequests", "MemorySwappiness"),
            *("OomKillDisable", "PidsLimit", "Ulimits"),
        )
    ),
    **dict.fromkeys(("CpuCount", "CpuPercent", "IOMaximumIOps", "IOMaximumBandwidth"), 0),
}


def path_of(name: str) -> str:
    """Returns a container's Engine API path, such as ``/containers/web``.

    ``name`` may start with a slash, as container names do in the output of ``docker inspect``.
    """
    return f"/containers/{name_segment('container', name.removeprefix('/'))}"


def action_compiler(
    action: str, timeout: float | None = None
) -> Callable[[MultiTargetRequest, Recorder, CommandEnvironment], Awaitable[None]]:
    """Returns a function that converts a command such as ``docker stop`` into API requests, without sending them.

    Each container gets one ``POST /containers/NAME/ACTION`` request.

    ``timeout`` is the number of seconds to wait for each response. It applies only if the command has no ``--timeout``.
    """

    async def compile(request: MultiTargetRequest, recorder: Recorder, env: CommandEnvironment) -> None:
        flag_values = {flag: str(values[-1]) for flag, values in request.options.parsed(request.flags).items()}
        if {"timeout", "time"} <= flag_values.keys():
            raise refuse("conflicting options: cannot specify both --timeout and --time", "time", "leave it out")
        if "signal" in flag_values and requires_newer_api(request.flags["signal"].real_since, recorder.api_version):
            del flag_values["signal"]
        grace = flag_values.get("timeout", flag_values.get("time", ""))
        params = {name: flag_values.get(name, "") for name in ("signal", "checkpoint", "checkpoint-dir")} | {"t": grace}
        tail = query(**{name: text for name, text in params.items() if text})
        call_timeout = float(grace) + 40 if grace and int(grace) >= 0 else timeout
        for name in request.names:
            recorder.write("POST", f"{path_of(name)}/{action}{tail}", timeout=call_timeout)

    return compile


stop, restart, wait = (
    action_compiler("stop", _STOP_TIMEOUT),
    action_compiler("restart", _STOP_TIMEOUT),
    action_compiler("wait", _WAIT_TIMEOUT),
)


async def remove(request: ContainerRemove, recorder: Recorder, env: CommandEnvironment) -> None:
    flags = {"force": "force", "link": "link", "volumes": "v"}
    params = {short: "1" for name, short in flags.items() if request.options.flag(name)}
    for name in request.names:
        recorder.write("DELETE", f"{path_of(name)}{query(**params)}", missing_ok="force" in params)


async def rename(request: ContainerRename, recorder: Recorder, env: CommandEnvironment) -> None:
    recorder.write("POST", f"{path_of(request.name)}/rename{query(name=request.new_name)}")


async def update(request: ContainerUpdate, recorder: Recorder, env: CommandEnvironment) -> None:
    """Queues the API requests for ``docker update`` in ``recorder``, without sending them.

    Also records each container's current limits, so that the update can be previewed and undone.
    """
    if not request.options.items:
        raise refuse("you must provide one or more flags when using this command", "", Example("such as --memory 512m"))
    body = limits(request.options)
    for name in request.names:
        path = path_of(name)
        inspected = await recorder.peek(f"{path}/json")
        current = as_object(inspected.get("HostConfig"))
        recorder.write("POST", f"{path}/update", body)
        recorder.replaces(
            "container", str(inspected.get("Id", "")), name, {key: current.get(key) for key in body}, body
        )


def limits(options: OptionSet) -> Spec:
    """Converts the flags of ``docker update`` into the body of ``POST /containers/ID/update``."""
    flag_values: dict[str, Any] = {name: values[-1] for name, values in options.parsed(ContainerUpdate.flags).items()}
    body = {field: flag_values.get(name, "" if field.startswith("Cpuset") else 0) for name, field in LIMITS.items()}
    policy, colon, count = str(flag_values.get("restart", "")).partition(":")
    if colon and not re.fullmatch(r"[+-]?\d+", count):
        message = "invalid restart policy format: maximum retry count must be an integer"
        raise refuse(message, "restart", Example("such as on-failure:3"))
    retries = int(count or 0)
    pids = {"PidsLimit": flag_values.get("pids-limit") or None}
    return {**body, **_UNUSED, **pids, "RestartPolicy": {"Name": policy, "MaximumRetryCount": retries}}


async def verify_write(step: ApiCall, engine: Lookup) -> WriteResult:
    """Finds out whether an API request such as "stop container" took effect, by inspecting the container.

    Used when the request was sent but no response arrived.
    """
    path, _, tail = step.path.partition("?")
    container, _, action = path.removeprefix("/containers/").partition("/")
    try:
        inspected = await engine.call("GET", f"/containers/{container}/json")
    except NotFound:
        return WriteResult.DONE if step.method == "DELETE" else WriteResult.UNSURE
    state = as_object(nested(inspected, "State"))
    running, paused = bool(state.get("Running")), bool(state.get("Paused"))
    done = {
        "start": running,
        "stop": not running,
        "kill": not running,
        "wait": not running,
        "pause": paused,
        "unpause": not paused,
        "rename": f"name={str(as_object(inspected).get('Name', ''))[1:]}" == tail,
    }.get(action if step.method == "POST" else "")
    if done is None:
        return WriteResult.NOT_YET if step.method == "DELETE" else WriteResult.UNSURE
    return WriteResult.DONE if done else WriteResult.NOT_YET
