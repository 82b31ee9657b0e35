"""Runs dnet-tui's Python scripts (``backends.on_node``) on a node, and exchanges messages with them.

Nothing is installed on the node: each script (``Part``) is sent to a Python interpreter's stdin, with only the modules
that it needs. All scripts use the same protocol, with one JSON object per line:

- The script's first message is ``{"hello": ...}`` (``Hello``).
- A request names its operation in the field ``do``. If it has an ``id``, the response has the same ``id``. If the
  request failed, the response has a ``problem`` field.
- A response may consist of several messages. All but the last have the field ``more``.
- The request ``watch`` has no ``id``. It makes the script send periodic metrics reports (``CollectorMessage``).
- The script exits when its stdin is closed, or after a minute or two without input.
"""

from __future__ import annotations

import asyncio
import binascii
import contextlib
import functools
import math
import zlib
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal, Protocol

import msgspec

from backends.model.node_reports import Hello
from backends.util.errors import BackendError, BadResponse, Disconnected, TimedOut, Unreachable

#: Seconds that the program may take to start. An overloaded node needs many, and is the one to examine.
_START_TIMEOUT = 30.0

#: Command that the node's shell runs; everything else arrives on standard input.
SHELL_LINE = 'read -r line; eval "$line"'
#: Python interpreters to try, in order. The last is dnet-tui's own, which is available only on the local machine.
PYTHONS = 'python3 /usr/bin/python3 /usr/libexec/platform-python "${DNET_TUI_PYTHON:-false}"'
#: Shell code that gives up unless the user is root or ``$sudo`` works.
_REQUIRE_ROOT = (
    """[ "$(id -u)" = 0 ] || { [ "$sudo" ] && $sudo true 2>/dev/null; } || """
    """{ echo '{"hello":{"by":"","denied":true}}'; exit; }; """
)
_NO_INTERPRETER = """{ echo '{"hello":{"by":""}}'; exit; }"""
#: Shell code that skips the Python program and runs the next input line with awk. Awk cannot wait for a timer and input
#: at once, so it gets an empty line each second.
_AWK = (
    f"read -r python; read -r program; command -v awk >/dev/null || {_NO_INTERPRETER}; "
    '{ trap "" PIPE; cat <&3 & while sleep 1 && kill -0 $! && echo; do :; done; kill $!; wait; } 3<&0 2>/dev/null | '
    '{ printf %b "$program" | LC_ALL=C awk -W interactive -v title="$0" -f /dev/fd/4 4<&0 <&3 2>/dev/null; } 3<&0'
)
#: Python code that imports the modules on the node as if they were installed. To save memory, it avoids ``importlib``
#: and ``compile``.
_LOAD = """
import sys
sources = dict(%a)
class Importer:
    def find_spec(self, name, path, target=None):
        return type(sys.__spec__)(name, self, is_package=True) if name in sources else None
    def create_module(self, spec):
        return None
    def exec_module(self, module):
        exec(sources[module.__name__], vars(module))
sys.meta_path.insert(0, Importer())
from %s import main
main()
"""


@dataclass(frozen=True, slots=True)
class Part:
    """A script that dnet-tui runs on a node, such as the metrics collector or the network probe."""

    name: str
    modules: str
    """The script's modules in ``backends.on_node``, separated by spaces. The last one defines ``main``."""
    imports: str
    """Standard library modules that the script needs. A Python interpreter on the node that cannot import them is
    skipped.
    """
    root: Literal["never", "optional", "required"]
    awk: str = ""
    """The file name of an awk script to run instead if the node has no Python; empty if there is none."""

    @property
    def title(self) -> str:
        """Name shown in the node's process list."""
        return f"dnet-tui {self.name}"

    def command(self) -> str:
        """Returns the shell command that launches this script on a node. The command must work in any login shell.

        The caller must then write the result of ``source()`` to the command's stdin.

        The command starts with ``cd /`` for safety. Otherwise, if ``PATH`` contains ``.``, it could run a program that
        another user left in the working directory.
        """
        return f"cd /; exec sh -c '{SHELL_LINE}' '{self.title}'"

    def source(self, *, sudo: bool = False) -> bytes:
        """Returns the bytes that start this script when they are written to the stdin of ``command()``.

        The first line is shell code that finds an interpreter. The second is the compressed Python script. The third is
        an awk script for nodes without Python, if there is such a script.

        With ``sudo=True``, the script runs under ``sudo -n``, unless the user is already root or ``self.root`` is
        ``"never"``.
        """
        shell = "sudo=; "
        if sudo and self.root != "never":
            shell += """[ "$(id -u)" = 0 ] || sudo='sudo -n'; """
        if self.root == "required":
            shell += _REQUIRE_ROOT
        shell += (
            f'for python in {PYTHONS}; do if "$python" -ISc "import {self.imports}" </dev/null 2>/dev/null; then '
            'exec $sudo "$python" -ISc "import sys; exec(sys.stdin.buffer.raw.readline())" "$0" $sudo; fi; done; '
        )
        return f"{shell}{_AWK if self.awk else _NO_INTERPRETER}\n".encode() + _packed(self)

    def python(self) -> str:
        """Returns the Python source code to run on the node.

        The code contains all modules in ``self.modules``, and calls ``main`` in the last of them.
        """
        modules = [(f"backends.on_node.{name}", script_file(f"{name}.py").decode()) for name in self.modules.split()]
        return _LOAD % ([("backends", ""), ("backends.on_node", ""), *modules], modules[-1][0])


