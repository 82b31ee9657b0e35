"""Translates ``docker swarm`` commands into the Engine API calls that the docker CLI would make."""

from __future__ import annotations

import copy

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import Example, refuse
from backends.change.cli.flags import OptionSet
from backends.change.request import Request
from backends.change.steps import ApiCall, Lookup, Recorder, WriteResult
from backends.change.swarm.requests import (
    AVAILABILITIES,
    SwarmCa,
    SwarmInit,
    SwarmJoin,
    SwarmJoinToken,
    SwarmLeave,
    SwarmUnlock,
    SwarmUnlockKey,
    SwarmUpdate,
)
from backends.model.spec import Spec, assign, ensure_dict, nested


def _availability(options: OptionSet) -> str:
    if "availability" not in options:
        return ""
    text = options.text("availability")
    if text.lower() not in AVAILABILITIES:
        message = f'invalid availability "{text}", only active, pause and drain are supported'
        raise refuse(message, "availability", "use active, pause or drain")
    return text.lower()


#: Flags that set one field of the swarm's spec: (flag, object, field, whether a zero value is sent).
_SETTINGS = (
    ("task-history-limit", "Orchestration", "TaskHistoryRetentionLimit", True),
    ("dispatcher-heartbeat", "Dispatcher", "HeartbeatPeriod", False),
    ("max-snapshots", "Raft", "KeepOldSnapshots", True),
    ("snapshot-interval", "Raft", "SnapshotInterval", False),
    ("autolock", "EncryptionConfig", "AutoLockManagers", True),
    ("cert-expiry", "CAConfig", "NodeCertExpiry", False),
)


async def init(request: SwarmInit, recorder: Recorder, env: CommandEnvironment) -> None:
    options = request.options
    spec: Spec = {
        "Labels": None,
        "Orchestration": {},
        "Raft": {"ElectionTick": 0, "HeartbeatTick": 0},
        "Dispatcher": {},
        "CAConfig": {},
        "TaskDefaults": {},
        "EncryptionConfig": {"AutoLockManagers": False},
    }
    _merge(spec, request, env)
    body: Spec = {
        "ListenAddr": request.value("listen-addr", "0.0.0.0:2377"),
        "AdvertiseAddr": options.text("advertise-addr"),
        "DataPathAddr": options.text("data-path-addr"),
        "DataPathPort": request.value("data-path-port", 0),
        "ForceNewCluster": options.flag("force-new-cluster"),
        "Spec": spec,
        "AutoLockManagers": options.flag("autolock"),
        "Availability": _availability(options),
        "DefaultAddrPool": request.list_values("default-addr-pool"),
        "SubnetSize": request.value("default-addr-pool-mask-length", 24),
    }
    recorder.write("POST", "/swarm/init", body)


def _merge(spec: Spec, request: Request, env: CommandEnvironment, ca_cert: str = "") -> None:
    """Applies the flags of a ``docker swarm`` command to the swarm's spec, in place.

    If ``ca_cert`` is given, it replaces the certificate of each CA in ``--external-ca``.
    """
    for flag, section, key, sends_zero in _SETTINGS:
        if flag in request.options:
            parent, value = ensure_dict(spec, section), request.value(flag)
            if sends_zero:
                parent[key] = value
            else:
                assign(parent, key, value)
    if endpoints := request.options.parsed(request.flags).get("external-ca"):
        ensure_dict(spec, "CAConfig")["ExternalCAs"] = [_endpoint(e, env, ca_cert) for e in endpoints]


def _endpoint(endpoint: Spec, env: CommandEnvironment, ca_cert: str) -> Spec:
    own = _pem(env, str(endpoint["CACert"]), "external-ca") if "CACert" in endpoint else ""
    spec = {"Protocol": endpoint["Protocol"], "URL": endpoint["URL"]}
    assign(spec, "Options", endpoint.get("Options"))
    return {**spec, "CACert": ca_cert or own}


async def join(request: SwarmJoin, recorder: Recorder, env: CommandEnvironment) -> None:
    options = request.options
    body: Spec = {
        "ListenAddr": request.value("listen-addr", "0.0.0.0:2377"),
        "AdvertiseAddr": options.text("advertise-addr"),
        "DataPathAddr": options.text("data-path-addr"),
        "RemoteAddrs": [request.remote],
        "JoinToken": options.text("token"),
        "Availability": _availability(options),
    }
    recorder.write("POST", "/swarm/join", body)


async def leave(request: SwarmLeave, recorder: Recorder, env: CommandEnvironment) -> None:
    recorder.write("POST", "/swarm/leave" + ("?force=1" if request.options.flag("force") else ""))


async def update(request: SwarmUpdate, recorder: Recorder, env: CommandEnvironment) -> None:
    if not request.options.items:
        raise refuse(
            "docker swarm update changes nothing without a flag.", "", Example("such as --task-history-limit 3")
        )
    swarm = await recorder.get("/swarm")
    spec = copy.deepcopy(swarm.get("Spec") or {})
    _merge(spec, request, env, nested(swarm, "TLSInfo", "TrustRoot") or "")
    _update(swarm, spec, recorder)


