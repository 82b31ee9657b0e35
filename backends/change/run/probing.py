"""Asks the engine whether a write of an interrupted change took effect."""

from __future__ import annotations

import asyncio
from dataclasses import replace

from backends.change.run.identity import digest, fingerprint, inspected_identity
from backends.change.run.planner import Planner
from backends.change.run.unfinished import SavedStep, StepState
from backends.change.steps import inspect
from backends.model.spec import Spec, nested
from backends.model.wire import rfc3339
from backends.util.errors import BackendError

#: Timeout in seconds for querying the state of a step.
_PROBE_TIMEOUT = 10.0
#: A create request can take effect at most this many seconds after it was sent; the managers give up after 20.
#: If the engine's clock is further ahead than this, our own object looks like someone else's, and an undo keeps it.
_IN_FLIGHT = 30.0
#: For each container action: the field of ``State`` that shows whether it took effect, and the expected value.
_CONTAINER_STATES = {
    "start": ("Running", True),
    "stop": ("Running", False),
    "pause": ("Paused", True),
    "unpause": ("Paused", False),
}
_INSPECTED = ("services", "nodes", "networks", "secrets", "configs", "containers", "volumes", "images")


async def probed(planner: Planner, step: SavedStep) -> SavedStep:
    """Returns the step with its present state, or as it was if the engine cannot tell."""
    if not _is_in_doubt(step) or step.collection not in _INSPECTED or not step.name:
        return step
    reference = step.name if _may_have_created(step) else step.id or step.name
    try:
        async with asyncio.timeout(_PROBE_TIMEOUT):
            current = await inspect_target(planner, step, reference)
    except BackendError, TimeoutError:
        return step
    step = replace(step, foreign=False)
    if step.action in ("create", "remove"):
        return _by_existence(step, current)
    if step.action == "update" and step.collection != "containers" and current is not None:
        return _by_spec(step, current)
    if (step.action, step.collection) == ("disconnect", "containers"):
        _, _, network = step.identity.partition("/")
        return _settled(step, is_done=nested(current, "NetworkSettings", "Networks", network) is None)
    if step.action in _CONTAINER_STATES:
        field, value = _CONTAINER_STATES[step.action]
        return _settled(step, is_done=nested(current, "State", field) is value)
    return step


async def inspect_target(planner: Planner, step: SavedStep, reference: str) -> Spec | None:
    """Inspects the Docker object with the ID or name ``reference``; returns ``None`` if it does not exist.

    The object's type and node are taken from ``step``.
    """
    own = step.node in ("", planner.cluster.snapshot.node_id)
    engine = planner.engine if own else await planner.cluster.engine_at(step.node)
    return await inspect(engine, step.collection, reference)


def _is_in_doubt(step: SavedStep) -> bool:
    if step.state in (StepState.SENT, StepState.UNDOING):
        return True
    if step.action == "remove" and step.state is StepState.PENDING:
        return bool(step.identity)  # the name may belong to another volume or image by now
    return _has_lost_its_id(step)


def _has_lost_its_id(step: SavedStep) -> bool:
    """True if an object was created, but the response with its ID never came."""
    return (step.action, step.state) == ("create", StepState.DONE) and not (step.id or step.identity)


def _may_have_created(step: SavedStep) -> bool:
    """True if its last write may have created an object, which is then known only by name."""
    last_write = (step.action, step.state)
    return last_write in (("create", StepState.SENT), ("remove", StepState.UNDOING)) or _has_lost_its_id(step)


def _by_existence(step: SavedStep, current: Spec | None) -> SavedStep:
    if current is None:
        return _settled(step, is_done=step.action == "remove")
    identity = inspected_identity(step.collection, current)
    if _may_have_created(step):
        if not _is_our_creation(step, current):
            return replace(step, foreign=True)
        step = replace(step, id=str(current.get("ID") or current.get("Id") or ""), identity=identity)
    elif step.identity not in ("", identity):
        return replace(step, foreign=True)
    return _settled(step, is_done=step.action == "create")


def _by_spec(step: SavedStep, current: Spec) -> SavedStep:
    written = fingerprint(step.collection, current)
    is_untouched = digest(current.get("Spec")) == step.before
    is_reverted = step.state is StepState.UNDOING and written == step.reverted
    if is_untouched or is_reverted:
        return _settled(step, is_done=False)
    if written == step.after:
        return _settled(step, is_done=True)
    return replace(step, foreign=True)


def _settled(step: SavedStep, *, is_done: bool) -> SavedStep:
    return replace(step, state=StepState.DONE if is_done else StepState.PENDING)


def _is_our_creation(step: SavedStep, current: Spec) -> bool:
    """Returns whether our interrupted command, rather than someone else, created a Docker object.

    ``current`` is the object's inspect JSON.
    """
    created = rfc3339.parse(str(current.get("CreatedAt") or current.get("Created") or ""))
    expected = step.reverted if step.state is StepState.UNDOING else step.after
    in_time = created is not None and created <= step.time + _IN_FLIGHT
    return in_time and fingerprint(step.collection, current) == expected
