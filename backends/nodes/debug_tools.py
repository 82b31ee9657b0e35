"""Runs commands in the network namespace of a container or node, using the node's binaries or those of an image."""

from __future__ import annotations

import shlex
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import TYPE_CHECKING

from backends.engine.paths import segment
from backends.model import Key, Kind, Snapshot
from backends.nodes.probe import helper, responses
from backends.nodes.probe.probes import PrivilegeMethod
from backends.util.errors import NotFound

if TYPE_CHECKING:
    from backends.model.api import ExecRequest, ExecSession
    from backends.nodes.cluster_api import Cluster

#: Script that root runs on the node in a private mount namespace. Copies of the container's resolv.conf and hosts make
#: names resolve as they do in the container; all other files are the node's. The container's files are untrusted, so
#: only regular files are copied, within size and time limits. A symlink would resolve against the node's root.
_COPY_NAME_FILES = (
    "etc=/proc/$0/root/etc; mount -t tmpfs none /tmp && ( cd /; for file in resolv.conf hosts; do from=$etc/$file; "
    'if [ -L "$etc" ] || [ -L "$from" ] || [ ! -f "$from" ]; then '
    'echo "dnet-tui: /etc/$file in the container is not a regular file; using the one on the node"; continue; fi; '
    '{ [ ! -s "$from" ] || timeout 5 head -c 1048576 "$from"; } >"/tmp/$file" && '
    'mount -o bind "/tmp/$file" "/etc/$file"; '
    '[ "$(stat -c %s "$from")" -le 1048576 ] || echo "dnet-tui: only the first 1024 KiB of /etc/$file are used"; '
    "done; umount /tmp ) >&2 2>/dev/null; "
)
_EXEC = 'PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin:/snap/bin; [ $# -gt 0 ] || set -- "${SHELL:-sh}"; exec "$@"'


async def has_image(cluster: Cluster, node_id: str, image: str) -> bool:
    """Returns whether an image is present on a node. Raises ``BackendError``."""
    try:
        await (await cluster.engine_at(node_id)).call("GET", f"/images/{segment(image)}/json")
    except NotFound:
        return False
    return True


async def start(
    cluster: Cluster, key: Key, request: ExecRequest, shell: Callable[[str, ExecRequest], Awaitable[ExecSession]]
) -> ExecSession:
    """Runs a command in the network namespace of a container, task or node.

    ``shell`` is a function that runs a command on a node. It must work for the local node even if SSH is turned off,
    which rules out ``cluster.nodes.shell``.

    Raises ``NeedsHelper`` if the command needs a privileged container that the user has not allowed yet.
    """
    node_id, container = locate(cluster.snapshot, key)
    if not request.tools:
        program = await cluster.inside.probe(node_id)
        (access,) = await cluster.inside.check_access((node_id,))
        if access.method is not PrivilegeMethod.HELPER:
            first = await program.request(responses.InitProcess, "process", at=container)
            sudo = "sudo -n " if access.method is PrivilegeMethod.SUDO else ""
            # Without a terminal, a local command's stderr would be lost.
            script = ("" if request.tty else "exec 2>&1; ") + (_COPY_NAME_FILES if container else "") + _EXEC
            enter = f"nsenter -t {first.pid} -n unshare -m " if container else ""
            line = f"exec {sudo}{enter}{shlex.join(['sh', '-c', script, str(first.pid), *request.command])}"
            session = await shell(node_id, replace(request, command=(line,)))
            if not request.stdin:
                await session.write_eof()
            return session
    network = f"container:{container}" if container else "host"
    return await helper.run_in_network(
        await cluster.engine_at(node_id), request.tools or helper.IMAGE, network, request
    )


def locate(snapshot: Snapshot, key: Key) -> tuple[str, str]:
    """Returns the node ID and container ID of a container, task or node. The container ID is empty for a node.

    Raises ``NotFound``.
    """
    if key.kind is Kind.NODE:
        return key.id, ""
    if key.kind is Kind.TASK and key.id in snapshot.tasks:
        return snapshot.tasks[key.id].node_id, snapshot.tasks[key.id].container_id
    if key.id in snapshot.containers:
        return snapshot.containers[key.id].node_id, key.id
    raise NotFound("This container no longer exists.", status=404)
