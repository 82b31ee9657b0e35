"""Reboots a drained node, and waits until it is back.

Only a new boot ID proves a reboot, since a quick one leaves the node ready in Swarm.
"""

from __future__ import annotations

import time

from backends.change.maintenance import rolling_access as access
from backends.change.maintenance import steps
from backends.change.maintenance.rolling_access import NotYet
from backends.change.maintenance.rolling_checks import require_out
from backends.change.maintenance.rolling_state import MaintainRun, NodeStep, Reboot, enter
from backends.change.run.procedure import Halted
from backends.change.run.watch import NodeWatch
from backends.nodes.cluster_api import Cluster
from backends.nodes.host import Host, HostStatus
from backends.util.errors import BackendError
from backends.util.wording import duration


def runs_on(cluster: Cluster) -> str:
    """Returns the ID of the node whose reboot would end this process, if any."""
    return cluster.snapshot.node_id if cluster.nodes is not None and cluster.nodes.shares_machine else ""


async def reboot(run: MaintainRun) -> None:
    """Without a reboot, it only removes what the command has left."""
    name = run.state.node.name
    if not run.state.rebooted_at:
        host, status = await access.retried(run, access.reach_host)
        if not _is_wanted(run.state.reboot, status):
            await host.clean_up(run.id)
            return enter(run, NodeStep.ACTIVATING)
        await _request(run, host)
    for repeats_left in (2, 1, 0):  # a request may have been lost, or never sent before a kill
        try:
            unrebooted = await access.until(run, return_check(run), run.time_limit)
        except BackendError as error:
            text = f"{name} is not back after {duration(run.time_limit or 0)}"
            raise Halted(f"{text}: {access.cause_of(error) or error}") from error
        if unrebooted is None:
            return enter(run, NodeStep.ACTIVATING)
        if repeats_left:
            await _request(run, unrebooted)
    raise Halted(f"{name} accepts the reboot, but its boot ID stays the same.")


def _is_wanted(choice: Reboot, status: HostStatus) -> bool:
    return choice is Reboot.ALWAYS or (choice is Reboot.IF_REQUIRED and status.needs_reboot)


async def _request(run: MaintainRun, host: Host) -> None:
    node = run.state.node
    await require_out(run)
    run.save(rebooted_at=time.time())
    run.progress(NodeStep.REBOOTING)
    if node.id == runs_on(run.cluster):
        run.suspended = f"{node.name} is rebooting. Log in again, and run dnet-tui recover finish."
        run.progress("after the reboot, log in again and run dnet-tui recover finish")  # the session may end first
        await run.locks.release()  # the node's label keeps others out, and a lock would delay the recovery
    try:
        await host.reboot(run.id, when_empty=node.is_relayed)
    except BackendError:
        run.suspended = ""
        run.try_save(rebooted_at=0.0)
        raise
    if run.suspended:
        raise Halted(run.suspended)
    if node.is_relayed:
        await steps.set_availability(run, node.id, "drain")
        await run.follow([NodeWatch(node.id, node.name, -1, drained=True)])


def return_check(run: MaintainRun, *, confirms: bool = True) -> access.Attempt[Host | None]:
    """Returns an attempt, whose result is ``None`` once the node is back, or the host if it has not rebooted.

    Unless it ``confirms`` the reboot, it leaves a relayed node alone, and gives up on one that is overdue.
    """
    reports: set[tuple[int, str]] = set()
    settings = run.cluster.snapshot.swarm
    may_be_locked = settings is not None and settings.autolock

    def not_back(cause: str = "") -> NotYet:
        if may_be_locked:  # a cause would replace this advice on screen
            return NotYet("waiting for the node; if it is a locked manager, run docker swarm unlock there")
        return NotYet("waiting for the node", cause=cause)

    async def attempt(run: MaintainRun) -> Host | None:
        is_relayed = run.state.node.is_relayed
        is_overdue = time.time() - run.state.rebooted_at > access.RESPONSE_TIMEOUT
        try:
            node = await access.read_node(run)
        except BackendError as error:
            raise not_back(error.with_hint) from error
        reports.add((node.version, node.state))
        if node.state != "ready":
            raise not_back(f"Swarm reports the node as {node.state}.")
        # Connecting would activate a relayed node, so it must first have reported to the managers anew.
        if is_relayed and len(reports) < 2 and not is_overdue:
            raise not_back()
        if not confirms and (is_relayed or is_overdue):
            return None
        host, status = await access.reach_host(run)
        if status.boot_id == run.state.boot_id:
            if is_overdue or is_relayed:
                return host
            raise NotYet("waiting for a new boot ID")
        engine = await run.cluster.engine_at(node.id)
        swarm = (await engine.info()).swarm
        if swarm.state != "active":
            raise not_back(f"Its engine's swarm state is {swarm.state}. {swarm.error}".rstrip())
        return None

    return attempt
