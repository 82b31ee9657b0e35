"""Streams an image out of an engine and into one, like ``docker save`` and ``docker load``, in constant memory."""

from __future__ import annotations

import asyncio
import contextlib
import json
import re
from collections.abc import AsyncGenerator, AsyncIterable, Iterator

from backends.engine.exec import Caller
from backends.engine.http import OpenResponse
from backends.engine.paths import segment, target
from backends.engine.responses import error_message, status_error
from backends.model.api import EngineStream, StreamUse
from backends.util.errors import BackendError, BadResponse, Disconnected, TimedOut

#: Seconds without data after which a stream counts as lost.
_IDLE_TIMEOUT = 120.0
#: Seconds in which an engine may say nothing: it packs an image before it sends it, and unpacks one before it responds.
_WORK_TIMEOUT = 1800.0
_UPLOAD = {"Transfer-Encoding": "chunked", "Content-Type": "application/x-tar"}


async def save(engine: Caller, image_id: str) -> AsyncGenerator[bytes]:
    path = target(f"/images/{segment(image_id)}/get", engine.api_version)
    response = await engine.http.open("GET", path, _WORK_TIMEOUT, use=StreamUse.BULK)
    with contextlib.closing(response.stream), _connection_errors():
        while not response.parser.complete:
            async with asyncio.timeout(_IDLE_TIMEOUT):
                data = await response.receive()
            if not data:
                response.parser.finish()
                return
            if body := response.parser.feed(data):
                yield body


async def load(engine: Caller, chunks: AsyncIterable[bytes]) -> str:
    path = target("/images/load", engine.api_version, {"quiet": "1"})
    with _connection_errors(), contextlib.closing(await engine.http.link.dial(StreamUse.BULK)) as stream:
        await stream.write(engine.http.defaults.request("POST", path, _UPLOAD))
        # An engine with a full disk responds early, and stops reading.
        reading = asyncio.ensure_future(_loaded_id(OpenResponse(stream, "POST")))
        sending = asyncio.ensure_future(_upload(stream, chunks))
        try:
            await asyncio.wait((reading, sending), return_when=asyncio.FIRST_COMPLETED)
            if sending.done():
                sending.result()
            return await asyncio.wait_for(reading, _WORK_TIMEOUT)
        finally:
            reading.cancel()
            sending.cancel()
            await asyncio.gather(reading, sending, return_exceptions=True)


async def _upload(stream: EngineStream, chunks: AsyncIterable[bytes]) -> None:
    with contextlib.suppress(ConnectionError):  # the response says why
        async for chunk in chunks:
            async with asyncio.timeout(_IDLE_TIMEOUT):
                await stream.write(b"%x\r\n%b\r\n" % (len(chunk), chunk))
        await stream.write(b"0\r\n\r\n")


async def _loaded_id(response: OpenResponse) -> str:
    body = b""
    while not response.parser.complete and (data := await response.receive()):
        body += response.parser.feed(data)
    if b"no space left on device" in body:
        raise BackendError("The disk is full.", hint="Free some space there; docker image prune removes any remains.")
    if response.parser.status >= 300:
        raise status_error(response.parser.status, error_message(body))
    messages = [json.loads(line) for line in body.splitlines() if line.strip()]
    for message in messages:
        if error := message.get("errorDetail", {}).get("message") or message.get("error"):
            raise status_error(500, error)
    response.parser.finish()
    output = "".join(message.get("stream", "") for message in messages)
    # The containerd image store reports a failure to unpack only as a further line of output.
    if not (loaded := re.fullmatch(r"Loaded image ID: (sha256:\w+)\s*", output)):
        raise BadResponse(f"The engine did not load the image: {' '.join(output.split())}.")
    return loaded[1]


@contextlib.contextmanager
def _connection_errors() -> Iterator[None]:
    try:
        yield
    except TimeoutError as error:
        raise TimedOut("The transfer has stalled.") from error
    except (OSError, ValueError) as error:
        raise Disconnected("The connection was lost.", original=str(error)) from error
