"""Runs a simulated Docker engine in its own thread, so that it never stalls the UI's event loop."""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, Self

from backends.demo.server import FakeServer
from backends.demo.world import World


class ThreadedFakeServer:
    """Runs a simulated Docker engine (``FakeServer``) with its own event loop in a daemon thread."""

    server_class = FakeServer

    def __init__(self, *args: Any, **options: Any) -> None:
        """Passes all arguments on to the constructor of ``server_class``."""
        self.server = self.server_class(*args, **options)
        """The simulated server, which runs in the other thread. Use ``call`` to read or change its simulation."""
        self._loop: Future[asyncio.AbstractEventLoop] = Future()
        self._end = asyncio.Event()
        self._thread = threading.Thread(target=lambda: asyncio.run(self._main()), name="fake-engine", daemon=True)

    async def _main(self) -> None:
        try:
            await self.server.start()
        except Exception as error:
            self._loop.set_exception(error)
            return
        self._loop.set_result(asyncio.get_running_loop())
        await self._end.wait()
        await self.server.stop()

    def start(self) -> Self:
        """Starts the server and waits until it is listening. Re-raises any startup error."""
        self._thread.start()
        self._loop.result()
        return self

    def stop(self) -> None:
        with contextlib.suppress(RuntimeError):  # the event loop is already closed
            self._loop.result().call_soon_threadsafe(self._end.set)
        self._thread.join(timeout=5)

    @property
    def socket_path(self) -> str:
        return self.server.socket_path

    def engine_of(self, node: str) -> str:
        """Returns the socket path of the simulated engine on the node ``node``."""
        loop = self._loop.result()
        return self._result(self.call(lambda server: asyncio.run_coroutine_threadsafe(server.engine_of(node), loop)))

    async def simulate[T](self, function: Callable[[World], T]) -> T:
        """Runs ``function`` on the simulated swarm in the server's thread, without blocking the caller's event loop."""
        return await asyncio.to_thread(self.call, lambda server: function(server.world))

    def call[T](self, function: Callable[[FakeServer], T]) -> T:
        """Runs ``function(server)`` in the server's thread and returns its result.

        Use this to read or change the simulation safely. Raises ``RuntimeError`` if the server has ended.
        """
        done: Future[T] = Future()

        def run_in_loop() -> None:
            try:
                done.set_result(function(self.server))
            except BaseException as error:
                done.set_exception(error)

        self._loop.result().call_soon_threadsafe(run_in_loop)
        return self._result(done)

    def _result[T](self, done: Future[T]) -> T:
        """Waits for a future that the server's thread completes. Raises ``RuntimeError`` if that thread has exited.

        The thread is checked because an event loop that is closing still accepts callbacks, but never runs them.
        """
        while True:
            try:
                return done.result(timeout=1.0)
            except TimeoutError:
                if done.done():
                    raise
                if not self._thread.is_alive():
                    raise RuntimeError("the server has ended") from None
