"""A swarm-wide lock that prevents two dnet-tui sessions from changing the same stack at the same time.

The lock is a swarm config with a fixed name. Config names are unique, so only one process can create it. The holder
regularly updates a label on the config. Others can thus tell a lock that is in use from one left behind by a crashed
process.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Iterable
from uuid import uuid4

from backends.change.run.shutdown import uninterrupted
from backends.change.steps import Lookup, inspect, list_objects, query, segment
from backends.model import LOCK_LABEL
from backends.model.own_configs import LOCK_EXPIRY, object_name
from backends.model.spec import Spec, as_object, nested
from backends.model.wire import rfc3339
from backends.util.errors import BackendError, Conflict, NotFound
from backends.util.processes import is_alive, operator, own_process
from backends.util.wording import duration

_RENEW_INTERVAL = 15.0
_RELEASE_TIMEOUT = 5.0
_USER, _PROCESS, _RENEWAL = (f"{LOCK_LABEL}.{name}" for name in ("user", "process", "renewal"))


class LockUnavailable(BackendError):
    """Raised when a stack cannot be locked, usually because someone else is changing it."""


def _holder_has_ended(labels: Spec) -> bool:
    process, _, token = str(labels.get(_PROCESS, "")).rpartition(" ")
    if (alive := is_alive(process)) and process == own_process():
        return all(task.get_name() != token for task in asyncio.all_tasks())
    return alive is False


async def remove_dead_locks(engine: Lookup) -> None:
    """Removes each stack lock (a swarm config) whose holder was a process on this machine and has exited.

    Engine errors are ignored, since such locks also expire on their own.
    """
    with contextlib.suppress(BackendError):
        for config in await list_objects(engine, "configs", LOCK_LABEL):
            if _holder_has_ended(as_object(nested(config, "Spec", "Labels"))):
                await engine.call("DELETE", f"/configs/{segment(config['ID'])}")


class StackLock:
    def __init__(self, engine: Lookup, stack: str) -> None:
        self._engine = engine
        self._stack = stack
        self._token = uuid4().hex
        self._id = ""
        labels = {LOCK_LABEL: stack, _USER: operator(), _PROCESS: f"{own_process()} {self._token}"}
        self._spec: Spec = {"Name": object_name(stack, "lock"), "Labels": labels, "Data": "Cg=="}
        self.was_abandoned = False
        """True if acquiring the lock required removing a stale one, whose holder had exited or stopped renewing it."""
        self._renewed = 0.0
        self._renewing = asyncio.Lock()
        self._heartbeat: asyncio.Task[None] | None = None

    async def acquire(self) -> None:
        """Locks the stack. Raises ``LockUnavailable`` if someone else holds the lock, and ``BackendError`` for other
        failures.
        """
        # The asyncio task is named after the lock's token, so other changes in this process can see that it is held.
        self._heartbeat = self._heartbeat or asyncio.create_task(self._keep_renewing(), name=self._token)
        for _ in range(3):
            self._renewed = time.time()
            try:
                self._id = str(nested(await self._engine.call("POST", "/configs/create", body=self._spec), "ID"))
            except Conflict:
                await self._remove_if_abandoned()
            else:
                return
        raise LockUnavailable(f"Someone else is changing {self._stack}.", hint="Try again when that has finished.")

    async def _remove_if_abandoned(self) -> None:
        other = await inspect(self._engine, "configs", self._spec["Name"])
        if other is None:
            return
        labels = as_object(nested(other, "Spec", "Labels"))
        if LOCK_LABEL not in labels:
            message = f"The config {self._spec['Name']} has the name that is reserved for the lock of {self._stack}."
            raise LockUnavailable(message, hint="Remove that config.")
        if not _holder_has_ended(labels):
            # All three times are from managers' clocks.
            now = rfc3339.parse(nested(await self._engine.call("GET", "/info"), "SystemTime")) or time.time()
            created, renewed = (rfc3339.parse(other.get(key)) or now for key in ("CreatedAt", "UpdatedAt"))
            if now - renewed < LOCK_EXPIRY:
                held = duration(max(1, round(now - created)))
                raise LockUnavailable(
                    f"{labels.get(_USER)} has been changing {self._stack} for {held}.",
                    hint=f"Try again when that has finished. An abandoned lock expires after {LOCK_EXPIRY:g} s.",
                )
        self.was_abandoned = True
        with contextlib.suppress(NotFound):
            await self._engine.call("DELETE", f"/configs/{segment(other['ID'])}")

    async def _keep_renewing(self) -> None:
        while True:
            await asyncio.sleep(_RENEW_INTERVAL / 3)
            with contextlib.suppress(BackendError):
                await self.confirm()

    async def confirm(self) -> None:
        """Renews the stack's lock, unless it was renewed in the last ``_RENEW_INTERVAL`` seconds.

        Raises ``BackendError`` if the lock was lost or could not be renewed.

        The interval is measured with the wall clock. The monotonic clock stops while the machine is suspended, but the
        lock can still expire during that time.
        """
        async with self._renewing:
            now = time.time()
            path = f"/configs/{segment(self._id)}"
            if not self._id or 0 <= now - self._renewed < _RENEW_INTERVAL:
                return
            spec = {**self._spec, "Labels": {**self._spec["Labels"], _RENEWAL: uuid4().hex}}
            try:
                version = nested(await self._engine.call("GET", path), "Version", "Index")
                await self._engine.call("POST", f"{path}/update{query(version=str(version))}", body=spec)
            except NotFound:
                raise LockUnavailable(f"Someone else has taken or removed the lock of {self._stack}.") from None
            self._renewed = now

    async def release(self) -> None:
        """Removes the lock. If the engine cannot be reached, the lock is left to expire."""
        if self._heartbeat is not None:
            self._heartbeat.cancel()
            await asyncio.wait([self._heartbeat])
        if self._id:
            with contextlib.suppress(BackendError):
                await self._engine.call("DELETE", f"/configs/{segment(self._id)}", timeout=_RELEASE_TIMEOUT)


class Locks:
    """The locks that one run holds. Besides stacks, a name can stand for other things, such as ``volume db``."""

    def __init__(self) -> None:
        self._held: list[StackLock] = []

    @property
    def was_abandoned(self) -> bool:
        return any(lock.was_abandoned for lock in self._held)

    async def acquire(self, engine: Lookup, names: Iterable[str]) -> None:
        """Takes them in sorted order, so that two runs cannot each get one half. Raises ``BackendError``."""
        for name in sorted(set(names)):
            lock = StackLock(engine, name)
            self._held.append(lock)
            await lock.acquire()

    async def confirm(self) -> None:
        """Raises ``BackendError`` if one was lost."""
        for lock in self._held:
            await lock.confirm()

    async def release(self) -> None:
        await self._release_from(0)

    @contextlib.asynccontextmanager
    async def holding(self, engine: Lookup, names: Iterable[str]) -> AsyncIterator[None]:
        """Holds more locks for a while. Raises ``BackendError``."""
        first = len(self._held)
        try:
            await self.acquire(engine, names)
            yield
        finally:
            await uninterrupted(self._release_from(first))

    async def _release_from(self, first: int) -> None:
        locks = self._held[first:]
        del self._held[first:]
        await asyncio.gather(*(lock.release() for lock in locks))
