"""Creates the revisions of the demo's ``shop`` stack.

Each revision is stored as a swarm config. ``backends.change`` normally builds these configs, but it is slow to import,
so this module builds them itself.
"""

from __future__ import annotations

import base64
import zlib

from backends.demo.engine_json import Obj, copied, encode
from backends.demo.make.storage import add_config
from backends.demo.scenes.demo_base import DAY, HOUR
from backends.demo.scenes.demo_services import pinned
from backends.demo.world import World
from backends.model import REVISION_LABEL, STACK_LABEL
from backends.model.own_configs import STATUS_LABEL

#: (seconds ago, user, action, status, tag of web, tag of api, replicas of web), oldest first.
_REVISIONS = (
    (34 * DAY, "ana@manager-1", "deploy", "deployed", "5.0.3", "2.7.3", 4),
    (9 * DAY, "ben@manager-2", "deploy", "deployed", "5.1.0", "2.7.3", 6),
    (3 * DAY + HOUR, "ci@manager-1", "deploy", "failed", "5.1.0", "2.7.4-rc1", 6),
    (3 * DAY, "ci@manager-1", "rollback to 2", "deployed", "5.1.0", "2.7.3", 6),
    (2 * DAY, "ana@manager-1", "deploy", "deployed", "5.1.0", "2.7.4", 6),
)
_DEPENDS_ON = {
    "shop_api": {"shop_postgres": "service_healthy", "shop_redis": "service_started"},
    "shop_web": {"shop_api": "service_started"},
}


def add_revisions(world: World) -> None:
    """Adds the swarm configs that record the past deploys of the demo's ``shop`` stack.

    ``shop_api`` and ``shop_worker`` differ from the last deploy, as if someone had since run ``docker service update``.
    """
    for number, (age, user, action, status, web, api, replicas) in enumerate(_REVISIONS, 1):
        services = _specs(world, {"web": web, "api": api, "worker": "1.9"})
        services["shop_web"]["Mode"]["Replicated"]["Replicas"] = replicas
        command = "dnet-tui deploy shop" if action == "deploy" else "dnet-tui rollback shop 2"
        data = {"format": 1, "user": user, "action": action, "command": command, "services": services}
        labels = {REVISION_LABEL: str(number), STATUS_LABEL: status}
        config = add_config(world, f"dnet-tui.shop.revision-{number}", "", stack="shop", age=age, labels=labels)
        compressed = zlib.compress(encode(data | {"depends_on": _DEPENDS_ON}), wbits=31)  # the gzip format
        config["Spec"]["Data"] = base64.b64encode(compressed).decode()


def _specs(world: World, tags: dict[str, str]) -> Obj:
    specs = {}
    for service in world.services.values():
        if service["Spec"]["Labels"].get(STACK_LABEL) != "shop":
            continue
        spec = copied(service.get("PreviousSpec") or service["Spec"])
        if (name := spec["Name"].removeprefix("shop_")) in tags:
            image = spec["Labels"]["com.docker.stack.image"] = f"shop/{name}:{tags[name]}"
            spec["TaskTemplate"]["ContainerSpec"]["Image"] = pinned(image)
        for attachment in spec["TaskTemplate"]["Networks"]:
            attachment["Target"] = world.networks[attachment["Target"]]["Name"]
        specs[spec["Name"]] = spec
    return specs
