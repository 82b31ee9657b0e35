"""The whole engine contract once more over SSH: on a forwarded socket and through ``docker system dial-stdio``."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

import pytest

from backends.engine.client import SdkEngine
from backends.model.access.target import SshTarget as Login
from backends.nodes.ssh import dial
from backends.nodes.ssh.engine_access import EngineAccessFinder
from backends.nodes.ssh.pool import SshPool
from backends.nodes.ssh.resolve import Resolution
from backends.nodes.transport.ssh import SshNodeLink
from tests.contract import test_engine_contract, test_engine_contract_exec, test_engine_contract_streams
from tests.contract.conftest import Target, simulated
from tests.lab.ssh import login, sockets_in
from tests.unit.backends.nodes.ssh.ssh_double import Rules, dial_stdio, ssh_host

for _module in (test_engine_contract, test_engine_contract_exec, test_engine_contract_streams):
    globals().update({name: test for name, test in vars(_module).items() if name.startswith("test_")})

TRANSPORTS: Sequence[object] = [
    "fake forwarded",
    "fake dial-stdio",
    pytest.param("lab forwarded", marks=pytest.mark.lab),
    pytest.param("lab dial-stdio", marks=pytest.mark.lab),
]


@pytest.fixture(params=TRANSPORTS)
async def target(
    request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[Target]:
    """The engines of the contract, reached over SSH."""
    kind, method = request.param.split()
    async with contextlib.AsyncExitStack() as stack:
        if kind == "lab":
            lab = request.getfixturevalue("lab")
            monkeypatch.setattr(dial, "make_socket", sockets_in(lab.manager.pid))
            destination = await login(lab, lab.manager.name)
            if method == "dial-stdio":
                monkeypatch.setattr(EngineAccessFinder, "_try_forward", _never)
        else:
            destination = await stack.enter_async_context(_served(tmp_path, forwarded=method == "forwarded"))
        pool = SshPool()
        stack.push_async_callback(pool.close)

        async def resolve() -> Resolution:
            return Resolution((destination,))

        transport = SshNodeLink(resolve, pool, endpoint=f"ssh://{destination}")
        engine = SdkEngine(transport)
        stack.push_async_callback(engine.aclose)
        await engine.connect()
        assert transport.access_status.access_method == ("ssh" if method == "forwarded" else "ssh, dial-stdio")
        yield Target(engine, kind == "lab")


@contextlib.asynccontextmanager
async def _served(folder: Path, *, forwarded: bool) -> AsyncIterator[Login]:
    """The simulated engine on a machine of its own."""
    async with simulated() as socket_path:
        rules = Rules(no_auth=True)
        if forwarded:
            rules.sockets["/var/run/docker.sock"] = socket_path
        else:
            rules.commands["docker system dial-stdio"] = dial_stdio(socket_path)
        async with ssh_host(rules) as host:
            host.known(folder)
            yield host.target(folder)


async def _never(self: EngineAccessFinder, path: str) -> bool:
    return False
