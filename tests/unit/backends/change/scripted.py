"""A stub engine with scripted responses to writes, and a clock that never really sleeps."""

from __future__ import annotations

import copy
from collections.abc import Callable, Mapping
from typing import Any

from backends.change.cli.environment import CommandEnvironment
from backends.change.line import parse_line
from backends.change.plan import compile_request
from backends.change.request import Request
from backends.change.steps import Compiled
from backends.model.api import Json
from backends.util.errors import BackendError, Conflict
from tests.unit.backends.change.support import StandIn, command_environment, recordings

BEFORE: dict[str, Any] = recordings("cli-recorded")[0]["befores"][0]


class NoWait:
    """A clock on which waiting takes no time."""

    def __init__(self) -> None:
        self.now = 1000.0

    def time(self) -> float:
        return self.now

    def monotonic(self) -> float:
        return self.now

    async def sleep(self, seconds: float) -> None:
        self.now += seconds


class Scripted(StandIn):
    """A stub engine that returns the given responses to writes, in order."""

    def __init__(self, *responses: Json | BackendError | Callable[[Scripted, Json], Json], **more: Any) -> None:
        super().__init__(**{"service": copy.deepcopy(BEFORE), **more})
        self.responses = list(responses)
        self.sent: list[tuple[str, str, Json]] = []
        self.reads: dict[str, Json | BackendError] = {}

    async def connect(self) -> None:
        """Does nothing: the stub is always connected."""

    async def call(
        self,
        method: str,
        path: str,
        *,
        params: Mapping[str, str] | None = None,
        body: Json = None,
        headers: Mapping[str, str] | None = None,
        timeout: float | None = None,
    ) -> Json:
        if method == "GET":
            for prefix, stored in self.reads.items():
                if path.startswith(prefix):
                    if isinstance(stored, BackendError):
                        raise stored
                    return stored
            return await super().call(method, path, body=body)
        self.sent.append((method, path, body))
        created: Json = {"ID": "new"}
        response = self.responses.pop(0) if self.responses else created
        if isinstance(response, BackendError):
            raise response
        return response(self, body) if callable(response) else response


OUT_OF_SEQUENCE = Conflict(
    "It was changed by someone else in the meantime.",
    status=500,
    original="rpc error: code = Unknown desc = update out of sequence",
)


async def compiled_line(line: str, engine: StandIn, env: CommandEnvironment | None = None) -> Compiled:
    request = parse_line(f"docker {line}")
    assert isinstance(request, Request), request
    result = await compile_request(request, engine, env or command_environment({"FILE": "s3cret"}))
    assert isinstance(result, Compiled), result
    return result
