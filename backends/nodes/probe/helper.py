"""Helper container: a short-lived privileged container in which dnet-tui inspects a node's networking.

It is needed on nodes where the user can use Docker but is not root. It runs the node's own binaries. Starting it
amounts to root access, so it always requires the user's consent.
"""

from __future__ import annotations

import asyncio
import contextlib
import io
import json
import re
import secrets
import tarfile
from collections.abc import AsyncIterator, Mapping
from typing import TYPE_CHECKING, cast

from backends.model.api import StreamUse
from backends.model.relay import HELPER, NAME_PREFIX, RUN_LABEL
from backends.util.errors import ApiError, BackendError, BadResponse
from backends.util.quoting import command_line

if TYPE_CHECKING:
    from backends.model.api import Engine, EngineSession, ExecRequest, ExecSession, Json

#: Seconds after which a helper that never started counts as abandoned.
_ABANDONED_AFTER = 60.0
#: Placeholder name for an image of empty directories, imported anew for each container. Binaries come from the node.
IMAGE = "dnet-tui/helper:1"
#: Mount point of the node's root. Submounts are excluded, or containers on them could not be removed.
_NODE = "/node"
#: Directories and configuration files that the node's binaries need, excluding network configuration.
_LINKS = (
    "usr bin sbin lib lib32 lib64 libx32 etc/alternatives etc/bash.bashrc etc/group etc/ld.so.cache etc/localtime "
    "etc/nsswitch.conf etc/passwd etc/pki etc/protocols etc/services etc/ssl"
)
CAPABILITIES = ("SYS_ADMIN", "SYS_PTRACE", "NET_ADMIN", "NET_RAW")
#: Prefix that runs a command in the node's file system. The container already shares the node's PIDs and network.
ENTER_HOST = ("nsenter", "--target", "1", "--mount", "--uts", "--ipc", "--")


def equivalent_command(api_version: str = "", *, rootless: bool = False) -> str:
    """Returns a ``docker run`` command that shows the user how dnet-tui starts its privileged helper container.

    The command uses the flag syntax of the docker CLI release that matches ``api_version``.
    """
    # Docker CLI 25 (API 1.44) introduced bind-recursive, and CLI 29 rejects the older bind-nonrecursive.
    old = re.fullmatch(r"1\.([0-3]\d|4[0-3])", api_version)
    flat = "" if rootless else ",bind-nonrecursive" if old else ",bind-recursive=disabled"
    return command_line(
        "docker run --rm -i --pull never --pid host --network host --userns host",
        *(word for name in CAPABILITIES for word in ("--cap-add", name)),
        *("--security-opt", "apparmor=unconfined"),
        *("--mount", f"type=bind,src=/,dst={_NODE},readonly{flat}"),
        *("-v", f"/usr:{_NODE}/usr:ro", IMAGE, "python3"),
    )


def image_archive() -> bytes:
    """Returns, as a tar archive, the root file system of the helper container.

    The archive holds only empty directories and symlinks. The symlinks point into ``/node``, where the node's own root
    is mounted.
    """
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w") as tar:
        # The random name keeps two helpers from sharing a layer, which one of them may be removing.
        for name in ("proc", "sys", "dev", "etc", "tmp", "run", f"run/{secrets.token_hex(8)}"):
            folder = tarfile.TarInfo(name)
            folder.type, folder.mode = tarfile.DIRTYPE, 0o755
            tar.addfile(folder)
        for name in _LINKS.split():
            link = tarfile.TarInfo(name)
            link.type, link.linkname = tarfile.SYMTYPE, f"{_NODE}/{name}"
            tar.addfile(link)
    return file.getvalue()


ON_HOST: dict[str, Json] = {
    "PidMode": "host",
    "NetworkMode": "host",
    "CgroupnsMode": "host",
    "CapAdd": list(CAPABILITIES),
    "SecurityOpt": ["apparmor=unconfined", "label=disable"],
}


async def start(engine: Engine, command: tuple[str, ...]) -> ExecSession:
    """Runs ``command`` in a temporary container that can access all processes and namespaces of the node.

    The container exits when the returned session is closed. Never pulls an image. Raises ``BackendError``.
    """
    return (await run(engine, command, ON_HOST))[1]


async def hold_host(engine: Engine, labels: Mapping[str, str]) -> tuple[str, EngineSession]:
    """Starts an idle container with access to the node's processes and namespaces, as a target for ``docker exec``.

    Returns the container's ID and a connection to its standard streams. The container exits when the connection to
    ``engine`` ends. Raises ``BackendError``.
    """
    host: dict[str, Json] = {**ON_HOST, "CapAdd": [*CAPABILITIES, "SYSLOG"]}  # for dmesg
    name = f"{NAME_PREFIX}helper-{secrets.token_hex(3)}"  # the prefix hides it from dnet-tui's event log
    return await run(engine, ("cat",), host, name=name, labels=labels, kill=False)


async def run_in_network(engine: Engine, image: str, network: str, request: ExecRequest) -> ExecSession:
    """Runs a command in a new container on ``network``, like ``docker run``.

    Never pulls an image. Raises ``BackendError``.
    """
    # When the connection drops, the engine does not stop a command with a TTY, but one without a TTY gets EOF. So
    # ``cat`` exits, the container stops, and the command stops with it.
    host: dict[str, Json] = {"NetworkMode": network, "CapAdd": ["NET_ADMIN", "NET_RAW"]}
    id, holder = await run(engine, ("cat",), host, image=image)
    try:
        session = await engine.exec(id, request)
    except BaseException:
        await holder.close()
        raise
    session.on_close(holder.close)
    return session


