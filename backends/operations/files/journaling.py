"""Adds an entry to dnet-tui's log of changes whenever a file in a container is uploaded or edited."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Coroutine
from uuid import uuid4

from backends.change.run.changer import Changer
from backends.change.run.journal import ChangeStatus, JournalEntry, cluster_ids
from backends.model import Container
from backends.operations.files.copying import absolute
from backends.operations.files.writing import Declined
from backends.util import quoting
from backends.util.errors import BackendError


def copy_line(changer: Changer, container: Container, source: str, target: str, *flags: str) -> str:
    """Returns the ``docker cp`` command line that copies a file into a container.

    The line includes ``-H ssh://NODE``, unless the container is on the node that dnet-tui is connected to.

    Pass ``-`` as ``source`` if the content does not come from a local file, as when the user saves from the editor.
    """
    snapshot = changer.cluster.snapshot
    node = snapshot.nodes.get(container.node_id)
    local = source if source == "-" else absolute(source)
    args = ["docker", "cp", *flags, local, f"{container.name or container.id[:12]}:{target}"]
    if node is not None and node.id != snapshot.node_id:
        args[1:1] = ["-H", f"ssh://{node.name}"]
    return quoting.join(args)


async def journaled[T](changer: Changer, container: Container, line: str, work: Coroutine[None, None, T]) -> T:
    """Runs a change to a container's files, and records that change in the journal.

    ``work`` is the coroutine that makes the change. Its result is returned, and its exceptions propagate. ``line`` is
    the equivalent docker command.

    Raises ``ReadOnly`` in a read-only session, and ``OSError`` if the journal cannot be written.
    """
    swarm, engine = cluster_ids(changer.cluster.snapshot)
    started = changer.now()
    entry = JournalEntry(
        *(started, changer.context, line, ChangeStatus.SENT.value),
        id=uuid4().hex[:12],
        noun="container",
        name=container.name or container.id[:12],
        lost="The previous contents are not kept.",
        swarm=swarm,
        engine=engine,
        node=container.node_id,
        objects=(f"container/{container.id}",),
    )
    try:
        changer.require_writable()
        await changer.journal.record_start(entry)
    except BaseException:
        work.close()
        raise
    ending, detail = ChangeStatus.UNKNOWN, ""
    try:
        result = await work
        ending = ChangeStatus.DONE
        return result
    except (asyncio.CancelledError, Declined) as error:
        ending, detail = ChangeStatus.CANCELLED, str(error)
        raise
    except BackendError as error:
        ending, detail = ChangeStatus.REFUSED, str(error)
        raise
    finally:
        with contextlib.suppress(OSError):  # a failure to write the log must not mask the result of the copy
            changer.journal.append(entry.ended(ending, detail, changer.now() - started))
