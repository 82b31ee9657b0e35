"""Simulates ``backends.nodes.host``: a maintenance command that only prints, and a reboot."""

from __future__ import annotations

import asyncio
import shlex

from backends.demo.engine_json import hex_id
from backends.demo.program import FakeProgram
from backends.demo.threaded import ThreadedFakeServer
from backends.demo.world import FakeHost, World
from backends.nodes.host import SCRIPT

#: Seconds for which a node is down.
_REBOOT_TIME = 3.0


class FakeRootShell(FakeProgram):
    def __init__(self, server: ThreadedFakeServer, node_id: str) -> None:
        self._server, self._node_id = server, node_id
        self._output, self._work = asyncio.Queue(), set()

    async def write(self, data: bytes) -> None:
        head, found, _ = data.decode().partition(f"{{{SCRIPT}")
        words = shlex.split(head)[2:] if found else ["", ""]
        text = await self._server.simulate(lambda world: _respond(world, world.machine_of(self._node_id), *words))
        self._output.put_nowait(text.encode() or b"\n")
        self._output.put_nowait(b"")


def _respond(world: World, host: FakeHost, operation: str, job: str, command: str = "") -> str:
    if operation == "follow":
        if command:
            host.jobs.setdefault(job, f"{host.name} is simulated, so this does not run:\n{command}\n")
        return host.jobs.get(job, "")
    if operation.startswith("reboot"):
        world.schedule.after(1.5 * (operation != "reboot"), lambda: _reboot(world, host))
    lines = [f"name={host.name}", f"boot={hex_id(f'{host.name}/{host.booted}')}", "can_reboot=", "docker="]
    return "\n".join((*lines, *["required="] * host.needs_reboot, *["job=", "status=0"] * (job in host.jobs)))


def _reboot(world: World, host: FakeHost) -> None:
    def report(state: str) -> None:
        if (node := world.nodes.get(host.node_id)) is not None:
            attributes = {"name": host.name, "state.old": node["Status"]["State"], "state.new": state}
            node["Status"]["State"] = state
            world.changed("node", node)
            world.emit_swarm("node", "update", node["ID"], attributes)

    def boot() -> None:
        host.booted, host.needs_reboot, host.jobs = world.now(), False, {}
        report("ready")

    report("down")
    world.schedule.after(_REBOOT_TIME, boot)
