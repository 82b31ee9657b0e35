"""The stub engine that the docker CLI's requests were recorded against, as a ``Lookup``, and the recordings."""

from __future__ import annotations

import asyncio
import atexit
import gzip
import json
import pickle
from collections.abc import Collection, Mapping
from functools import cache
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, unquote

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import FlagError
from backends.change.line import parse_words
from backends.change.plan import compile_request
from backends.change.request import Request
from backends.change.steps import Compiled
from backends.model.api import Json
from backends.util.errors import ApiError, NotFound

DATA = Path(__file__).parent / "data"
DIGEST = "sha256:" + "a1" * 32
SERVICE_ID = "svc0001000000000000000000"
SWARM_SPEC: dict[str, Any] = {
    "Name": "default",
    "Labels": {},
    "Orchestration": {"TaskHistoryRetentionLimit": 5},
    "Raft": {
        "SnapshotInterval": 10000,
        "KeepOldSnapshots": 0,
        "LogEntriesForSlowFollowers": 500,
        "ElectionTick": 10,
        "HeartbeatTick": 1,
    },
    "Dispatcher": {"HeartbeatPeriod": 5000000000},
    "CAConfig": {"NodeCertExpiry": 7776000000000000},
    "TaskDefaults": {},
    "EncryptionConfig": {"AutoLockManagers": False},
}
PLATFORMS: list[Json] = [
    {"architecture": "amd64", "os": "linux"},
    {"architecture": "arm64", "os": "linux", "variant": "v8"},
]


def deep_copy(value: Any) -> Any:
    """Like ``copy.deepcopy``, and several times faster."""
    return pickle.loads(pickle.dumps(value))


class StandIn:
    """Resolves names as in the recordings.

    Network X is ``nid-X``, secret X ``sid-X``, config X ``cid-X``, node X ``node-X``; every registry lookup returns the
    same digest. ``log`` records the requests.
    """

    def __init__(
        self,
        *,
        api_version: str = "1.50",
        service: Json = None,
        version: int = 31,
        registry: str = "ok",
        autolock: bool = False,
        role: str = "worker",
        trust_root: str = "",
        local_state: str = "active",
        images: bool = True,
    ) -> None:
        self.api_version = api_version
        self.service, self.version, self.registry, self.role = service, version, registry, role
        self.local_state = local_state
        self.images = images
        """Whether the engine has every image, or none before it was pulled."""
        self.swarm = deep_copy(SWARM_SPEC)
        self.swarm["EncryptionConfig"]["AutoLockManagers"] = autolock
        self.trust_root = trust_root
        self.log: list[tuple[str, str, Json]] = []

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
        """Responds as during the recordings."""
        self.log.append((method, path, body))
        plain, _, query = path.partition("?")
        first, *rest = plain.strip("/").split("/")
        name = unquote(rest[0]) if rest else ""
        self.images = self.images or plain == "/images/create"
        if plain == "/containers/create" and not self.images:
            raise NotFound("No such image", status=404)
        if method != "GET":
            return "node-mgr1" if plain == "/swarm/init" else {"ID": SERVICE_ID}
        return self._read(first, name, plain, parse_qs(query))

    def _read(self, first: str, name: str, plain: str, query: dict[str, list[str]]) -> Json:
        if first == "networks":
            if name.startswith("nosuch"):
                raise NotFound(f"network {name} not found", status=404)
            return {"Name": name, "Id": name if name.startswith("nid-") else f"nid-{name}"}
        if first in ("secrets", "configs"):
            names = list(json.loads(query["filters"][0])["name"])
            return [{"ID": f"{first[0]}id-{n}", "Spec": {"Name": n}} for n in names if not n.startswith("missing")]
        if first == "distribution":
            if self.registry != "ok":
                raise ApiError("unauthorized", status=401)
            return {"Descriptor": {"digest": DIGEST}, "Platforms": deep_copy(PLATFORMS)}
        if first == "images" and not self.images:
            raise NotFound("No such image", status=404)
        if first == "services":
            return {"ID": SERVICE_ID, "Version": {"Index": self.version}, "Spec": self.service}
        if first == "nodes":
            labels: dict[str, Json] = {"old": "1", "zone": "a"}
            spec: Json = {"Labels": labels, "Role": self.role, "Availability": "active"}
            return {"ID": name if name.startswith("node-") else f"node-{name}", "Version": {"Index": 21}, "Spec": spec}
        if plain == "/swarm":
            trust: Json = {"TrustRoot": self.trust_root}
            return {"ID": "sw1", "Version": {"Index": 11}, "Spec": self.swarm, "TLSInfo": trust}
        if plain == "/info":
            return {"Swarm": {"NodeID": "node-mgr1", "LocalNodeState": self.local_state}}
        return {"UnlockKey": "SWMKEY-1-xxx"} if plain == "/swarm/unlockkey" else {}


