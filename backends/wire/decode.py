"""All decoders in one place. Each takes an Engine API response body and returns ``backends.model`` values.

Decoders preserve the response order, ignore unknown keys, and raise only ``BadResponse``.
"""

from __future__ import annotations

from backends.wire.container import containers as containers
from backends.wire.detail import container_detail as container_detail
from backends.wire.engine import engine_info as engine_info
from backends.wire.event import events as events
from backends.wire.network import network as network
from backends.wire.network import networks as networks
from backends.wire.node import nodes as nodes
from backends.wire.service import services as services
from backends.wire.storage import config_content as config_content
from backends.wire.storage import configs as configs
from backends.wire.storage import images as images
from backends.wire.storage import secrets as secrets
from backends.wire.storage import volumes as volumes
from backends.wire.swarm import swarm as swarm
from backends.wire.task import tasks as tasks
