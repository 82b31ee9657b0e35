"""The simulated engine's handlers for streaming responses: Docker events and logs."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Callable

from backends.demo import logstream
from backends.demo.api import Api, route
from backends.demo.engine_json import Obj, encode, nanoseconds
from backends.demo.http import HttpError, HttpRequest, Stream


@route("GET", "/events")
def events(api: Api, request: HttpRequest) -> Stream:
    """Streams Docker events. With ``since``, first replays the buffered events from that time on.

    With ``until``, the stream ends after the buffered events, because that time is assumed to be in the past.
    """
    return Stream(_events(api, *(nanoseconds(request.query.get(name, "")) for name in ("since", "until"))))


async def _events(api: Api, since: int, until: int) -> AsyncIterator[bytes]:
    async with contextlib.aclosing(api.host.bus.follow(since)) as batches:
        async for batch in batches:
            yield b"".join(encode(event) + b"\n" for event in batch if not until or event["timeNano"] <= until)
            if until:
                return


@route("GET", "/containers/{id}/logs")
def container_logs(api: Api, request: HttpRequest, ref: str) -> Stream:
    """Streams a container's log, multiplexed unless the container has a TTY."""
    container = api.world.find_container(api.host, ref)
    if not logstream.readable(container):
        raise HttpError(501, "configured logging driver does not support reading")
    return logstream.open_log(api, request, lambda: [logstream.LogSource(container)], tty=container["Config"]["Tty"])


@route("GET", "/services/{id}/logs", manager=True)
def service_logs(api: Api, request: HttpRequest, ref: str) -> Stream:
    service = api.world.find("service", ref)
    return _swarm_logs(api, request, lambda: api.world.tasks_of(service["ID"]), service["Spec"]["TaskTemplate"])


@route("GET", "/tasks/{id}/logs", manager=True)
def task_logs(api: Api, request: HttpRequest, ref: str) -> Stream:
    task = api.world.find("task", ref)
    return _swarm_logs(api, request, lambda: [task], task["Spec"])


def _swarm_logs(api: Api, request: HttpRequest, tasks: Callable[[], list[Obj]], spec: Obj) -> Stream:
    tty = bool((spec.get("ContainerSpec") or {}).get("TTY"))
    find, warning = logstream.of_tasks(api.world, tasks), logstream.incomplete_log_warning(api.world, tasks())
    return logstream.open_log(api, request, find, tty=tty, swarm=True, final_message=warning)
