"""All decoders in one place. Each takes an Engine API response body and returns ``backends.model`` values.

Decoders preserve the response order, ignore unknown keys, and raise only ``BadResponse``.
"""

from __future__ import annotations

from backends.wire.container import containers
from backends.wire.detail import container_detail
from backends.wire.engine import engine_info
from backends.wire.event import events
from backends.wire.network import network, networks
from backends.wire.node import nodes
from backends.wire.service import services
from backends.wire.storage import config_content, configs, images, secrets, volumes
from backends.wire.swarm import swarm
from backends.wire.task import tasks

__all__ = [
    "config_content",
    "configs",
    "container_detail",
    "containers",
    "engine_info",
    "events",
    "images",
    "network",
    "networks",
    "nodes",
    "secrets",
    "services",
    "swarm",
    "tasks",
    "volumes",
]
