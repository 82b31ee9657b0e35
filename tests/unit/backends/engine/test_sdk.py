"""Changes, pulls and archives through ``docker.APIClient``: what is sent, and that it is sent once."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from typing import Any

import docker
import pytest

from backends.engine import sdk
from backends.engine.limits import Timeouts
from backends.engine.responses import EngineResponse
from backends.util.errors import Disconnected, NotFound, TimedOut
from tests.unit.backends.engine.engine_double import Exchange, engine_double
from tests.unit.backends.nodes.ssh.ssh_double import until

SERVICE = {"Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": "nginx"}}, "Mode": {"Global": {}}}


@pytest.mark.parametrize(
    ("line", "body", "method"),
    [
        ("POST /containers/create?name=web", {"Image": "nginx", "Env": ["A=ü"]}, "create_container_from_config"),
        ("POST /containers/web/start", None, "start"),
        ("POST /containers/web/stop", None, "stop"),
        ("POST /containers/web/stop?t=5", None, "stop"),
        ("POST /containers/web/restart", None, "restart"),
        ("POST /containers/web/kill?signal=HUP", None, "kill"),
        ("POST /containers/web/pause", None, "pause"),
        ("POST /containers/web/unpause", None, "unpause"),
        ("POST /containers/web/rename?name=new", None, "rename"),
        ("GET /containers/web/archive?path=%2Fa+b", None, "get_archive"),
        ("PUT /containers/web/archive?path=%2F", print, "put_archive"),
        ("POST /nodes/n1/update?version=7", {"Role": "worker"}, "update_node"),
        ("POST /swarm/unlock", {"UnlockKey": "k"}, "unlock_swarm"),
        ("POST /build/prune", None, "prune_builds"),
        ("DELETE /services/web", None, "remove_service"),
        ("DELETE /networks/net", None, "remove_network"),
        ("DELETE /volumes/data", None, "remove_volume"),
        ("DELETE /secrets/s", None, "remove_secret"),
        ("DELETE /configs/c", None, "remove_config"),
        ("POST /containers/web/stop?signal=INT&t=5", None, "stop"),
        ("PUT /containers/web/archive?noOverwriteDirNonDir=true&path=%2F", print, "put_archive"),
        ("DELETE /volumes/data?force=1", None, "remove_volume"),
        ("DELETE /containers/web", None, "remove_container"),
        ("DELETE /containers/web?force=1&v=1", None, "remove_container"),
        ("DELETE /images/shop/api:1?noprune=1", None, "remove_image"),
        ("DELETE /nodes/n1?force=1", None, "remove_node"),
        ("POST /images/create?fromImage=docker.io%2Flibrary%2Fnginx&platform=linux%2Farm64&tag=1", None, "pull"),
        ("POST /images/create?fromImage=host%3A5000%2Fapp&tag=sha256%3Aab", None, "pull"),
        ("POST /images/create?fromImage=nginx", None, "pull"),
        ("POST /images/create?fromSrc=-&repo=a&tag=1&changes=LABEL+a%3D1", b"\xff", "import_image_from_data"),
        ("POST /services/create", SERVICE, "create_service"),
        ("POST /services/s1/update?registryAuthFrom=spec&version=7", SERVICE, "update_service"),
        ("POST /networks/net/disconnect", {"Container": "web", "Force": True}, "disconnect_container_from_network"),
        ("POST /volumes/create", {"Name": "data", "Driver": "local", "DriverOpts": {"a": "b"}}, "create_volume"),
        ("POST /secrets/create", {"Name": "s", "Labels": {}, "Data": "/w=="}, "create_secret"),
        ("POST /configs/create", {"Name": "c", "Data": "YQ==", "Templating": {"Name": "golang"}}, "create_config"),
        ("POST /swarm/update?rotateManagerToken=false&rotateWorkerToken=true&version=7", {"Name": "a"}, "update_swarm"),
        ("POST /swarm/leave", None, "leave_swarm"),
        ("POST /swarm/leave?force=1", None, "leave_swarm"),
        # The SDK's methods would lose or alter a part of these.
        ("POST /containers/create", {"Image": "nginx", "Cmd": None}, ""),
        ("GET /containers/web/archive?path=%2F%FF", None, ""),
        ("DELETE /networks/..%2Fx", None, ""),
        ("POST /images/nginx/tag?repo=a&tag=1", None, ""),
        ("POST /networks/net/disconnect", {"Container": "web", "Force": False}, ""),
        ("POST /services/create", {**SERVICE, "Labels": None}, ""),
        ("POST /services/s1/update?version=7", {**SERVICE, "FromTheFuture": 1}, ""),
    ],
)
def test_public_method_is_used_only_if_it_sends_the_same(
    line: str, body: Any, method: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    verb, path = line.split()
    sent, succeeded = list[sdk.SdkRequest](), list[str]()

    def transmit(request: sdk.SdkRequest) -> EngineResponse:
        sent.append(request)
        return EngineResponse(200, b"{}", {})

    # A method that reads docker's configuration fails, and so does not count as having succeeded.
    monkeypatch.delattr("docker.auth.load_config")
    if method:
        real = getattr(docker.APIClient, method)
        monkeypatch.setattr(docker.APIClient, method, lambda *a, **k: (real(*a, **k), succeeded.append(method)))
    encoded = json.dumps(body).encode() if isinstance(body, dict) else body
    sdk.perform(sdk.SdkRequest(verb, f"/v1.45{path}", {"X-Registry-Auth": "e30="}, encoded), "1.45", transmit)
    (request,) = sent
    assert (request.method, request.target, request.headers["X-Registry-Auth"]) == (verb, f"/v1.45{path}", "e30=")
    assert (json.loads(request.body) if isinstance(body, dict) else request.body) == body
    assert succeeded == ([method] if method else [])


@pytest.mark.parametrize("content", ["null", "[]", '{"auths": {"a": {"auth": "!"}}, "proxies": 1}', "\x00"])
async def test_damaged_docker_configuration_and_proxies_are_ignored(
    content: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "config.json").write_text(content)
    (tmp_path / "netrc").write_text("default login me password secret")
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.setenv("NETRC", str(tmp_path / "netrc"))
    async with engine_double() as double, double.engine() as engine:
        double.replies("DELETE /services/web", None)
        await engine.call("DELETE", "/services/web")
        assert double.headers[-1].keys() == {"host", "user-agent", "accept-encoding", "content-length"}


@pytest.mark.parametrize("path", ["/containers/web/start", "/services/create"])
@pytest.mark.parametrize(
    ("handler", "error"),
    [(Exchange.drop, Disconnected), (Exchange.hang, TimedOut), (lambda one: one.reply({}, 404), NotFound)],
)
async def test_failed_write_is_not_repeated(path: str, handler: Any, error: type[Exception]) -> None:
    async with engine_double() as double, double.engine(Timeouts(write=1.0)) as engine:
        double.on(f"POST {path}", handler)
        with pytest.raises(error):
            await engine.call("POST", path)
        assert double.requests == ["GET /version", f"POST /v1.45{path}"]


async def test_response_that_the_sdk_cannot_read_is_returned_without_a_second_request() -> None:
    async with engine_double() as double, double.engine() as engine:
        double.on("POST /containers/create", lambda exchange: exchange.reply(b"made", kind="text/plain"))
        assert await engine.call("POST", "/containers/create", body={"Image": "nginx"}) == "made"
        assert len(double.requests) == 2


async def test_cancelled_write_runs_on_if_sent_and_is_dropped_if_queued() -> None:
    release, still_open = asyncio.Event(), list[bool]()

    async def slow(exchange: Exchange) -> None:
        await release.wait()
        still_open.append(not exchange.reader.at_eof())
        await exchange.reply({})

    async with engine_double() as double, double.engine() as engine:
        # GIVEN as many writes on their way as an engine gets at once, and one more
        double.on("POST /services/create", slow)
        writes = [asyncio.create_task(engine.call("POST", "/services/create")) for _ in range(5)]
        await until(lambda: len(double.requests) == 5)
        # WHEN all are cancelled
        for write in writes:
            write.cancel()
        await asyncio.gather(*writes, return_exceptions=True)
        await engine.info()
        release.set()
        # THEN the engine can finish the former, and never gets the last
        await until(lambda: len(still_open) == 4)
        await engine.call("POST", "/services/create")
        assert still_open == [True] * 5


@pytest.mark.parametrize("started", [False, True])
@pytest.mark.parametrize("work", ["pull", "download"])
async def test_cancelled_transfer_closes_its_connection(work: str, started: bool) -> None:
    gone = asyncio.Event()

    async def stall(exchange: Exchange) -> None:
        if started:
            await exchange.start_chunked()
        await exchange.hang()
        gone.set()

    async def pull() -> None:
        async with engine.progress("/images/create?fromImage=nginx&tag=1") as batches:
            await anext(batches)

    async with engine_double() as double, double.engine() as engine, asyncio.timeout(60):
        double.on("POST /images/create", stall)
        double.on("GET /containers/c1/archive", stall)
        task = asyncio.create_task(pull() if work == "pull" else engine.read_files("c1", "/", lambda tar: tar.read()))
        await until(lambda: len(double.requests) == 2)
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
        await gone.wait()


async def test_line_breaks_cannot_forge_a_request() -> None:
    async with engine_double() as double, double.engine() as engine:
        for method in ("GET", "POST"):
            with pytest.raises(Disconnected):
                await engine.call(method, "/info", headers={"X-A": "1\r\nX-B: 2"})
            with pytest.raises(NotFound):
                await engine.call(method, "/a b\r\n#")
        assert double.requests[1:] == ["GET /v1.45/a%20b%0D%0A%23", "POST /v1.45/a%20b%0D%0A%23"]
