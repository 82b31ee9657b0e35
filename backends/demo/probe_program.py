"""Simulates the process of the network probe.

This module handles timing and streaming. The ``probe`` module computes most responses.
"""

from __future__ import annotations

import asyncio
import time

from backends.demo import following
from backends.demo.engine_json import Obj
from backends.demo.packets import encode_capture
from backends.demo.probe import Sniffer, handle_request
from backends.demo.program import FakeProgram
from backends.demo.threaded import ThreadedFakeServer
from backends.demo.world import World

#: Fraction of a timeout that the simulation actually waits.
_TIME_SCALE = 0.25


class FakeInside(FakeProgram):
    """Simulates the network probe."""

    def __init__(self, server: ThreadedFakeServer, node_id: str) -> None:
        super().__init__()
        self._server, self._node_id = server, node_id
        self._held: dict[str, float] = {}
        self._following: dict[int, asyncio.Event] = {}

    async def respond(self, request: Obj) -> Obj:
        if request["do"] == "sniff":
            return await self._sniff(request)
        if request["do"] == "capture":
            return await self._capture(request)
        if request["do"] == "follow":
            return await self._follow(request)
        if request["do"] == "unfollow":
            self._following.setdefault(request["mark"], asyncio.Event()).set()
            return {}
        if request["do"] in following.HANDLERS:
            return await self._server.simulate(lambda world: following.respond(world, self._node_id, request))
        if request["do"] == "hold":
            self._held[request["name"]] = time.monotonic() + request["seconds"]
            return {}
        response = await self._server.simulate(lambda world: handle_request(world, self._node_id, request))
        await asyncio.sleep(response.pop("takes", 0.0) * _TIME_SCALE)
        return response

    async def _follow(self, request: Obj) -> Obj:
        self.send({"id": request["id"], "more": True})
        await self._following.setdefault(request["mark"], asyncio.Event()).wait()
        del self._following[request["mark"]]
        return await self._server.simulate(lambda world: following.captures(world, self._node_id, request))

    async def _sniff(self, request: Obj) -> Obj:
        """Counts the simulated node's overlay packets until the traffic stops or the requested time is up."""

        def sniffers(world: World) -> list[Sniffer]:
            return world.sniffers[world.machine_of(self._node_id).name]

        sniffer, deadline = Sniffer(request.get("marks", 0)), time.monotonic() + request["limit"]
        await self._server.simulate(lambda world: sniffers(world).append(sniffer))
        self.send({"id": request["id"], "more": True})
        while time.monotonic() < deadline:
            await asyncio.sleep(0.05)
            quiet = (
                sniffer.last and not sniffer.marks and time.monotonic() > sniffer.last + request["limit"] * _TIME_SCALE
            )
            if quiet or (sniffer.marks and sum(stage == "passed" for stage, *_ in sniffer.captured) >= sniffer.marks):
                break
        await self._server.simulate(lambda world: sniffers(world).remove(sniffer))
        return {"packets": [[*key, count] for key, count in sniffer.captured.items()]}

    async def _capture(self, request: Obj) -> Obj:
        """Simulates a packet capture: streams fake packets until a deadline passes.

        The client keeps the capture running by sending ``hold`` requests, each of which sets a new deadline.
        """
        last = time.time()
        while time.monotonic() < self._held[request["name"]]:
            last = await self._send_packets(request, last)
            await asyncio.sleep(0.1)
        return {}

    async def _send_packets(self, request: Obj, since: float) -> float:
        now = time.time()
        packets = await self._server.simulate(lambda world: encode_capture(world, request, since, now))
        self.send({"id": request["id"], "more": True, "now": now, "packets": packets})
        return now
