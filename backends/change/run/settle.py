"""Finds out whether an API request took effect when its response was lost, so that it is not sent twice."""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import Awaitable, Callable
from typing import Any

from backends.change.request import Request
from backends.change.service.changes import changes
from backends.change.steps import ApiCall, Lookup, SpecChange, WriteResult, filters, inspect, inspect_path, query
from backends.change.verbs import verb_of
from backends.model.api import Json
from backends.model.spec import as_object, nested
from backends.state.feed.clock import Clock
from backends.util.errors import ApiError, BackendError, BadResponse, Disconnected, TimedOut

#: Seconds between polls; about half a minute in total.
_POLL_DELAYS = (0.2, 0.5, 1.0, 2.0, 4.0, 8.0, 15.0)
#: Overall timeout in seconds, in case the polls hang too.
_TIMEOUT = 35.0
Reconnect = Callable[[], Awaitable[None]]

#: A manager that loses leadership stops waiting for its proposals and reports this error. They are still in its log,
#: and the next leader may commit them (swarmkit, ``raft.Node.processInternalRaftRequest`` and ``Run``). It reports the
#: same if it proposed nothing. ``raft: stopped`` means that a manager was stopped while proposing.
_LEADERLESS = re.compile(r"node lost leader status|raft: stopped\b")
#: The engine timed out after 20 s, or the manager that it forwarded the change to went away. This excludes "The swarm
#: does not have a leader", which is reported before anything is forwarded (``raft.Node.LeaderConn``).
_GIVEN_UP = re.compile(
    r"context deadline exceeded|context canceled|transport is closing|connection error"
    r"|code = (?:Canceled|DeadlineExceeded|Aborted|Unavailable)\b"
)
#: The engine gave up waiting for an address on an overlay, and has not started or connected the container.
_NOT_ATTACHED = "attaching to network failed"
#: The engine handles these actions locally, and has rolled everything back if it returns an error.
_LOCAL_ACTIONS = ("init", "join", "leave", "unlock")
#: HTTP statuses of a proxy that forwarded the request and got no response.
_PROXIES = (502, 504)


def inconclusive_reason(step: ApiCall, error: BackendError) -> str:
    """Explains why the API call ``step`` may have taken effect although it raised ``error``.

    Returns an empty string if the call certainly had no effect.
    """
    if isinstance(error, Disconnected | TimedOut | BadResponse):
        return str(error)
    if isinstance(error, ApiError) and error.status in _PROXIES:
        return "The proxy in front of the engine got no response from it."
    if step.parsed.collection == "swarm" and step.parsed.action in _LOCAL_ACTIONS:
        return ""
    if _NOT_ATTACHED in error.original:
        return ""
    if _LEADERLESS.search(error.original):
        return "The managers lost their leader before committing the change."
    if _GIVEN_UP.search(error.original):
        return "The managers did not commit the change in time."
    return ""


async def poll_for_effect(
    request: Request, step: ApiCall, target: SpecChange | None, engine: Lookup, reconnect: Reconnect, clock: Clock
) -> WriteResult:
    """Finds out whether the API call ``step`` took effect, after its response was lost.

    Polls the engine for up to about 30 seconds. If the call updates an object, ``target`` holds the old and new spec.
    """
    own_probe = verb_of(request).check_applied
    result = WriteResult.UNSURE
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(_TIMEOUT):
            for pause in _POLL_DELAYS:
                try:
                    if own_probe is None:
                        result = await _probe(step, target, engine)
                    else:
                        result = await own_probe(step, engine)
                    if result is WriteResult.DONE:
                        break
                except BackendError:
                    with contextlib.suppress(BackendError):
                        await reconnect()
                await clock.sleep(pause)
    return result


async def service_exists(step: ApiCall, engine: Lookup) -> bool:
    """Returns whether the API call ``step`` would create a service that already exists with the same spec."""
    body = as_object(step.body)
    name = str(body.get("Name", ""))
    if step.path != "/services/create" or not name:
        return False
    try:
        return await _service(name, body, engine) is WriteResult.DONE
    except BackendError:
        return False


async def recover_response(step: ApiCall, engine: Lookup) -> Json:
    """Rebuilds the response to a create request that succeeded but whose response was lost, as in a timeout.

    Finds the new service, secret or config by its name and returns ``{"ID": ...}``. Returns ``None`` for other
    requests, or if the lookup fails.
    """
    name = step.body.get("Name") if isinstance(step.body, dict) else None
    if step.path not in ("/services/create", "/secrets/create", "/configs/create") or not isinstance(name, str):
        return None
    try:
        inspected = await engine.call("GET", inspect_path(step.parsed.collection, name))
    except BackendError:
        return None
    return {"ID": str(as_object(inspected).get("ID", ""))}


async def _probe(step: ApiCall, target: SpecChange | None, engine: Lookup) -> WriteResult:
    """Checks whether an API request was applied, by inspecting the object that it creates, updates or removes."""
    collection = step.parsed.collection
    action = step.parsed.action
    if action == "remove":
        is_gone = await inspect(engine, collection, step.parsed.name) is None
        return WriteResult.DONE if is_gone else WriteResult.NOT_YET
    if target is not None:
        return await _replaced(target, target.result_of(step), engine)
    body = as_object(step.body)
    name = str(body.get("Name", ""))
    if action != "create" or not name:
        return WriteResult.UNSURE
    if collection == "services":
        return await _service(name, body, engine)
    if collection in ("secrets", "configs"):
        listed = await engine.call("GET", f"/{collection}{query(filters=filters(name=[name]))}")
        exists = isinstance(listed, list) and any(nested(entry, "Spec", "Name") == name for entry in listed)
    else:
        exists = await inspect(engine, collection, name) is not None
    return WriteResult.DONE if exists else WriteResult.NOT_YET


async def _service(name: str, body: dict[str, Any], engine: Lookup) -> WriteResult:
    service = await inspect(engine, "services", name)
    if service is None:
        return WriteResult.NOT_YET
    # The engine adds fields of its own; what was sent must be there.
    missing = any(change.before is not None for change in changes(body, as_object(service.get("Spec"))))
    return WriteResult.UNSURE if missing else WriteResult.DONE


async def _replaced(target: SpecChange, desired: Json, engine: Lookup) -> WriteResult:
    inspected = as_object(await engine.call("GET", target.path))
    spec = inspected.get("Spec")
    has_old_version = nested(inspected, "Version", "Index") == target.version
    # A rollout, or a node going down, also bumps the version.
    has_old_spec = spec == target.before and spec != desired
    if has_old_version or has_old_spec:
        return WriteResult.NOT_YET
    return WriteResult.DONE if spec == desired else WriteResult.UNSURE
