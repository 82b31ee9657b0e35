"""Runs a simulated Docker engine in its own thread, so that it never stalls the UI's event loop."""

from __future__ import annotations

import asyncio
import functools
import threading
from collections.abc import Callable
from concurrent.futures import Future
from pathlib import Path
from typing import Any, TypeVar

from backends.fake.scenario import Scene
from backends.fake.server import FakeServer

_T = TypeVar("_T")


class ThreadedFakeServer:
    """``FakeServer`` whose loop runs in a daemon thread, between ``start`` and ``stop``."""

    server_class = FakeServer

    def __init__(self, scenario: str | Scene = "demo", path: str | Path | None = None, **options: Any) -> None:
        self._make = functools.partial(self.server_class, scenario, path, **options)
        self._ready = threading.Event()
        self._failure: BaseException | None = None
        self._server: FakeServer | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._end: asyncio.Event | None = None
        self._thread = threading.Thread(target=self._run, name="fake-engine", daemon=True)

    def _run(self) -> None:
        try:
            asyncio.run(self._main())
        except BaseException as error:
            self._failure = error
            self._ready.set()

    async def _main(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._end = asyncio.Event()
        async with self._make() as server:
            self._server = server
            self._ready.set()
            await self._end.wait()

    def start(self) -> ThreadedFakeServer:
        """Starts the server and waits until it is listening. Re-raises any startup error."""
        self._thread.start()
        self._ready.wait()
        if self._failure is not None:
            raise self._failure
        return self

    def stop(self) -> None:
        """Stops the server and waits for its thread to exit."""
        if self._loop is not None and self._end is not None and self._thread.is_alive():
            try:
                self._loop.call_soon_threadsafe(self._end.set)
            except RuntimeError:
                pass
        self._thread.join(timeout=5)

    @property
    def server(self) -> FakeServer:
        """The simulated server, which runs in another thread. Use ``call`` to read or change its simulation."""
        if self._server is None:
            raise RuntimeError("the server was not started")
        return self._server

    @property
    def socket_path(self) -> str:
        return self.server.socket_path

    def engine_of(self, node: str) -> str:
        """Returns the socket path of the simulated engine on the node ``node``."""
        assert self._loop is not None
        return asyncio.run_coroutine_threadsafe(self.server.engine_of(node), self._loop).result()

    def call(self, function: Callable[[FakeServer], _T]) -> _T:
        """Runs ``function(server)`` in the server's thread and returns its result.

        Use this to read or change the simulation safely. Raises ``RuntimeError`` if the server is not running.
        """
        if self._loop is None:
            raise RuntimeError("the server was not started")
        done: Future[_T] = Future()

        def run_in_loop() -> None:
            try:
                done.set_result(function(self.server))
            except BaseException as error:
                done.set_exception(error)

        self._loop.call_soon_threadsafe(run_in_loop)
        while True:
            try:
                return done.result(timeout=1.0)
            except TimeoutError:
                if done.done():
                    raise
                if not self._thread.is_alive():
                    raise RuntimeError("the server has ended") from None
