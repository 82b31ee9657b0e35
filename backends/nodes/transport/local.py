"""Connects to the Docker engine on this machine through its unix socket, and runs commands locally."""

from __future__ import annotations

import asyncio
import contextlib
import grp
import os
import pwd
import re
import socket
import stat
import sys
from socket import gethostname

from backends.engine.contexts import EndpointSpec
from backends.engine.pipes import SocketStream
from backends.model import EngineInfo
from backends.model.api import (
    Capability,
    Completed,
    EngineStream,
    ExecRequest,
    ExecSession,
    NodeLink,
    StreamUse,
    TcpPipe,
    not_local,
)
from backends.nodes.local_machine import connect_local, open_local_shell, run_local, start_local, why_not_local
from backends.nodes.transport.activation import ActivationGate
from backends.nodes.transport.private import MAX_SOCKET_PATH, PrivateDirectory
from backends.util import own_container
from backends.util.errors import (
    START_ENGINE,
    BackendError,
    PermissionRefused,
    SuggestedAction,
    SuggestedCommand,
    TimedOut,
    Unreachable,
)
from backends.util.own_container import HostResource
from backends.util.quoting import command_line

_CONNECT_TIMEOUT = 5.0
#: Socket paths that the docker CLI takes literally.
_PLAIN = re.compile(r"[\w./@+=,-]+\Z", re.ASCII)


class SocketLink(NodeLink):
    """Base class for connections that reach a Docker engine through a local unix socket. ``open`` must set
    ``socket_path``.
    """

    async def dial(self, use: StreamUse = StreamUse.SHORT) -> EngineStream:
        try:
            return await _connect(self.socket_path)
        except FileNotFoundError as error:
            raise Unreachable("The engine's socket no longer exists.", original=str(error)) from error
        except PermissionError as error:
            raise PermissionRefused(
                "Permission to use the engine's socket is now denied.", original=str(error)
            ) from error
        except ConnectionRefusedError as error:
            raise Unreachable("Nothing is listening on the engine's socket any more.", original=str(error)) from error


async def _connect(path: str) -> SocketStream:
    """Connects to a unix socket. If the listen backlog is full, retries until there is room. Raises ``OSError``."""
    connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        connection.setblocking(False)
        while True:
            try:
                connection.connect(path)
                return SocketStream(connection)
            except BlockingIOError:
                await asyncio.sleep(0.1)
    except BaseException:
        connection.close()
        raise


class LocalNodeLink(SocketLink):
    """The connection to the machine that dnet-tui runs on. ``open`` checks that the Docker socket accepts connections.

    If the socket's path is too long for a socket address, a shorter symlink in a private directory is used.
    """

    is_local = True

    def __init__(self, spec: EndpointSpec) -> None:
        self.spec, self.endpoint = spec, spec.url
        self._directory: PrivateDirectory | None = None
        self._gate = ActivationGate(self.run)
        self._plain_socket: tuple[int, int] | None = None
        """Identifies the socket file if the engine itself listens on it, so that connecting starts nothing."""

    async def open(self) -> None:
        path = self._reachable_path()
        try:
            await self._gate.before_open(self.spec.path)
            self._gate.may_start = False
            async with asyncio.timeout(_CONNECT_TIMEOUT):
                with contextlib.closing(await _connect(path)) as stream:
                    self._plain_socket = None if _may_be_systemd(stream.socket) else _file_identity(path)
        except TimeoutError as error:
            raise TimedOut(
                f"{self.spec.path} does not accept connections: the engine is hung.",
                hint="See systemctl status docker and the engine's log.",
            ) from error
        except OSError as error:
            raise explain(self.spec.path, error) from error
        self.socket_path = path

    async def dial(self, use: StreamUse = StreamUse.SHORT) -> EngineStream:
        if _file_identity(self.socket_path) not in (None, self._plain_socket):
            if self._plain_socket is not None:
                self._gate.distrust()  # the socket has been replaced
            await self._gate.before_dial()
        return await super().dial(use)

    def allow_start(self) -> None:
        self._gate.allow_start()

    def lacks(self, capability: Capability, engine: EngineInfo | None = None) -> Unreachable | None:
        """Returns an error if dnet-tui lacks a kind of access to the engine's host; otherwise ``None``.

        ``capability`` is the kind of access, such as running commands or opening TCP connections.

        A local Docker socket does not guarantee such access. The socket may be forwarded from another machine, or
        dnet-tui may run in a container that is isolated from the host.
        """
        needs = HostResource.NETWORK if capability is Capability.TCP else HostResource.PROCESSES
        if hint := own_container.hint(needs):
            return Unreachable(hint)
        why = why_not_local(self.endpoint, engine, gethostname(), needs)
        return not_local(engine, why) if why else None

    async def run(self, command: str, *, limit: float = 30.0) -> Completed:
        return await run_local(command, limit)

    async def shell(self, request: ExecRequest) -> ExecSession:
        command = " ".join(request.command)
        return await (open_local_shell(command, size=request.size) if request.tty else start_local(command))

    async def connect(self, host: str, port: int) -> TcpPipe:
        return await connect_local(host, port)

    async def close(self) -> None:
        """Removes the temporary symlink to the engine's socket, if there is one.

        ``open`` creates this symlink when the socket's real path is too long or has special characters.
        """
        if self._directory is not None:
            self._directory.remove()
            self._directory = None

    def _reachable_path(self) -> str:
        path = self.spec.path
        if len(os.fsencode(path)) <= MAX_SOCKET_PATH and _PLAIN.match(path):
            return path
        if self._directory is None:
            self._directory = PrivateDirectory()
        link = self._directory.socket("engine.sock")
        if not os.path.islink(link):
            os.symlink(os.path.abspath(path), link)
        return link