def container_spec(
    command: tuple[str, ...],
    host: Mapping[str, Json],
    *,
    labels: Mapping[str, str] | None = None,
    with_node: bool = True,
    rootless: bool = False,
) -> dict[str, Json]:
    """Returns the spec of a temporary container, without its image. ``with_node`` mounts the node's file system."""
    # The daemon's "init" setting would mount docker-init into /sbin, which is a read-only link to the node's /sbin.
    host = {"AutoRemove": True, "Init": False, "LogConfig": {"Type": "none"}, **host}
    if with_node or host.get("NetworkMode") == "host":
        # With userns-remap, the container could otherwise use neither the node's namespaces nor its Docker socket.
        host = {"UsernsMode": "host", **host}
    if with_node:
        mount: dict[str, Json] = {"Type": "bind", "ReadOnly": True}
        # The kernel lets a user namespace bind a directory only together with the mounts below it.
        root: dict[str, Json] = {"Source": "/", "Target": _NODE, "BindOptions": {"NonRecursive": not rootless}}
        usr: dict[str, Json] = {"Source": "/usr", "Target": f"{_NODE}/usr"}
        mounts = [{**mount, **root}, {**mount, **usr}, *cast("list[Json]", host.get("Mounts", []))]
        host = {"SecurityOpt": ["label=disable"], **host, "Mounts": mounts}
    return {
        "Entrypoint": list(command),
        "User": "0",
        "Env": ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin"],
        "Labels": {**(labels or {}), HELPER: "1"},
        "AttachStdin": True,
        "AttachStdout": True,
        "AttachStderr": True,
        "OpenStdin": True,
        "StdinOnce": True,
        "HostConfig": host,
    }


async def run(
    engine: Engine,
    command: tuple[str, ...],
    host: Mapping[str, Json],
    *,
    image: str = IMAGE,
    name: str = "",
    labels: Mapping[str, str] | None = None,
    kill: bool = True,
    use: StreamUse = StreamUse.LONG,
) -> tuple[str, EngineSession]:
    """Starts a temporary container. Returns its ID and a connection to its standard input and output.

    ``host`` is the container's ``HostConfig``.

    By default, closing the connection removes the container. With ``kill=False``, closing the connection only closes
    the container's stdin.

    The default ``image`` contains no programs. With that image, the node's file system is mounted read-only, so that
    the container can run the node's programs.
    """
    info = await engine.info()
    spec = container_spec(command, host, labels=labels, with_node=image == IMAGE, rootless=info.rootless)
    # The name identifies the owner to users of the docker CLI.
    name = name or f"dnet-tui-helper-{secrets.token_hex(3)}"
    sweeping = asyncio.create_task(sweep(engine, info.system_time))
    try:
        source = imported_image(engine, labels or {}) if image == IMAGE else contextlib.nullcontext(image)
        async with source as reference:
            created = await engine.call(
                "POST", "/containers/create", params={"name": name}, body={"Image": reference, **spec}
            )
        await sweeping
        id = str(created["Id"]) if isinstance(created, dict) else ""
        return id, await engine.attach(id, kill=kill, use=use)
    except BaseException:
        sweeping.cancel()
        with contextlib.suppress(BackendError):
            await engine.call("DELETE", f"/containers/{name}", params={"force": "1"})
        raise


@contextlib.asynccontextmanager
async def imported_image(engine: Engine, labels: Mapping[str, str]) -> AsyncIterator[str]:
    """Imports an almost empty image for a temporary container, and yields the image's ID.

    The image is removed at the end of the ``with`` block. A container that was created from the image keeps its files.

    If dnet-tui is killed inside the block, ``sweep`` removes the image later. If ``labels`` contains ``RUN_LABEL``, the
    image gets that label too, so that the cleanup of dnet-tui's relay service can also remove it.
    """
    owner = f" {RUN_LABEL}={labels[RUN_LABEL]}" if RUN_LABEL in labels else ""
    params = {"fromSrc": "-", "changes": f"LABEL {HELPER}=1{owner}"}
    messages = await engine.call("POST", "/images/create", params=params, body=image_archive())
    last = messages[-1] if isinstance(messages, list) and messages else messages
    id = str(last.get("status") or last.get("error")) if isinstance(last, dict) else ""
    if not re.fullmatch(r"sha256:\w+", id):
        raise BadResponse(f"The engine did not import the helper container's image: {id}.")
    try:
        yield id
    finally:
        with contextlib.suppress(BackendError):
            await engine.call("DELETE", f"/images/{id}", params={"force": "1"})


async def sweep(engine: Engine, now: float | None = None, label: str = HELPER) -> None:
    """Removes the containers and images that stay behind if dnet-tui is killed while starting a temporary container.

    Only containers that never started need this, because the engine removes a started container when it exits.

    ``label`` is the Docker label that selects the containers and images. ``now`` is the engine's current time, if
    known. Never raises ``BackendError``.
    """
    for collection, more in (("containers", {"status": ["created"]}), ("images", {})):
        with contextlib.suppress(BackendError):
            now = now or (await engine.info()).system_time or 0.0
            params = {"all": "1", "filters": json.dumps({"label": [label], **more})}
            items = await engine.call("GET", f"/{collection}/json", params=params)
            for item in items if isinstance(items, list) else ():
                if not isinstance(item, dict) or not isinstance(labels := item.get("Labels"), dict):
                    continue
                # An image that somebody has committed from a helper container has the label too, but also has a tag.
                is_ours = HELPER in labels and item.get("RepoTags") in (None, [], ["<none>:<none>"], [IMAGE])
                if is_ours and int(str(item["Created"])) < now - _ABANDONED_AFTER:
                    with contextlib.suppress(ApiError):  # it may be in use
                        await engine.call("DELETE", f"/{collection}/{item['Id']}")