def command_environment(files: Mapping[str, str], api_version: str = "") -> CommandEnvironment:
    """Files by name, ``FROM_ENV=yes`` in the environment, ``in`` on standard input."""

    def read(path: str) -> bytes:
        if path not in files:
            raise FileNotFoundError(2, "No such file or directory")
        return files[path].encode()

    return CommandEnvironment(
        environ={"FROM_ENV": "yes"},
        read_file=read,
        folder="/here",
        read_input=lambda: b"in",
        credentials=lambda _: "e30=",
        proxies=dict,
        api_version=api_version,
    )


def compiled(argv: list[str], stand_in: StandIn, env: CommandEnvironment) -> Compiled | tuple[FlagError, ...]:
    """Parses and compiles an argv into API requests."""
    request = parse_words(argv, env)
    if not isinstance(request, Request):
        return request
    return _event_loop().run_until_complete(compile_request(request, stand_in, env))


@cache
def _event_loop() -> asyncio.AbstractEventLoop:
    """One loop for all lines: ``asyncio.run`` takes longer than compiling one."""
    loop = asyncio.new_event_loop()
    atexit.register(loop.close)
    return loop


@cache
def recordings(name: str) -> list[dict[str, Any]]:
    """Returns the rows of a recording, header first. Additional files are named ``NAME-….jsonl.gz``."""
    rows = []
    for path in sorted(DATA.glob(f"{name}*.jsonl.gz")):
        with gzip.open(path, "rt") as file:
            rows += [json.loads(line) for line in file]
    return rows


#: Lists that the CLI writes in Go's random map order on create; an update has more of them.
UNORDERED_ON_CREATE = frozenset({"GenericResources", "Config", "Ports", "Binds"})
UPDATED = UNORDERED_ON_CREATE | {"Env", "Secrets", "Configs"}


def as_cli_29(body: Any) -> Any:
    """A body that an older CLI sent, with its empty values written as CLI 29 writes them."""
    body = deep_copy(body)
    if not isinstance(body, dict):
        return body
    host = body.get("HostConfig") or {}
    if host:
        body.pop("OnBuild", None)
        host["Dns"] = host["Dns"] or None
    for mount in (host or (body.get("TaskTemplate") or {}).get("ContainerSpec") or {}).get("Mounts") or ():
        if mount.get("VolumeOptions", {}).get("DriverConfig") == {}:
            del mount["VolumeOptions"]["DriverConfig"]
    return body


def unordered(body: Any, lists: Collection[str] = UPDATED) -> Any:
    """A body with those lists sorted that the CLI writes in the random order of Go's maps."""
    result = deep_copy(body)
    if not isinstance(result, dict):
        return result
    task = result.get("TaskTemplate") or {}
    container = task.get("ContainerSpec") or {}
    fields: list[tuple[Any, str]] = [(container, key) for key in ("Env", "Secrets", "Configs")]
    fields.append(((task.get("Resources") or {}).get("Reservations") or {}, "GenericResources"))
    fields += [(result.get("IPAM") or {}, "Config"), (result.get("EndpointSpec") or {}, "Ports")]
    fields += [(result, "Env"), (result.get("HostConfig") or {}, "Binds")]
    for parent, key in fields:
        if key in lists and isinstance(parent.get(key), list):
            parent[key].sort(key=lambda value: json.dumps(value, sort_keys=True))
    return result