def _file_identity(path: str) -> tuple[int, int] | None:
    try:
        status = os.stat(path)
    except OSError:
        return None
    return status.st_ino, status.st_ctime_ns


def _may_be_systemd(connection: socket.socket | None) -> bool:
    """Returns whether systemd, or a process that this user cannot see, created the socket at the other end."""
    if connection is None or not hasattr(socket, "SO_PEERCRED"):
        return False
    pid = int.from_bytes(connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)[:4], sys.byteorder)
    try:
        with open(f"/proc/{pid}/comm", "rb") as name:
            return pid == 1 or name.read() == b"systemd\n"
    except OSError:
        return True


def explain(path: str, error: OSError) -> BackendError:
    """Converts a failure to connect to the Docker socket at ``path`` into an error that explains the cause.

    Most errors also suggest a fix, such as ``systemctl start docker``.
    """
    original = str(error)
    if isinstance(error, FileNotFoundError):
        not_mounted = own_container.hint(HostResource.SOCKET)
        return Unreachable(
            f"The socket {path} does not exist.",
            hint=not_mounted or f"Is Docker installed, and its engine running? Try: {START_ENGINE.command}",
            suggestion=None if not_mounted else START_ENGINE,
            original=original,
        )
    if isinstance(error, PermissionError):
        return _denied(path, original)
    if _is_other_file(path):
        return Unreachable(f"{path} is not a socket.", hint="Check --host or DOCKER_HOST.", original=original)
    if isinstance(error, ConnectionRefusedError):
        return Unreachable(
            f"Nothing is listening on {path}: the socket is left over from a stopped engine.",
            hint=f"Start the engine: {START_ENGINE.command}",
            suggestion=START_ENGINE,
            original=original,
        )
    if isinstance(error, NotADirectoryError):
        return Unreachable(f"{path} is not a valid socket path: one of its components is a file.", original=original)
    return Unreachable(f"{path} cannot be reached: {error.strerror or error}.", original=original)


def _is_other_file(path: str) -> bool:
    try:
        return not stat.S_ISSOCK(os.stat(path).st_mode)
    except OSError:
        return False


def _denied(path: str, original: str) -> PermissionRefused:
    user, groups = _user(), _groups()
    identity = f"You are {user}, in {'group' if len(groups) == 1 else 'groups'} {', '.join(groups)}."
    try:
        status = os.stat(path)
    except OSError:
        closed = _inaccessible_folder(path)
        return PermissionRefused(
            f"{user} has no permission to enter {closed}, the directory of the engine's socket {path}.",
            hint=identity,
            original=original,
        )
    owner, group = _user_name(status.st_uid), _group_name(status.st_gid)
    message = (
        f"{user} has no permission to use {path}: it is owned by {owner}, group {group}, "
        f"with mode {stat.S_IMODE(status.st_mode):04o}."
    )
    if own_container.inside():
        hint = f"Omit --user from docker run, or add --group-add {status.st_gid}."
        return PermissionRefused(message, hint=hint, original=original)
    if group in groups or not status.st_mode & stat.S_IWGRP or group == "root":
        return PermissionRefused(
            message, hint=f"{identity} Run dnet-tui as {owner}, or ask an administrator.", original=original
        )
    if user in _members(status.st_gid):
        fix = SuggestedCommand(SuggestedAction.ACTIVATE_GROUP, command_line("newgrp", group))
        hint = f"{user} was added to group {group} after this session started: log in again, or run {fix.command}."
    else:
        fix = SuggestedCommand(SuggestedAction.JOIN_GROUP, command_line("sudo usermod -aG", group, user))
        hint = f"{identity} To join the group: {fix.command}, then log in again."
    return PermissionRefused(message, hint=hint, original=original, suggestion=fix)


def _inaccessible_folder(path: str) -> str:
    """Returns the outermost parent directory of ``path`` for which the user lacks execute permission."""
    folder = os.path.abspath(path)
    parents = []
    while folder != "/":
        folder = os.path.dirname(folder)
        parents.append(folder)
    return next((f for f in reversed(parents) if not os.access(f, os.X_OK)), os.path.dirname(path))


def _user() -> str:
    return _user_name(os.geteuid())


def _user_name(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)


def _group_name(gid: int) -> str:
    try:
        return grp.getgrgid(gid).gr_name
    except KeyError:
        return str(gid)


def _members(gid: int) -> list[str]:
    try:
        return grp.getgrgid(gid).gr_mem
    except KeyError:
        return []


def _groups() -> list[str]:
    return sorted({_group_name(gid) for gid in {os.getegid(), *os.getgroups()}})
