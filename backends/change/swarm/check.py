"""Checks ``docker swarm`` commands for invalid and risky changes."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from backends.change.cli.flag_error import Example
from backends.change.diagnostic import Diagnostic, error, note, warning
from backends.change.network import subnets
from backends.change.swarm.requests import SwarmInit, SwarmJoin, SwarmLeave, SwarmUpdate
from backends.change.verb import CheckContext
from backends.model import Snapshot
from backends.model.ip_routes import SubnetRoute
from backends.util.wording import listing

_TOKEN = re.compile(r"SWMTKN-1-[0-9a-z]{50}-[0-9a-z]{25}\Z")
_SECOND = 10**9
_HOUR = 3600 * _SECOND


def init(request: SwarmInit, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    options = request.options
    yield from _membership(
        snapshot, "" if options.flag("force-new-cluster") else "run docker swarm leave --force first"
    )
    port = request.value("data-path-port")
    if port and not 1024 <= port <= 49151:
        yield error(f"invalid data path port: {port} is not in 1024-49151", "data-path-port", "use 1024 to 49151")
    yield from _pools(request, context.routes)
    if not options.text("advertise-addr") and len({r.interface for r in context.routes if r.interface != "lo"}) > 1:
        yield note(
            "This machine has several addresses: other nodes must be able to reach the advertised one.",
            "advertise-addr",
        )
    yield from settings(request, snapshot, context)


def _membership(snapshot: Snapshot, leave: str) -> Iterator[Diagnostic]:
    """Yields the reasons why an engine cannot create or join a swarm.

    ``leave`` is the hint to show if the engine is already in a swarm. If the hint is empty, being in a swarm is not an
    error.
    """
    if snapshot.in_swarm and leave:
        yield error("This node is already part of a swarm.", "", leave)
    if snapshot.engine is not None and snapshot.engine.live_restore:
        message = "--live-restore daemon configuration is incompatible with swarm mode"
        yield error(message, "", 'remove "live-restore" from daemon.json and restart the engine')


def _pools(request: SwarmInit, routes: Sequence[SubnetRoute]) -> Iterator[Diagnostic]:
    requested = request.list_values("default-addr-pool")
    length = request.value("default-addr-pool-mask-length", 24)
    for text in requested:
        pool = subnets.read(text)
        if pool is not None and (length < pool.prefixlen or length > 29):
            message = f"invalid default-addr-pool-mask-length {length}: subnets of {text} cannot be that size"
            yield error(message, "default-addr-pool-mask-length", f"use a mask length from {pool.prefixlen} to 29")
    used = subnets.used_subnets(Snapshot(), routes)
    for text in requested or [subnets.SWARM_POOL[0]]:
        pool = subnets.read(text)
        for other in subnets.overlapping(pool, used) if pool is not None else ():
            free = listing(subnets.free_subnets(used, (("10.0.0.0/8", 16), ("172.16.0.0/12", 16)), 2))
            which = "The default pool" if not requested else "The pool"
            yield warning(
                f"{which} {text} overlaps {other.subnet} ({other.used_by}): containers may not reach that subnet.",
                "default-addr-pool",
                f"use --default-addr-pool {free}" if free else "use a pool that does not overlap",
            )
            break


def settings(request: SwarmInit | SwarmUpdate, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    if request.value("cert-expiry", _HOUR) < _HOUR:
        yield error("minimum certificate expiry time is 1h0m0s", "cert-expiry", "use 1h or more")
    beat = request.value("dispatcher-heartbeat", _SECOND)
    if beat < 0:
        yield error(
            "heartbeat time period cannot be a negative duration", "dispatcher-heartbeat", Example("such as 5s")
        )
    elif beat < _SECOND:
        yield warning("Heartbeats this frequent keep managers busy.", "dispatcher-heartbeat", Example("such as 5s"))


def join(request: SwarmJoin, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    yield from _membership(snapshot, "run docker swarm leave first")
    token = request.options.text("token")
    if not token:
        yield error("A join token is required.", "token", "get it with docker swarm join-token on a manager")
    elif not _TOKEN.match(token):
        yield error("invalid join token", "token", "use the SWMTKN-1-… token from docker swarm join-token")


def leave(request: SwarmLeave, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    if snapshot.engine is not None and not snapshot.in_swarm:
        yield error("This node is not part of a swarm.", "")
    elif snapshot.is_manager and not request.options.flag("force"):
        message = "You are attempting to leave the swarm on a node that is participating as a manager."
        yield error(message, "force", "demote it first with docker node demote, or use --force")
