"""Runs the command that fixes a network problem, as root on a node, and records it in dnet-tui's change journal."""

from __future__ import annotations

import asyncio
import contextlib
import getpass
import time
from dataclasses import dataclass
from uuid import uuid4

from backends.change.run.changer import Changer
from backends.change.run.journal import ChangeStatus, EntryKind, JournalEntry, cluster_ids
from backends.diagnosis.faults.fix_plan import ShellFix
from backends.model import Kind
from backends.nodes.cluster_api import Cluster
from backends.nodes.probe.probes import PrivilegeMethod
from backends.util.errors import BackendError
from backends.util.quoting import command_line, shell_for
from backends.util.redaction import redacted_text

#: Seconds that a fix may take. Restarting an engine waits for its containers to stop.
TIME_LIMIT = 120.0
#: How much of the end of a command's output is kept: bytes for display, and characters for the journal.
_MAX_OUTPUT, _MAX_JOURNALED = 16_000, 1000
#: Seconds for a restarted engine to respond again.
_ENGINE_TIMEOUT = 60.0
#: Seconds to wait for the lists of tasks, networks and containers to reload.
_RELOAD_TIMEOUT = 3.0


@dataclass(frozen=True, slots=True)
class FixResult:
    fix: ShellFix
    code: int | None
    """The exit code; ``None`` if it is not known."""
    output: str = ""
    problem: str = ""
    """Why the exit code is not known."""
    started: bool = True

    @property
    def summary(self) -> str:
        if not self.started:
            return f"The fix was not run on {self.fix.node}: {self.problem}."
        if self.code is None:
            return f"The outcome of the fix on {self.fix.node} is unknown: {self.problem}."
        return f"The fix {'failed' if self.code else 'ran'} on {self.fix.node}: exit code {self.code}."


def entry_for(changer: Changer, fix: ShellFix) -> JournalEntry:
    swarm, engine = cluster_ids(changer.cluster.snapshot)
    user = ""
    with contextlib.suppress(KeyError, OSError):  # the user ID has no name
        user = getpass.getuser()
    return JournalEntry(
        changer.now(),
        changer.context,
        f"Shell on {fix.node}: {redacted_text(fix.command)}",
        ChangeStatus.SENT.value,
        id=uuid4().hex[:12],
        told=(*fix.effects, *fix.warnings),
        swarm=swarm,
        engine=engine,
        node=fix.node_id,
        user=user,
        kind=EntryKind.SHELL,
        nodes=(fix.node,),
    )


async def run_fix(changer: Changer, fix: ShellFix, method: PrivilegeMethod) -> FixResult:
    """Runs a repair command as root on its node, and records it in the change journal.

    ``method`` is how to become root. Raises ``ReadOnly`` if changes are disabled, or ``OSError`` if the journal cannot
    be written. In both cases the command has not run.
    """
    changer.require_writable()
    entry, started = entry_for(changer, fix), time.monotonic()
    await changer.journal.record_start(entry)
    result = await _execute(changer.cluster, fix, method)
    status = ChangeStatus.FAILING if result.code else ChangeStatus.DONE
    if result.code is None:
        status = ChangeStatus.UNKNOWN if result.started else ChangeStatus.REFUSED
    detail = f"{result.summary}\n{result.output[-_MAX_JOURNALED:]}".strip()
    with contextlib.suppress(OSError):  # the first entry stays, without an outcome
        changer.journal.append(entry.ended(status, detail, time.monotonic() - started))
    return result


async def _execute(cluster: Cluster, fix: ShellFix, method: PrivilegeMethod) -> FixResult:
    # The script goes to standard input, so that the user's login shell does not parse it.
    run = command_line("exec", shell_for(fix.command), "-ec", fix.command)
    script = f'PATH="$PATH:/usr/local/sbin:/usr/sbin:/sbin:/snap/bin"; export PATH; cd /; {run} </dev/null 2>&1\n'
    output, code, problem, started = b"", None, "", False
    try:
        async with (
            asyncio.timeout(TIME_LIMIT),
            cluster.inside.root_shell(fix.node_id, method) as shell,
        ):
            started = True
            await shell.write(script.encode())
            while chunk := await shell.read():
                output = (output + chunk)[-_MAX_OUTPUT:]
            code = await shell.wait()
    except TimeoutError:
        problem = f"it timed out after {TIME_LIMIT:g} s" + (", and it may still be running" if started else "")
    except BackendError as error:
        problem = str(error).rstrip(".")
    if code is not None and (code < 0 or (fix.stops_engine and code in (137, 143))):
        code, problem = None, "the connection was lost before the command finished"
    return FixResult(fix, code, redacted_text(output.decode("utf-8", "replace")).strip(), problem, started)


async def engine_is_back(cluster: Cluster, node_id: str) -> None:
    """Waits, for a limited time, until a restarted engine responds and is an active member of its swarm again."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(_ENGINE_TIMEOUT):
            while True:
                await asyncio.sleep(2)
                with contextlib.suppress(BackendError):
                    await (await cluster.engine_at(node_id)).info()
                    node = cluster.snapshot.nodes.get(node_id)
                    if node is None or (node.state == "ready" and not cluster.snapshot.manager_problem):
                        return
                cluster.retry()


async def reloaded(cluster: Cluster) -> None:
    """Reloads the tasks, networks and containers, so that the next connectivity test sees what a fix has changed.

    Waits at most ``_RELOAD_TIMEOUT`` seconds for the new data.
    """

    def listings() -> set[tuple[object, float]]:
        snapshot = cluster.snapshot
        swarm_wide = ((kind, at) for kind, at in snapshot.listed.items() if kind in (Kind.TASK, Kind.NETWORK))
        return {*swarm_wide, *((key, at) for key, at in snapshot.listed_on.items() if key[0] is Kind.CONTAINER)}

    before, done = listings(), asyncio.Event()
    unsubscribe = cluster.subscribe(lambda _: None if before & listings() else done.set())
    try:
        cluster.refresh()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_RELOAD_TIMEOUT):
                await done.wait()
    finally:
        unsubscribe()
