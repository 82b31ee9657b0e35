"""Client for the scripts that dnet-tui runs on nodes. Each request and response is one line of JSON."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncGenerator
from typing import TypeVar

import msgspec

from backends.api import ExecSession
from backends.errors import BackendError, BadResponse, Disconnected, TimedOut

_Response = TypeVar("_Response")


class _Envelope(msgspec.Struct, frozen=True):
    """The fields common to all JSON lines sent by dnet-tui's network inspection script on a node."""

    id: int = -1
    more: bool = False
    problem: str = ""
    hello: int | None = None
    """UID that the remote program runs as; present only in its first message."""
    python: str = ""
    """Python version on the node; empty if Python is missing there."""
    sudo: bool = False


_decode_envelope = msgspec.json.Decoder(_Envelope).decode


class RequestFailed(BackendError):
    """Raised when a diagnostic script that dnet-tui runs on a node fails to serve a request.

    The message is a short reason.
    """


class NodeProgram:
    """Client for a helper script that dnet-tui runs on a node, such as the one that runs network tests.

    Requests and responses are lines of JSON, sent over ``session``. ``name`` is the node's name, for error messages.
    """

    def __init__(self, session: ExecSession, name: str) -> None:
        self._session, self._name = session, name
        self._waiting: dict[int, asyncio.Queue[tuple[_Envelope, bytes] | None]] = {}
        self._number = 0
        self.hello: asyncio.Future[_Envelope] = asyncio.get_running_loop().create_future()
        self._last_output = b""
        self._reader = asyncio.create_task(self._read(), name=f"program on {name}")

    @property
    def ended(self) -> bool:
        """True once the script that dnet-tui started on the node has exited or disconnected."""
        return self._reader.done()

    async def request(
        self, kind: type[_Response], do: str, *, at: str = "", limit: float = 2.0, **values: object
    ) -> _Response:
        """Has dnet-tui's script on the node run an operation, such as ``do="ping"``, and returns the response.

        ``at`` is the network namespace to run in. ``limit`` is the timeout in seconds per test, not per request.
        """
        async with contextlib.aclosing(self.stream_request(do, at=at, limit=limit, **values)) as parts:
            async for line in parts:
                last = line
        try:
            return msgspec.json.decode(last, type=kind, strict=False)
        except msgspec.DecodeError as error:
            raise BadResponse(f"{self._name} sent an invalid response: {error}.") from error

    async def stream_request(
        self, do: str, *, at: str = "", limit: float = 2.0, **values: object
    ) -> AsyncGenerator[bytes, None]:
        """Sends a request to dnet-tui's script on the node, and yields each response line as it arrives.

        The lines are undecoded JSON. The arguments are the same as for the method ``request``.
        """
        if self.ended:
            raise self._disconnected_error()
        self._number += 1
        number = self._number
        lines = self._waiting[number] = asyncio.Queue()
        request = {"id": number, "do": do, "at": at, "limit": limit, **values}
        try:
            await self._session.write(msgspec.json.encode(request) + b"\n")
            while True:
                try:
                    async with asyncio.timeout(4 * limit + 6):
                        received = await lines.get()
                except TimeoutError as error:
                    raise TimedOut(f"{self._name} did not respond while its networks were being inspected.") from error
                if received is None:
                    raise self._disconnected_error()
                head, line = received
                if head.problem:
                    raise RequestFailed(head.problem)
                yield line
                if not head.more:
                    return
        finally:
            self._waiting.pop(number, None)

    async def close(self) -> None:
        """Closes the connection to the script on the node, which ends the script."""
        self._reader.cancel()
        with contextlib.suppress(BackendError, OSError, TimeoutError):
            async with asyncio.timeout(2.0):
                await self._session.close()

    async def _read(self) -> None:
        rest = b""
        try:
            while data := await self._session.read():
                *lines, rest = (rest + data).split(b"\n")
                for line in lines:
                    self._on_line(line)
        except BackendError as error:
            self._last_output = str(error).encode()
        finally:
            if not self.hello.done():
                self.hello.set_exception(self._disconnected_error())
                self.hello.exception()  # mark it as retrieved: there may be no waiter left
            for queue in self._waiting.values():
                queue.put_nowait(None)

    def _on_line(self, line: bytes) -> None:
        try:
            head = _decode_envelope(line)
        except msgspec.DecodeError:
            self._last_output = line or self._last_output  # a login shell that denies access prints the reason
            return
        if head.hello is not None and not self.hello.done():
            self.hello.set_result(head)
        elif head.id in self._waiting:
            self._waiting[head.id].put_nowait((head, line))

    def _disconnected_error(self) -> Disconnected:
        output = self._last_output.decode("utf-8", "replace").strip().rstrip(".")[:200]
        return Disconnected(f"dnet-tui's network probe on {self._name} exited{f': {output}' if output else ''}.")
