"""Base of the domain model: frozen structs, kinds and keys.

Times are ``float`` seconds since the epoch (UTC), or ``None`` if unknown; sizes are bytes. Text is as the engine sent
it, and untrusted until the UI has sanitized it.
"""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple

import msgspec


class Value(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Base of all domain values: immutable, compared by content, and cheap to create in large numbers."""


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
    """Identity of an object within the whole swarm.

    ``id`` is the engine's ID; volumes and images, which exist once per node, are ``"<node id>/<name or id>"``. A
    stack's id is its name, and so is a compose project's.
    """

    kind: Kind
    id: str


#: Label by which ``docker stack deploy`` marks a stack's objects.
STACK_LABEL = "com.docker.stack.namespace"
