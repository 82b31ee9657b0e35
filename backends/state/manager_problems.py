"""Messages that explain why an engine cannot list the swarm's objects, for example because quorum is lost."""

from __future__ import annotations

import re

from backends.model import EngineInfo

NO_LEADER = "The swarm has no leader: too few managers are reachable for a quorum."
NO_RESPONSE = "The swarm's managers do not respond in time."
_RPC = re.compile(r"\brpc error: code = \w+ desc = ")


def plain_error(error: str) -> str:
    """Returns a swarm error message without its gRPC prefix, ``rpc error: code = … desc =``.

    If the error says that the swarm has no leader, returns a plain explanation of the lost quorum instead.
    """
    return NO_LEADER if "does not have a leader" in error else _RPC.sub("", error)


def why_no_manager(info: EngineInfo) -> str:
    """Returns a message that explains why an engine cannot list the swarm's services.

    For example, the engine may be a worker or a locked manager.
    """
    membership = info.swarm
    match membership.state:
        case "" | "inactive":
            return "This engine is not part of a swarm."
        case "locked":
            return "This manager is locked: run docker swarm unlock."
        case "pending":
            return "This node is still joining the swarm."
        case "error":
            return plain_error(membership.error) or "This node cannot take part in the swarm."
    error = plain_error(membership.error)
    return error or "This node is a worker: it sees only its own containers, not the swarm's services."