METRICS = Part("metrics", "protocol procfs metrics", "enum, json, resource, zlib", "never", awk="metrics.awk")
PORT_TEST = Part("port test", "protocol server ports", "json, typing, zlib", "optional")
PROBE = Part(
    "network probe",
    "protocol procfs server tables ports files dockerd namespaces netlink routing sending firewall reading sniffing "
    "following capturing web sandbox probe",
    "ctypes, json, zlib",
    "required",
)


def script_file(name: str) -> bytes:
    """Reads a file of ``backends.on_node`` by its path, because ``importlib.resources`` is slow to import."""
    return (Path(__file__).parents[1] / "on_node" / name).read_bytes()


@functools.cache
def _packed(part: Part) -> bytes:
    python = binascii.b2a_base64(zlib.compress(part.python().encode(), 9), newline=False)
    awk = script_file(part.awk).replace(b"\\", b"\\\\").replace(b"\n", b"\\n") + b"\n" if part.awk else b""
    return b'import binascii, zlib; exec(zlib.decompress(binascii.a2b_base64("%s")))\n%s' % (python, awk)


class ProgramStreams(Protocol):
    """The stdin and stdout of a script that dnet-tui runs on a node. ``ExecSession`` implements this protocol."""

    async def read(self) -> bytes: ...

    async def write(self, data: bytes) -> None: ...

    async def close(self) -> None: ...


async def messages(
    session: ProgramStreams, timeout: Callable[[], float | None] = lambda: None, max_line: float = math.inf
) -> AsyncIterator[bytes]:
    """Yields each line of JSON that dnet-tui's script on a node prints, as bytes.

    Lines that are not JSON, such as a login banner, are skipped. At EOF, the last skipped line is raised as an error,
    because it usually explains a failure such as a denied login. The error is ``Unreachable`` if the script never sent
    a message, and ``Disconnected`` otherwise.

    Raises ``TimeoutError`` after ``timeout()`` seconds without output. Raises ``Disconnected`` if a line is longer than
    ``max_line`` bytes.
    """
    rest, shell_output, started = b"", b"", False
    while True:
        async with asyncio.timeout(timeout()):
            data = await session.read()
        if not data:
            break
        *lines, rest = (rest + data).split(b"\n")
        if len(rest) > max_line:
            raise Disconnected("dnet-tui's script on the node sent a line that is too long")
        for line in lines:
            if line.startswith(b"{"):
                started = True
                yield line
            elif line.strip():
                shell_output = line
        # Free the data while waiting for the next line: it is 5 MB for 10,000 containers.
        data, line, lines = b"", b"", []
    if shell_output:
        raise (Disconnected if started else Unreachable)(shell_output.decode("utf-8", "replace").strip()[:200])


class _Envelope(msgspec.Struct, frozen=True):
    """The common fields of the messages from a script on a node, used to match each message to its request."""

    id: int = -1
    more: bool = False
    problem: str = ""
    hello: Hello | None = None


_decode_envelope = msgspec.json.Decoder(_Envelope).decode


class RequestFailed(BackendError):
    """Raised when a diagnostic script that dnet-tui runs on a node fails to serve a request.

    The message is a short reason.
    """


