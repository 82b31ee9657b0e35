"""A short-lived container for nodes whose user is no root there, but may use docker. It has the node's own programs.

It amounts to root: none is started before the user was asked.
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

#: Seconds after which a helper that does not run yet is no longer being started.
_ABANDONED_AFTER = 60.0
#: Image with empty folders, made on the node and removed with its last container: the programs are the node's own.
IMAGE = "dnet-tui/helper:1"
#: Where it has the node's own files. Parts of other disks are left out, or containers there could not be removed.
_NODE = "/node"
#: Folders and settings of the node that its programs need. What is the network's own is not among them.
_LINKS = (
    "usr bin sbin lib lib32 lib64 libx32 etc/alternatives etc/bash.bashrc etc/group etc/ld.so.cache etc/localtime "
    "etc/nsswitch.conf etc/passwd etc/pki etc/protocols etc/services etc/ssl"
)
CAPABILITIES = ("SYS_ADMIN", "SYS_PTRACE", "NET_ADMIN", "NET_RAW")


def equivalent_command(api_version: str = "", *, rootless: bool = False) -> str:
    """Returns the docker command that a helper equals, for the CLI that comes with an engine of that API version."""
    # CLI 25 (API 1.44) brought the new spelling, and CLI 29 refuses the old one.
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
    """A file system with nothing in it but the folders that docker needs."""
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
    """Starts a helper that sees all processes and networks of its node; it ends with its connection. Pulls nothing.
    Raises ``BackendError``."""
    host: dict[str, Json] = {
        "PidMode": "host",
        "NetworkMode": "host",
        "CgroupnsMode": "host",
        "CapAdd": list(CAPABILITIES),
        "SecurityOpt": ["apparmor=unconfined", "label=disable"],
    }
    return (await _run(engine, IMAGE, command, host))[1]


async def run_in_network(engine: Engine, image: str, network: str, request: ExecRequest) -> ExecSession:
    """Runs a command in a container of its own in ``network``, as in ``docker run``. Pulls nothing. Raises
    ``BackendError``."""
    # An engine does not end a command with a terminal when its connection is lost, but a program without one, which
    # reads to the end: the container ends with that, and the command with the container.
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
    """Runs a container that is removed when it ends, and ends with its connection; returns its ID, too. ``IMAGE`` is
    made where it is missing, and gets the node's programs; others have to be there."""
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
    # Its name tells whoever uses the docker CLI whose it is.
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
    """Removes the image unless a helper uses it, and helpers that never ran: their dnet-tui was killed between two
    requests. Those that ran are removed by the engine. Never raises ``BackendError``."""
    params = {"all": "1", "filters": f'{{"label":["{HELPER}"],"status":["created"]}}'}
    with contextlib.suppress(BackendError):
        containers = await engine.call("GET", "/containers/json", params=params)
        for container in containers if isinstance(containers, list) else ():
            if isinstance(container, dict) and int(str(container["Created"])) < time.time() - _ABANDONED_AFTER:
                await engine.call("DELETE", f"/containers/{container['Id']}", params={"force": "1"})
        await engine.call("DELETE", f"/images/{IMAGE}")
