"""``docker container``: from a request to what the CLI sends."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable
from typing import Any

from backends.change.cli.flag_error import refuse
from backends.change.cli.flags import OptionSet
from backends.change.cli.surroundings import Surroundings, newer
from backends.change.container.requests import ContainerRemove, ContainerRename, ContainerUpdate
from backends.change.container.run_flags import CREATE
from backends.change.request import ManyNamed
from backends.change.spec import Spec, as_object, nested
from backends.change.steps import ApiCall, Lookup, Recorder, WriteResult, named, query
from backends.errors import NotFound

#: Seconds that a container may take to stop where its own time limit is not known.
_STOPS = 900.0
#: ``docker wait`` ends with the container.
_ENDLESS = 10.0**7
#: Flags of ``docker update``, each with its field in the engine's JSON, which is that of ``docker run``.
LIMITS = {name: CREATE[name].part.removeprefix("HostConfig.") for name in ContainerUpdate.flags if name != "restart"}
#: What the CLI sends beside them, always empty.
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
    """The path of a container; the engine's own names begin with a slash."""
    return f"/containers/{named('container', name.removeprefix('/'))}"


def acts(act: str, limit: float | None = None) -> Callable[[ManyNamed, Recorder, Surroundings], Awaitable[None]]:
    """Makes the function that posts ``/containers/NAME/act`` for each name."""

    async def compile(request: ManyNamed, recorder: Recorder, around: Surroundings) -> None:
        given = {flag: str(values[-1]) for flag, values in request.options.parsed(request.flags).items()}
        if {"timeout", "time"} <= given.keys():
            raise refuse("conflicting options: cannot specify both --timeout and --time", "time", "leave it out")
        if "signal" in given and newer(request.flags["signal"].real_since, recorder.api_version):
            del given["signal"]
        grace = given.get("timeout", given.get("time", ""))
        params = {name: given.get(name, "") for name in ("signal", "checkpoint", "checkpoint-dir")} | {"t": grace}
        tail = query(**{name: text for name, text in params.items() if text})
        allowed = float(grace) + 40 if grace and int(grace) >= 0 else limit
        for name in request.names:
            recorder.write("POST", f"{path_of(name)}/{act}{tail}", limit=allowed)

    return compile


stop, restart, wait = acts("stop", _STOPS), acts("restart", _STOPS), acts("wait", _ENDLESS)


async def remove(request: ContainerRemove, recorder: Recorder, around: Surroundings) -> None:
    """``docker rm``."""
    flags = {"force": "force", "link": "link", "volumes": "v"}
    given = {short: "1" for name, short in flags.items() if request.options.flag(name)}
    for name in request.names:
        recorder.write("DELETE", f"{path_of(name)}{query(**given)}", may_lack="force" in given)


async def rename(request: ContainerRename, recorder: Recorder, around: Surroundings) -> None:
    """``docker rename``."""
    recorder.write("POST", f"{path_of(request.name)}/rename{query(name=request.new_name)}")


async def update(request: ContainerUpdate, recorder: Recorder, around: Surroundings) -> None:
    """``docker update``; reads the present limits for the plan and the way back."""
    if not request.options.items:
        raise refuse("you must provide one or more flags when using this command", "", "such as --memory 512m")
    body = limits(request.options)
    for name in request.names:
        path = path_of(name)
        found = await recorder.peek(f"{path}/json")
        held = as_object(found.get("HostConfig"))
        recorder.write("POST", f"{path}/update", body)
        recorder.replaces("container", str(found.get("Id", "")), name, {key: held.get(key) for key in body}, body)


def limits(options: OptionSet) -> Spec:
    """The body of ``POST /containers/ID/update``."""
    given: dict[str, Any] = {name: values[-1] for name, values in options.parsed(ContainerUpdate.flags).items()}
    body = {field: given.get(name, "" if field.startswith("Cpuset") else 0) for name, field in LIMITS.items()}
    policy, colon, count = str(given.get("restart", "")).partition(":")
    if colon and not re.fullmatch(r"[+-]?\d+", count):
        sentence = "invalid restart policy format: maximum retry count must be an integer"
        raise refuse(sentence, "restart", "such as on-failure:3")
    times = int(count or 0)
    return {**body, **_UNUSED, **_pids(given), "RestartPolicy": {"Name": policy, "MaximumRetryCount": times}}


def _pids(given: dict[str, Any]) -> Spec:
    return {"PidsLimit": given["pids-limit"]} if given.get("pids-limit") else {}


async def look(step: ApiCall, engine: Lookup) -> WriteResult:
    """Looks whether a container is as a lost request wanted it."""
    path, _, tail = step.path.partition("?")
    where, _, act = path.removeprefix("/containers/").partition("/")
    try:
        found = await engine.call("GET", f"/containers/{where}/json")
    except NotFound:
        return WriteResult.DONE if step.method == "DELETE" else WriteResult.UNSURE
    state = as_object(nested(found, "State"))
    runs, paused = bool(state.get("Running")), bool(state.get("Paused"))
    done = {
        "start": runs,
        "stop": not runs,
        "kill": not runs,
        "wait": not runs,
        "pause": paused,
        "unpause": not paused,
        "rename": f"name={str(as_object(found).get('Name', ''))[1:]}" == tail,
    }.get(act if step.method == "POST" else "")
    if done is None:
        return WriteResult.NOT_YET if step.method == "DELETE" else WriteResult.UNSURE
    return WriteResult.DONE if done else WriteResult.NOT_YET
