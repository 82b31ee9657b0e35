"""A simulated swarm with malicious names, labels, errors and log lines.

None of this text may reach a terminal unsanitised.
"""

from __future__ import annotations

from backends.demo.engine_json import swarm_id
from backends.demo.loglines import LOG_KINDS
from backends.demo.make.cluster import add_cluster
from backends.demo.make.container import add_container, task_container
from backends.demo.make.network import add_builtin_networks, add_local_network, add_network
from backends.demo.make.node import add_node
from backends.demo.make.service import add_service, spec
from backends.demo.make.storage import add_config, add_image, add_secret, add_volume
from backends.demo.make.task import add_task, endpoint_json
from backends.demo.profiles import PROFILES, Profile, repository_of
from backends.demo.scenario import Scene
from backends.demo.world import World
from tests.fake.attacks import ATTACKS

LOG_KINDS["hostile"] = (lambda _, n: (1 + n % 2, ATTACKS[n % len(ATTACKS)]), 0.5)
PROFILES.update(
    (repository_of(image), Profile(("sh",), log="hostile"))
    for n, text in enumerate(ATTACKS)
    for image in (f"img{n}{text}:1", f"img{text}")
)


def scene(world: World) -> Scene:
    """Builds a single-manager swarm whose names and labels contain escape sequences and other hostile text."""
    add_cluster(world, "hostile")
    add_node(world, ATTACKS[4] + "mgr", "192.168.7.30", role="manager", leader=True, labels={ATTACKS[0]: ATTACKS[1]})
    host = next(iter(world.hosts.values()))
    host.info["Warnings"] = list(ATTACKS)
    add_network(world, "ingress", "10.0.0.0/24", ingress=True)
    add_builtin_networks(world, host)
    for n, text in enumerate(ATTACKS):
        key = swarm_id(f"network/{n}")
        add_network(world, text or "n", f"10.9.{n}.0/24", attachable=True, options={text: text}, key=key)
        world.networks[key]["Labels"] = {text: text}
        service_spec = spec(
            text,
            f"img{n}{text}:1",
            networks=[(key, [text])],
            env=[f"E{n}={text}"],
            labels={text: text, "com.docker.stack.namespace": text},
            constraints=[text],
            command=[text],
        )
        service = add_service(world, service_spec, age=60.0, key=swarm_id(f"service/{n}"))
        service["UpdateStatus"] = {"State": "paused", "Message": text, "StartedAt": world.stamp(9)}
        task = add_task(world, service, 1, node=host.name, state="running", age=60.0)
        task_container(world, task, since=60.0, health="unhealthy")
        failed = add_task(
            world, service, 1, node=host.name, state="failed", desired="shutdown", error=text, message=text, age=30.0
        )
        task_container(world, failed, state="exited", exit_code=1, error=text, since=30.0)
        container = add_container(
            world,
            host,
            f"by-hand-{n}{text}",
            f"img{text}",
            age=90.0,
            labels={text: text, "com.docker.compose.project": text},
            env=[f"X={text}"],
            networks={text: endpoint_json(str(n), world.networks[key], f"10.9.{n}.9/24", [text])},
        )
        world.emit_container(host, container, f"exec_create: {text}", execID="1")
        add_local_network(world, host, f"local-{n}{text}", f"172.30.{n}.0/24", labels={text: text})
        add_volume(world, host, f"vol-{n}{text}", labels={text: text}, options={text: text})
        add_image(world, host, f"img{n}{text}:1")
        add_config(world, f"conf-{n}{text}", text, labels={text: text})
        add_secret(world, f"secret-{n}{text}", labels={text: text})
    return Scene(world, host.name)
