"""Base types for dnet-tui's model of Docker objects: frozen structs, object kinds and object keys.

Times are ``float`` seconds since the epoch (UTC), or ``None`` if unknown. Sizes are bytes. Text is stored as the engine
sent it, and is untrusted until the UI has sanitized it.
"""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple

import msgspec


class Value(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Base class of the model's structs: immutable, compared by content, and cheap to create in large numbers."""


class Kind(StrEnum):
    """Docker's object types."""

    NODE = "node"
    SERVICE = "service"
    TASK = "task"
    CONTAINER = "container"
    NETWORK = "network"
    VOLUME = "volume"
    IMAGE = "image"
    CONFIG = "config"
    SECRET = "secret"
    STACK = "stack"
    PROJECT = "project"
    SWARM = "swarm"
    ENGINE = "engine"


class Key(NamedTuple):
    """Swarm-wide identity of an object.

    ``id`` is the ID assigned by the engine. For volumes and images, which exist per node, it is ``"<node id>/<name or
    id>"``. For stacks and compose projects, it is the name.
    """

    kind: Kind
    id: str


#: Label by which ``docker stack deploy`` marks a stack's objects.
STACK_LABEL = "com.docker.stack.namespace"
#: Labels on the configs in which dnet-tui stores a stack's deploy history and its deploy lock. Their values are the
#: revision number and the stack's name, respectively.
REVISION_LABEL, LOCK_LABEL = "dnet-tui.revision", "dnet-tui.lock"
#: Marks a service that is pinned to the node with its data. The value is the constraint that does so.
PINNED_LABEL = "dnet-tui.pinned"
#: Label on the services of a stopped stack. Its value is the replica count to restore on start, or ``global``.
STOPPED_LABEL = "dnet-tui.stopped"
#: On a service that is stopped for a move, backup or restore: the title of that change.
HELD_LABEL = "dnet-tui.held"
#: Lists the temporary constraints that keep such a service with its data.
HELD_CONSTRAINTS_LABEL = f"{HELD_LABEL}.constraints"
#: Set by users: ``true`` forbids a temporary extra replica, and ``false`` asks for one even without an open port.
SINGLETON_LABEL = "dnet-tui.singleton"
#: Set by users: the name of the tool that deploys a service or container, or ``none``.
MANAGED_BY_LABEL = "dnet-tui.managed-by"
#: On a service that is scaled for a moment: its own replica count and the temporary one, as in ``1:2``.
SURGE_LABEL = "dnet-tui.surge"
#: On a service that waits for a drained node: its own maximum of replicas per node, and the temporary constraints.
CONFINED_LABEL = "dnet-tui.confined"
#: On the node that a drain or maintenance has taken out: who started that, and the ID of its record.
MAINTENANCE_LABEL = "dnet-tui.maintenance"
#: No node meets this constraint. It stops a global service, which has no replica count to set to 0.
STOPPED_CONSTRAINT = "node.id==dnet-tui-stopped"
