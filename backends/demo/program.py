"""Base class for simulating the scripts that ``backends.nodes.node_program`` runs on nodes."""

from __future__ import annotations

import asyncio
import json

from backends.demo.engine_json import Obj, encode


class FakeProgram:
    """Simulates a script that dnet-tui runs on a node.

    The script reads JSON requests on stdin and writes JSON responses to stdout. Subclasses implement ``respond``, which
    runs in a background task for each request. This class implements ``backends.model.api.ExecSession``.
    """

    command = ("simulated",)

    def __init__(self, by: str = "python") -> None:
        self._output: asyncio.Queue[bytes] = asyncio.Queue()
        self._work: set[asyncio.Task[None]] = set()
        self.send({"hello": {"by": by}})

    def send(self, message: Obj) -> None:
        self._output.put_nowait(encode(message) + b"\n")

    async def respond(self, request: Obj) -> Obj:
        raise NotImplementedError

    async def _serve(self, request: Obj) -> None:
        try:
            self.send({**await self.respond(request), "id": request["id"]})
        except RuntimeError:
            self._output.put_nowait(b"")  # the demo has ended

    async def read(self) -> bytes:
        return await self._output.get()

    async def write(self, data: bytes) -> None:
        for line in data.split(b"\n"):
            if line.startswith(b"{"):  # the other lines are the real script's source code
                self.on_request(json.loads(line))

    def on_request(self, request: Obj) -> None:
        task = asyncio.create_task(self._serve(request))
        self._work.add(task)
        task.add_done_callback(self._work.discard)

    async def write_eof(self) -> None:
        """Does nothing; only ``close`` ends the session."""

    async def resize(self, columns: int, rows: int) -> None:
        """Does nothing; the session has no terminal."""

    async def wait(self) -> int:
        return 0

    async def close(self) -> None:
        """Cancels pending requests."""
        for task in self._work:
            task.cancel()
