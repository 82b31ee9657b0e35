"""``dnet-tui exec``: runs a command in a container, passing through its I/O and exit code."""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import os
import stat
import termios
from dataclasses import replace

from backends.model import Container
from backends.model.api import ExecRequest, ExecSession
from backends.operations.exec_results import exit_code_for, next_bytes
from backends.util.errors import BackendError, Disconnected, TimedOut, Unreachable
from backends.util.utf8 import HINT, encoding_problem
from tui.config.options import UsageError
from tui.headless import plain
from tui.headless.commands.containers import ExecCommand, ProcessCommand
from tui.headless.find_container import Finder
from tui.headless.settle import ConnectedCluster
from tui.terminal.handover import hand_over, window
from tui.terminal.pipes import ThreadedReader, ThreadedWriter

#: Exit code after the detach key or the loss of the terminal, both of which send SIGHUP.
HUNG_UP = 129


def build_request(args: ProcessCommand) -> ExecRequest:
    """Builds the exec request from the arguments and the local terminal's size.

    Raises ``UsageError`` if a shell or ``-it`` is requested without a terminal, and ``BackendError`` if a value is
    not UTF-8.
    """
    tty, interactive = args.tty, args.interactive
    if not args.positionals and not interactive:
        if not (os.isatty(0) and os.isatty(1)):
            example = f"dnet-tui {args.name} NAME -- COMMAND"
            raise UsageError(f"a shell needs a terminal; otherwise specify a command: {example}")
        tty = interactive = True
    if tty and interactive and not os.isatty(0):
        raise UsageError("-t needs a terminal as stdin; omit it with a pipe or file")
    env = tuple(_env(word) for word in args.env)
    if tty and not any(word.startswith("TERM=") for word in env):
        env = (*env, "TERM=xterm-256color")
    request = ExecRequest(
        command=args.positionals,
        tty=tty,
        stdin=interactive,
        user=args.user,
        workdir=args.workdir,
        env=env,
        privileged=isinstance(args, ExecCommand) and args.privileged,
        size=window(1 if os.isatty(1) else 0),
    )
    if not (isinstance(args, ExecCommand) and args.tools):  # the node's own programs may take any bytes
        _require_utf8(request)
    return request


def _require_utf8(request: ExecRequest) -> None:
    values = {
        "--user": (request.user,),
        "--workdir": (request.workdir,),
        "--env": request.env,
        "COMMAND": request.command,
    }
    for label, texts in values.items():
        if problem := encoding_problem(label, "".join(texts)):
            raise BackendError(f"{problem}; {HINT}.")


def warn_of_unread_input(args: ProcessCommand) -> None:
    """Warns if a file or pipe on stdin has data that the command did not get.

    The data is not consumed, because it may be meant for a surrounding ``while read`` loop. A file that is partly read
    belongs to such a loop, and causes no warning.
    """
    with contextlib.suppress(OSError):
        status = os.fstat(0)
        if stat.S_ISREG(status.st_mode):
            is_waiting = status.st_size > 0 and os.lseek(0, 0, os.SEEK_CUR) == 0
        else:
            is_waiting = stat.S_ISFIFO(status.st_mode) and any(fcntl.ioctl(0, termios.FIONREAD, bytes(4)))
        if is_waiting and not args.interactive:
            in_many = isinstance(args, ExecCommand) and (args.all or args.nodes)
            fix = "run it in one container with -i" if in_many else "add -i"
            plain.print_message(f"stdin was not passed to the command: {fix}, or silence this with </dev/null")


def _env(variable: str) -> str:
    """Expands ``-e NAME`` to ``NAME=value`` from the local environment, as ``docker exec`` does.

    If ``NAME`` is not set locally, returns plain ``NAME``. Docker then unsets that variable for the command.
    """
    if variable.startswith("="):
        raise UsageError(f"-e takes NAME=VALUE, not {variable}")
    return variable if "=" in variable or variable not in os.environ else f"{variable}={os.environ[variable]}"


async def run(connection: ConnectedCluster, args: ExecCommand) -> int:
    """Implements ``dnet-tui exec``: runs a command in a container and returns the command's exit code.

    With ``--tools``, opens a debug shell in the container's network namespace instead. The shell uses the programs of
    the image in the ``tools_image`` setting. If the container's node lacks that image, the shell uses the node's own
    programs.

    Raises ``UsageError`` and ``BackendError``.
    """
    cluster, tools_image = connection.cluster, connection.tools_image
    exec_request = build_request(args)
    finder = Finder(cluster, args.timeout)
    container = await finder.find_one(args.target, args.node)
    name = _title(finder, container)
    try:
        if args.tools:
            from backends.nodes.debug_tools import has_image
            from tui.headless.probes import start_probes

            image_present = tools_image and await has_image(cluster, container.node_id, tools_image)
            if not image_present and (await start_probes(cluster, (container.node_id,)))[0].method is None:
                return 1
            exec_request = replace(exec_request, tools=tools_image if image_present else "")
        session = await cluster.exec(container.key, exec_request)
    except BackendError as error:
        plain.print_error(error)
        return exit_code_for(error)
    try:
        return await attach(session, exec_request, name)
    except Disconnected as error:
        error.nodes = (cluster.snapshot.node_name(container.node_id),)
        raise
    finally:
        await session.close()
        warn_of_unread_input(args)


def _title(finder: Finder, container: Container) -> str:
    node = finder.node(container)
    return finder.name(container) + (f" on {node}" if node else "")


async def attach(session: ExecSession, exec_request: ExecRequest, name: str, *, outlives: bool = True) -> int:
    """Connects dnet-tui's stdin, stdout and stderr to a command in a container. Returns the command's exit code.

    If dnet-tui is interrupted, it warns that the command may still be running. Pass ``outlives=False`` to omit the
    warning, if the command is stopped when dnet-tui exits.
    """
    if exec_request.tty and exec_request.stdin:
        ending = await hand_over(session)
        if ending.problem:
            raise Disconnected(f"The connection to {name} was lost: {ending.problem}")
        if ending.detached:
            plain.print_message(f"disconnected from {' '.join(session.command)} in {name}")
            return HUNG_UP
        return await _exit_code(session, name)
    try:
        await _pump(session, exec_request.stdin)
        return await _exit_code(session, name)
    except asyncio.CancelledError:
        if outlives:  # without a TTY, Docker does not signal the command when the client disconnects
            plain.print_message(f"{name}: interrupted; {' '.join(session.command)} may still be running there")
        raise


async def _exit_code(session: ExecSession, name: str) -> int:
    """Waits for the command's exit code. Raises ``Disconnected`` if the connection is lost first."""
    try:
        return await session.wait()
    except (Disconnected, TimedOut, Unreachable) as error:
        raise Disconnected(
            f"The connection to {name} was lost: {' '.join(session.command)} may still be running there.",
            original=error.original or str(error),
        ) from error


async def _pump(session: ExecSession, with_input: bool) -> None:
    outlets = {"stdout": ThreadedWriter(1), "stderr": ThreadedWriter(2)}
    feeding = asyncio.create_task(_feed(session)) if with_input else None
    try:
        while True:
            stream, data = await next_bytes(session)
            if not data:
                break
            await outlets[stream].put(data)
        for outlet in outlets.values():
            await outlet.finish()
    finally:
        if feeding is not None:
            feeding.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await feeding


async def _feed(session: ExecSession) -> None:
    source = ThreadedReader(0)
    try:
        while data := await source.read():
            await session.write(data)
        await session.write_eof()
    except BackendError:
        pass  # the command has exited or is about to
