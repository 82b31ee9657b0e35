"""Streaming handlers: events, logs and stats."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable

from backends.fake import logstream
from backends.fake.api import Api, route
from backends.fake.engine_json import Obj, encode, parse_time_ns
from backends.fake.filters import Filters, event_matches
from backends.fake.http import HttpError, HttpRequest, HttpResponse, Stream, json_response
from backends.fake.stats import sample


@route("GET", "/events")
def events(api: Api, request: HttpRequest) -> Stream:
    """Streams Docker events. With ``since``, first replays the buffered events from that time on."""
    now = api.world.now()
    filters = request.filters()
    event_matches(filters, {"Type": "", "Action": "", "scope": "", "Actor": {"ID": "", "Attributes": {}}})
    since = parse_time_ns(request.query.get("since", ""), now)
    until = parse_time_ns(request.query.get("until", ""), now)
    return Stream(_events(api, filters, since, until))


async def _events(api: Api, filters: Filters, since: int | None, until: int | None) -> AsyncIterator[bytes]:
    bus = api.host.bus
    subscription = bus.subscribe()
    try:
        past = bus.replay(since or 0) if since is not None or until is not None else []
        yield _lines(filters, past, until)
        while until is None or until > api.world.now() * 1e9:
            wait = None if until is None else max(0.0, until / 1e9 - api.world.now())
            try:
                async with asyncio.timeout(wait):
                    fresh = await subscription.take()
            except TimeoutError:
                return
            yield _lines(filters, fresh, until)
    finally:
        bus.unsubscribe(subscription)


def _lines(filters: Filters, batch: list[Obj], until: int | None) -> bytes:
    return b"".join(
        encode(e) + b"\n" for e in batch if event_matches(filters, e) and (until is None or e["timeNano"] <= until)
    )


@route("GET", "/containers/{id}/logs")
def container_logs(api: Api, request: HttpRequest, ref: str) -> Stream:
    """Streams a container's log, multiplexed unless the container has a TTY."""
    container = api.world.find_container(api.host, ref)
    if not logstream.readable(container):
        raise HttpError(501, "configured logging driver does not support reading")
    return logstream.open_log(api, request, lambda: [logstream.LogSource(container)], tty=container["Config"]["Tty"])


@route("GET", "/services/{id}/logs", manager=True)
def service_logs(api: Api, request: HttpRequest, ref: str) -> Stream:
    """Streams the merged logs of all tasks of a service."""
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


@route("GET", "/containers/{id}/stats")
def stats(api: Api, request: HttpRequest, ref: str) -> Stream | HttpResponse:
    """Streams a container's resource usage every second, or returns a single sample."""
    container = api.world.find_container(api.host, ref)
    if request.flag("stream", default=True):
        return Stream(_stats(api, container))
    return json_response(sample(api.world, container, 0))


async def _stats(api: Api, container: Obj) -> AsyncIterator[bytes]:
    number = 0
    while container["Id"] in api.host.containers:
        yield encode(sample(api.world, container, number)) + b"\n"
        number += 1
        await asyncio.sleep(1.0)
