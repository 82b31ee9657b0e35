"""All decoders in one place. Each takes an Engine API response body and returns ``backends.model`` values.

Decoders preserve the response order, ignore unknown keys, and raise only ``BadResponse``.
"""

from __future__ import annotations

from backends.model.wire.container import containers as containers
from backends.model.wire.detail import container_detail as container_detail
from backends.model.wire.engine import engine_info as engine_info
from backends.model.wire.event import events as events
from backends.model.wire.network import network as network
from backends.model.wire.network import networks as networks
from backends.model.wire.node import nodes as nodes
from backends.model.wire.service import services as services
from backends.model.wire.storage import config_content as config_content
from backends.model.wire.storage import configs as configs
from backends.model.wire.storage import images as images
from backends.model.wire.storage import secrets as secrets
from backends.model.wire.storage import volumes as volumes
from backends.model.wire.swarm import swarm as swarm
from backends.model.wire.task import tasks as tasks