class NodeProgram:
    """A client for one of dnet-tui's scripts on a node: it starts the script, sends requests and reads the responses.

    ``session`` must be running ``part.command()`` on the node. ``name`` is the node's name, for error messages.
    """

    def __init__(self, session: ProgramStreams, name: str, part: Part, *, delay: float = 0.0) -> None:
        """``delay`` is the number of extra seconds to wait for each response. Use it for slow connections."""
        self._session, self._name, self._part, self._delay = session, name, part, delay
        self._waiting: dict[int, asyncio.Queue[tuple[_Envelope, bytes] | None]] = {}
        self._number = 0
        self._hello: asyncio.Future[Hello | None] = asyncio.get_running_loop().create_future()
        self._last_output = ""
        self._exited = False
        self._reader = asyncio.create_task(self._read(), name=f"program on {name}")

    async def start(self, *, sudo: bool) -> Hello:
        """Sends the script's code to the node, and returns the ``Hello`` message with which the node responds.

        Raises ``BackendError`` if no such message arrives. If the script did not start, for example because the node
        has no interpreter, the session is closed.
        """
        hello = None
        try:
            async with asyncio.timeout(_START_TIMEOUT):
                await self._session.write(self._part.source(sudo=sudo))
                hello = await self._hello
        except TimeoutError as error:
            message = f"The {self._part.name} on {self._name} did not start within {_START_TIMEOUT:g} s."
            raise Disconnected(message) from error
        finally:
            if hello is None or not hello.by:
                await self.close()
        if hello is None:
            raise self._disconnected_error()
        return hello

    @property
    def ended(self) -> bool:
        """True once the script that dnet-tui started on the node has exited or disconnected."""
        return self._exited or self._reader.done()

    async def request[Response](
        self,
        kind: type[Response],
        do: str,
        *,
        started: asyncio.Event | None = None,
        until: Callable[[Response], bool] | None = None,
        **values: Any,
    ) -> Response:
        """Asks dnet-tui's script on the node to run an operation, and returns the decoded response.

        ``kind`` is the class to decode the response into. ``do`` is the operation's name, such as ``"ping"``.
        ``values`` are passed to ``stream_request``.

        A response may consist of several messages. The ``started`` event is set when the first message arrives. The
        last message is returned, unless ``until(message)`` is true for an earlier message.
        """
        try:
            async with contextlib.aclosing(self.stream_request(do, **values)) as parts:
                async for line in parts:
                    last = line
                    if started is not None:
                        started.set()
                    if until is not None and until(msgspec.json.decode(line, type=kind, strict=False)):
                        break
            return msgspec.json.decode(last, type=kind, strict=False)
        except msgspec.DecodeError as error:
            raise BadResponse(f"{self._name} sent an invalid response: {error}.") from error

    async def stream_request(
        self, do: str, *, at: str = "", limit: float = 2.0, **values: object
    ) -> AsyncGenerator[bytes]:
        """Asks dnet-tui's script on the node to run an operation. Yields each line of the response as raw JSON.

        ``do`` is the operation's name, such as ``"ping"``. ``at`` is the network namespace to run it in. ``limit`` is
        the timeout in seconds for each network test, not for the whole operation.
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
                    async with asyncio.timeout(4 * limit + 6 + self._delay):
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
        if self._exited:
            await asyncio.wait([self._reader])  # it closes the session
        else:
            self._reader.cancel()
            await self._close_session()

    async def _close_session(self) -> None:
        with contextlib.suppress(BackendError, OSError, TimeoutError):
            async with asyncio.timeout(2.0):
                await self._session.close()

    async def _read(self) -> None:
        try:
            async for line in messages(self._session):
                try:
                    head = _decode_envelope(line)
                except msgspec.DecodeError:
                    continue
                if head.hello is not None and not self._hello.done():
                    self._hello.set_result(head.hello)
                elif head.id in self._waiting:
                    self._waiting[head.id].put_nowait((head, line))
        except BackendError as error:
            self._last_output = str(error).strip().rstrip(".")[:200]
        finally:
            if not self._hello.done():
                self._hello.set_result(None)
            for queue in self._waiting.values():
                queue.put_nowait(None)
        # An idle script exits by itself, and its owner may never call ``close``.
        self._exited = True
        await self._close_session()

    def _disconnected_error(self) -> Disconnected:
        output = f": {self._last_output}" if self._last_output else ""
        return Disconnected(f"dnet-tui's {self._part.name} on {self._name} exited{output}.")
