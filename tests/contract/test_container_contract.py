"""Changes of containers, from the docker command to the engine's state and back."""

from __future__ import annotations

import asyncio

from backends.change.cli.environment import CommandEnvironment
from backends.change.line import parse_line
from backends.change.request import Request
from backends.change.run.bound import Prepared
from backends.change.run.changer import Changer
from backends.change.run.journal import ChangeStatus, Journal
from backends.change.run.report import ChangeResult
from backends.cluster.combined import EngineCluster
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.nodes.transport.base import transport_for
from tests.applying import apply
from tests.fake import FakeServer


def _request(line: str) -> Request:
    request = parse_line(line, CommandEnvironment(environ={}))
    assert isinstance(request, Request), request
    return request


async def _apply(changer: Changer, line: str) -> tuple[ChangeResult, Prepared]:
    node_changer = await changer.for_request(_request(line))
    prepared = await node_changer.prepare(_request(line), expected=())
    assert isinstance(prepared, Prepared), prepared
    return await apply(node_changer, prepared), prepared


async def test_container_lifecycle_commands() -> None:
    async with FakeServer("demo") as server:
        cluster = EngineCluster(SdkEngine(transport_for(EndpointSpec(f"unix://{server.socket_path}"))))
        updated = asyncio.Event()
        cluster.subscribe(lambda _: updated.set())
        await cluster.start()
        while cluster.snapshot.engine is None:
            updated.clear()
            await updated.wait()
        changer = Changer(cluster, Journal(None))
        container = next(c for c in server.api.host.containers.values() if c["Name"] == "/toolbox")
        try:
            # WHEN a container is stopped, paused, renamed and given other limits THEN each change is applied
            for line, is_applied in (
                ("docker stop toolbox", lambda: not container["State"]["Running"]),
                ("docker start toolbox", lambda: container["State"]["Running"]),
                ("docker pause toolbox", lambda: container["State"]["Paused"]),
                ("docker unpause toolbox", lambda: not container["State"]["Paused"]),
                ("docker rename toolbox tools", lambda: container["Name"] == "/tools"),
                (
                    "docker update --memory 64m --restart always tools",
                    lambda: container["HostConfig"]["Memory"] == 64 << 20,
                ),
            ):
                end, prepared = await _apply(changer, line)
                assert (end.status, is_applied()) == (ChangeStatus.DONE, True), line
            # AND the last plan shows the old values
            assert prepared.plan.main[0].startswith("memory: none → 64m")
            # WHEN it is waited for THEN the response arrives once it has stopped, with its exit code
            waiting = asyncio.create_task(_apply(changer, "docker wait tools"))
            await asyncio.sleep(0.3)
            assert not waiting.done(), waiting.result()[0]
            await _apply(changer, "docker kill tools")
            end, _ = await waiting
            assert end.outcome.output == {"tools": "137"}
            # WHEN it is removed THEN it is gone, and a second try says so before anything is sent
            end, _ = await _apply(changer, "docker rm tools")
            assert end.status is ChangeStatus.DONE
            again = await changer.prepare(_request("docker rm tools"), expected=())
            assert isinstance(again, Prepared)
            assert again.plan.errors[0].message == "No such container: tools"
        finally:
            await cluster.aclose()