def _update(swarm: Spec, spec: Spec, recorder: Recorder, rotate: str = "") -> None:
    names = ("rotateManagerToken", "rotateManagerUnlockKey", "rotateWorkerToken")
    recorder.update("swarm", swarm, spec, "swarm", {name: str(name == rotate).lower() for name in names})


async def join_token(request: SwarmJoinToken, recorder: Recorder, env: CommandEnvironment) -> None:
    """Plans ``docker swarm join-token``, which changes nothing unless ``--rotate`` is given."""
    swarm = await recorder.get("/swarm")
    if not request.options.flag("rotate"):
        return
    rotate = f"rotate{request.role.capitalize()}Token"
    _update(swarm, copy.deepcopy(swarm.get("Spec") or {}), recorder, rotate)


async def unlock(request: SwarmUnlock, recorder: Recorder, env: CommandEnvironment) -> None:
    """Plans ``docker swarm unlock``. The unlock key is read from standard input."""
    info = await recorder.get("/info")
    state = nested(info, "Swarm", "LocalNodeState")
    if state in ("inactive", None, ""):
        raise refuse("Error: This node is not part of a swarm")
    if state != "locked":
        raise refuse("Error: swarm is not locked")
    key = env.read_input().decode("utf-8", "replace").partition("\n")[0].strip()
    recorder.write("POST", "/swarm/unlock", {"UnlockKey": key})


async def unlock_key(request: SwarmUnlockKey, recorder: Recorder, env: CommandEnvironment) -> None:
    """Records the API requests for ``docker swarm unlock-key``, which changes nothing unless ``--rotate`` is given."""
    if not request.options.flag("rotate"):
        await recorder.get("/swarm/unlockkey")
        return
    swarm = await recorder.get("/swarm")
    if not nested(swarm, "Spec", "EncryptionConfig", "AutoLockManagers"):
        message = "cannot rotate because autolock is not turned on"
        raise refuse(message, "rotate", "turn it on with docker swarm update --autolock")
    _update(swarm, copy.deepcopy(swarm.get("Spec") or {}), recorder, "rotateManagerUnlockKey")


async def ca(request: SwarmCa, recorder: Recorder, env: CommandEnvironment) -> None:
    """Builds the API calls for ``docker swarm ca``. Without ``--rotate``, the command changes nothing."""
    options = request.options
    cert, key = (_pem(env, options.text(flag), flag) if flag in options else "" for flag in ("ca-cert", "ca-key"))
    swarm = await recorder.get("/swarm")
    if not options.flag("rotate"):
        for flag in ("ca-cert", "ca-key", "cert-expiry", "external-ca"):
            if flag in options:
                message = f"`--{flag}` flag requires the `--rotate` flag to update the CA"
                raise refuse(message, flag, "add --rotate")
        return
    if "external-ca" in options and "ca-cert" not in options:
        raise refuse(
            "rotating to an external CA requires the `--ca-cert` flag to specify the external CA's cert - to add an "
            "external CA with the current root CA certificate, use the `update` command instead",
            "external-ca",
            "add --ca-cert",
        )
    if "ca-cert" in options and "external-ca" not in options and "ca-key" not in options:
        message = "the --ca-cert flag requires that a --ca-key flag and/or --external-ca flag be provided as well"
        raise refuse(message, "ca-cert", "add --ca-key or --external-ca")
    spec = copy.deepcopy(swarm.get("Spec") or {})
    _merge(spec, request, env, cert)
    config = ensure_dict(spec, "CAConfig")
    assign(config, "SigningCACert", cert)
    assign(config, "SigningCAKey", key)
    if not cert and not key:
        config["ForceRotate"] = int(config.get("ForceRotate") or 0) + 1
    _update(swarm, spec, recorder)


async def check_applied(step: ApiCall, engine: Lookup) -> WriteResult:
    """Checks whether a ``swarm init``, ``join``, ``leave`` or ``unlock`` took effect after its reply was lost.

    The answer comes from the node's swarm state in ``/info``.
    """
    state = nested(await engine.call("GET", "/info"), "Swarm", "LocalNodeState")
    if step.path.startswith("/swarm/leave"):
        return WriteResult.DONE if state == "inactive" else WriteResult.NOT_YET
    if step.path == "/swarm/unlock":
        return WriteResult.NOT_YET if state == "locked" else WriteResult.DONE
    return {"active": WriteResult.DONE, "inactive": WriteResult.NOT_YET}.get(str(state), WriteResult.UNSURE)


def _pem(env: CommandEnvironment, path: str, flag: str) -> str:
    content = env.text(path, flag)
    if "-----BEGIN " not in content or "-----END " not in content:
        message = f'invalid argument "{path}" for "--{flag}" flag: file contents must be in PEM format'
        raise refuse(message, flag, "use a file that starts with -----BEGIN")
    return content
