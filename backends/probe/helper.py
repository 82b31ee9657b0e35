"""Helper container: a short-lived privileged container in which dnet-tui inspects a node's networking.

It is needed on nodes where the user can use Docker but is not root. It runs the node's own binaries. Starting it
amounts to root access, so it always requires the user's consent.
"""

from __future__ import annotations

import contextlib
import io
import re
import secrets
import tarfile
import time
from functools import partial
from typing import TYPE_CHECKING

from backends.errors import BackendError, NotFound
from backends.quoting import command_line
from backends.wire.container import HELPER

if TYPE_CHECKING:
    from backends.api import Engine, EngineSession, ExecRequest, ExecSession, Json

#: Seconds after which a helper that never started counts as abandoned.
_ABANDONED_AFTER = 60.0
#: Image of empty directories, created on the node and removed with its last container; binaries come from the node.
IMAGE = "dnet-tui/helper:1"
#: Mount point of the node's root. Submounts are excluded, or containers on them could not be removed.
_NODE = "/node"
#: Directories and configuration files that the node's binaries need, excluding network configuration.
_LINKS = (
    "usr bin sbin lib lib32 lib64 libx32 etc/alternatives etc/bash.bashrc etc/group etc/ld.so.cache etc/localtime "
    "etc/nsswitch.conf etc/passwd etc/pki etc/protocols etc/services etc/ssl"
)
CAPABILITIES = ("SYS_ADMIN", "SYS_PTRACE", "NET_ADMIN", "NET_RAW")


def equivalent_command(api_version: str = "", *, rootless: bool = False) -> str:
    """Returns the ``docker run`` command for the privileged container that inspects a node's networking.

    The flags are those of the docker CLI release that matches ``api_version``.
    """
    # Docker CLI 25 (API 1.44) introduced bind-recursive, and CLI 29 rejects the older bind-nonrecursive.
    old = re.fullmatch(r"1\.([0-3]\d|4[0-3])", api_version)
    flat = "" if rootless else ",bind-nonrecursive" if old else ",bind-recursive=disabled"
    return command_line(
        "docker run --rm -i --pull never --pid host --network host",
        *(word for name in CAPABILITIES for word in ("--cap-add", name)),
        *("--security-opt", "apparmor=unconfined"),
        *("--mount", f"type=bind,src=/,dst={_NODE},readonly{flat}"),
        *("-v", f"/usr:{_NODE}/usr:ro", IMAGE, "python3"),
    )


def _image() -> bytes:
    """Returns, as a tar archive, the root file system of the container that inspects a node's networking.

    The archive holds only empty directories and symlinks. The symlinks point into ``/node``, where the node's own root
    is mounted.
    """
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w") as tar:
        for name in ("proc", "sys", "dev", "etc", "tmp", "run"):
            folder = tarfile.TarInfo(name)
            folder.type, folder.mode = tarfile.DIRTYPE, 0o755
            tar.addfile(folder)
        for name in _LINKS.split():
            link = tarfile.TarInfo(name)
            link.type, link.linkname = tarfile.SYMTYPE, f"{_NODE}/{name}"
            tar.addfile(link)
    return file.getvalue()


async def start(engine: Engine, command: tuple[str, ...]) -> ExecSession:
    """Runs ``command`` in a temporary container that can access all processes and namespaces of the node.

    The container exits when the returned session is closed. Never pulls an image. Raises ``BackendError``.
    """
    host: dict[str, Json] = {
        "PidMode": "host",
        "NetworkMode": "host",
        "CgroupnsMode": "host",
        "CapAdd": list(CAPABILITIES),
        "SecurityOpt": ["apparmor=unconfined", "label=disable"],
    }
    return (await _run(engine, IMAGE, command, host))[1]


async def run_in_network(engine: Engine, image: str, network: str, request: ExecRequest) -> ExecSession:
    """Runs a command in a new container on ``network``, like ``docker run``.

    Never pulls an image. Raises ``BackendError``.
    """
    # When the connection drops, the engine does not stop a command with a TTY, but one without a TTY gets EOF. So
    # ``cat`` exits, the container stops, and the command stops with it.
    host: dict[str, Json] = {"NetworkMode": network, "CapAdd": ["NET_ADMIN", "NET_RAW"]}
    id, holder = await _run(engine, image, ("cat",), host)
    try:
        session = await engine.exec(id, request)
    except BaseException:
        await holder.close()
        raise
    session.on_close(holder.close)
    return session


async def _run(
    engine: Engine, image: str, command: tuple[str, ...], host: dict[str, Json]
) -> tuple[str, EngineSession]:
    """Starts a temporary container. Returns its ID and a connection to its standard input and output.

    For the empty image that dnet-tui creates itself (the constant ``IMAGE``), the node's file system is mounted
    read-only, so that the container can run the node's programs.
    """
    if image == IMAGE:
        mount: dict[str, Json] = {"Type": "bind", "ReadOnly": True}
        # The kernel lets a user namespace bind a directory only together with the mounts below it.
        flat = not (await engine.info()).rootless
        root: dict[str, Json] = {"Source": "/", "Target": _NODE, "BindOptions": {"NonRecursive": flat}}
        usr: dict[str, Json] = {"Source": "/usr", "Target": f"{_NODE}/usr"}
        host = {"SecurityOpt": ["label=disable"], **host, "Mounts": [{**mount, **root}, {**mount, **usr}]}
    spec: dict[str, Json] = {
        "Image": image,
        "Entrypoint": list(command),
        "User": "0",
        "Env": ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"],
        "Labels": {HELPER: "1"},
        "AttachStdin": True,
        "AttachStdout": True,
        "AttachStderr": True,
        "OpenStdin": True,
        "StdinOnce": True,
        "HostConfig": {"AutoRemove": True, "LogConfig": {"Type": "none"}, **host},
    }
    # The name identifies the owner to users of the docker CLI.
    params = {"name": f"dnet-tui-helper-{secrets.token_hex(3)}"}
    try:
        created = await engine.call("POST", "/containers/create", params=params, body=spec)
    except NotFound:
        if image != IMAGE:
            raise
        name, _, tag = IMAGE.partition(":")
        source = {"fromSrc": "-", "repo": name, "tag": tag, "changes": f"LABEL {HELPER}=1"}
        await engine.call("POST", "/images/create", params=source, body=_image())
        created = await engine.call("POST", "/containers/create", params=params, body=spec)
    id = str(created["Id"]) if isinstance(created, dict) else ""
    try:
        session = await engine.attach(id)
    except BaseException:
        with contextlib.suppress(BackendError):
            await engine.call("DELETE", f"/containers/{id}", params={"force": "1"})
        await sweep(engine)
        raise
    session.on_close(partial(sweep, engine))
    return id, session


async def sweep(engine: Engine) -> None:
    """Removes dnet-tui's own diagnostic containers that were never started, and their image if unused.

    Such a container is left behind if dnet-tui is killed between creating and starting it. Those that did start are
    removed by the engine when they exit. Never raises ``BackendError``.
    """
    params = {"all": "1", "filters": f'{{"label":["{HELPER}"],"status":["created"]}}'}
    with contextlib.suppress(BackendError):
        containers = await engine.call("GET", "/containers/json", params=params)
        for container in containers if isinstance(containers, list) else ():
            if isinstance(container, dict) and int(str(container["Created"])) < time.time() - _ABANDONED_AFTER:
                await engine.call("DELETE", f"/containers/{container['Id']}", params={"force": "1"})
        await engine.call("DELETE", f"/images/{IMAGE}")
