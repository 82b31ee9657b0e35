"""Fetches what ``docker swarm`` commands print: join commands, unlock keys and the root certificate."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from backends.change.steps import Compiled, Lookup, segment
from backends.change.swarm.requests import SwarmCa, SwarmInit, SwarmJoin, SwarmJoinToken, SwarmUnlockKey, SwarmUpdate
from backends.model.spec import as_object, nested
from backends.util.quoting import command_line


async def init(request: SwarmInit, compiled: Compiled, responses: Sequence[Any], engine: Lookup) -> dict[str, str]:
    """Returns the output of ``swarm init``: the worker and manager join commands, and any unlock key."""
    node = str(responses[-1] or "") if responses else ""
    commands = await _join_lines(node or await _own_node(engine), engine, ("worker", "manager"))
    return commands | (await _unlock_key(engine) if request.options.flag("autolock") else {})


async def join(request: SwarmJoin, compiled: Compiled, responses: Sequence[Any], engine: Lookup) -> dict[str, str]:
    """Returns the node's role after ``docker swarm join``: ``{"role": "manager"}`` or ``{"role": "worker"}``."""
    info = as_object(await engine.call("GET", "/info"))
    return {"role": "manager" if nested(info, "Swarm", "ControlAvailable") else "worker"}


async def join_token(
    request: SwarmJoinToken, compiled: Compiled, responses: Sequence[Any], engine: Lookup
) -> dict[str, str]:
    """Returns the output of ``docker swarm join-token``: the command to join as a worker or manager."""
    return await _join_lines(await _own_node(engine), engine, (request.role,))


async def unlock_key(
    request: SwarmUnlockKey, compiled: Compiled, responses: Sequence[Any], engine: Lookup
) -> dict[str, str]:
    return await _unlock_key(engine)


async def update(request: SwarmUpdate, compiled: Compiled, responses: Sequence[Any], engine: Lookup) -> dict[str, str]:
    """Returns the output of ``docker swarm update``.

    If the command turned autolock on, the output is the unlock key. Otherwise it is empty.
    """
    before = nested(as_object(compiled.targets[0].before), "EncryptionConfig", "AutoLockManagers")
    return await _unlock_key(engine) if request.options.flag("autolock") and not before else {}


async def ca(request: SwarmCa, compiled: Compiled, responses: Sequence[Any], engine: Lookup) -> dict[str, str]:
    """Returns the output of ``docker swarm ca``: the swarm's root certificate."""
    swarm = as_object(await engine.call("GET", "/swarm"))
    return {"certificate": str(nested(swarm, "TLSInfo", "TrustRoot") or "")}


async def _own_node(engine: Lookup) -> str:
    return str(nested(await engine.call("GET", "/info"), "Swarm", "NodeID") or "")


async def _join_lines(node: str, engine: Lookup, roles: tuple[str, ...]) -> dict[str, str]:
    """Returns the ``docker swarm join --token … ADDRESS`` command for each role in ``roles``.

    ``node`` is the ID of the manager whose address the commands use.
    """
    inspected = as_object(await engine.call("GET", f"/nodes/{segment(node)}"))
    swarm = as_object(await engine.call("GET", "/swarm"))
    address = nested(inspected, "ManagerStatus", "Addr") or ""
    tokens = {role: nested(swarm, "JoinTokens", role.capitalize()) for role in roles}
    return {
        role: command_line("docker swarm join --token", *filter(None, (token, address)))
        for role, token in tokens.items()
        if token
    }


async def _unlock_key(engine: Lookup) -> dict[str, str]:
    key = as_object(await engine.call("GET", "/swarm/unlockkey")).get("UnlockKey")
    return {"unlock-key": str(key)} if key else {}
