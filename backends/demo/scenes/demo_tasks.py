"""The current and past tasks and containers with which the simulated swarm (``--demo``) starts."""

from __future__ import annotations

from functools import partial
from typing import Any

from backends.demo.engine_json import Obj, hex_id, swarm_id
from backends.demo.make.container import add_container, task_container
from backends.demo.make.storage import add_image
from backends.demo.make.task import add_attachment, add_task, attach, endpoint_json
from backends.demo.scenes.demo_base import DAY, HOUR, MINUTE, WORKER_5_DOWN
from backends.demo.scenes.demo_services import NO_NODE, NO_SUCH_HOST, PERMISSION_DENIED
from backends.demo.world import World

#: (service, slot, node, age, prefix of the task ID) of running tasks. Slot 0 marks a global service's task.
_RUNNING: list[tuple[str, int, str, float, str]] = [
    ("mysql", 1, "worker-1", 12 * DAY, ""),
    ("webapp1", 1, "manager-1", 2 * DAY, ""),
    ("webapp1", 2, "worker-1", 2 * DAY, "o0q7t1x9"),
    ("webapp1", 3, "worker-2", 369.0, ""),
    ("edge_traefik", 0, "manager-1", 41 * DAY, ""),
    ("edge_traefik", 0, "manager-2", 41 * DAY, ""),
    ("edge_traefik", 0, "manager-3", 41 * DAY, "x1l0"),
    ("edge_whoami", 1, "manager-2", 41 * DAY, ""),
    ("edge_whoami", 2, "manager-1", 41 * DAY, ""),
    ("observe_grafana", 1, "manager-3", 20 * DAY, ""),
    ("observe_prometheus", 1, "worker-1", 20 * DAY, ""),
    *(("observe_node-exporter", 0, n, 20 * DAY, "") for n in ("manager-1", "manager-2", "manager-3")),
    *(("observe_node-exporter", 0, n, 20 * DAY, "") for n in ("worker-1", "worker-2", "worker-3")),
    ("shop_postgres", 1, "manager-3", 34 * DAY, ""),
    ("shop_redis", 1, "worker-3", 369.0, "v7ra"),
    ("shop_web", 1, "worker-1", 9 * DAY, ""),
    ("shop_web", 2, "worker-2", 369.0, "9d3m"),
    ("shop_web", 3, "worker-3", 9 * DAY, ""),
    ("shop_web", 4, "worker-3", 76.0, "1p7c"),
    ("shop_web", 5, "worker-1", 369.0, "0kq8"),
    ("shop_web", 6, "worker-2", 9 * DAY, ""),
]
#: (service, slot) of the tasks that are still listed as running on worker-5, which is down and so cannot stop them.
_LOST = [("observe_node-exporter", 0), ("shop_web", 2), ("shop_web", 5), ("webapp1", 3)]
_FIXED = {("webapp1", 1): "10.0.9.5", ("webapp1", 2): "10.0.9.6", ("webapp1", 3): "10.0.9.8", ("mysql", 1): "10.0.9.4"}
#: Default desired state for each task state. For states that are not listed, it is ``running``.
_DESIRED = {"ready": "ready", "complete": "complete", "shutdown": "shutdown", "failed": "shutdown"}
_WORKER_PAST = [
    (3, "worker-1", 26.0, "m0qd7781aa0c"),
    (2, "worker-3", 31.0, "77ab3f0c1e9d"),
    (4, "worker-3", 33.0, "b20c9ee4107f"),
    (3, "worker-1", 49.0, "c81x00b7d2f4"),
    (2, "worker-2", 55.0, "5d1f7a90c3be"),
    (4, "worker-1", 58.0, "0e44c1a7f9d8"),
    *((2 + n % 3, f"worker-{1 + n % 3}", 70.0 + 40 * n, "") for n in range(9)),
]


def populate(world: World) -> None:
    """Adds tasks, their containers, standalone containers and each host's images to the simulated swarm."""
    overlay_id = world.find("network", "myoverlaynetwork")["Id"]
    for name, slot, node, age, head in _RUNNING:
        fixed = {overlay_id: _FIXED[name, slot]} if (name, slot) in _FIXED else {}
        key = swarm_id(f"task/{name}/{slot}/{node}", head)
        task = _task(world, name, slot, node, "running", age + 2, since=age, addresses=fixed, key=key)
        task_container(world, task, since=age, key=hex_id(f"box/{key}", "0b9d33f1" if head == "o0q7t1x9" else ""))
    for name, slot in _LOST:
        key = swarm_id(f"lost/{name}/{slot}")
        task = _task(world, name, slot, "worker-5", "running", 9 * DAY, desired="shutdown", key=key)
        task_container(world, task, since=9 * DAY)
        _keep_to_metrics(world, task)
    left = _task(world, "shop_redis", 1, "worker-1", "shutdown", 9 * DAY, since=371.0, key=swarm_id("left/shop_redis"))
    task_container(world, left, state="exited", since=371.0)
    _task(world, "observe_loki", 1, "", "pending", 368.0, error=NO_NODE)
    key = swarm_id("lost/observe_loki/1")
    _task(world, "observe_loki", 1, "worker-5", "shutdown", 20 * DAY, since=WORKER_5_DOWN, key=key)
    done = _task(world, "backup-nightly", 1, "manager-2", "complete", 9.5 * HOUR, since=9.4 * HOUR)
    done["JobIteration"] = {"Index": 31}
    task_container(world, done, state="exited", since=9.4 * HOUR)
    _api(world)
    _worker(world)
    _standalone_containers(world)
    for host in world.hosts.values():
        for image in sorted({c["Config"]["Image"].partition("@")[0] for c in host.containers.values()}):
            add_image(world, host, image, mebibytes=40 + len(image) * 9)
        add_image(world, host, "", mebibytes=212, age=9 * DAY)


def _keep_to_metrics(world: World, task: Obj) -> None:
    """Detaches a task from all networks except ``observe_metrics``.

    The task is on the demo's failed node, ``worker-5``. That node's load balancers on the other networks are removed
    too.
    """
    metrics = world.find("network", "observe_metrics")["Id"]
    task["NetworksAttachments"] = [a for a in task["NetworksAttachments"] if a["Network"]["ID"] == metrics]
    for network, host in list(world.balancers):
        if host == "worker-5" and network != metrics:
            del world.balancers[network, host]


def _task(world: World, service: str, slot: int, node: str, state: str, age: float, **options: Any) -> Obj:
    """Adds a task to the service named ``service``. ``options`` are passed on to ``add_task``."""
    options.setdefault("desired", _DESIRED.get(state, "running"))
    return add_task(world, world.find("service", service), slot, node=node, state=state, age=age, **options)


def _api(world: World) -> None:
    service = world.find("service", "shop_api")
    old, add = service["PreviousSpec"]["TaskTemplate"], partial(_task, world, "shop_api")
    for slot, node, age in ((1, "worker-1", 31.0), (2, "worker-2", 22.0), (3, "manager-2", 13.0)):
        task_container(world, add(slot, node, "running", age + 6, since=age), since=age + 3)
        past = add(slot, node, "shutdown", 34 * DAY, since=age, spec=old)
        past["NetworksAttachments"] = attach(world, service, node, {})
    for slot, node in ((4, "worker-3"), (5, "manager-3"), (6, "worker-1"), (7, "worker-2"), (8, "manager-1")):
        task_container(world, add(slot, node, "running", 34 * DAY, spec=old), since=34 * DAY)
    key = swarm_id("task/shop_api/4/first", "r81n")
    failed = add(4, "worker-3", "failed", 18.0, since=12.0, error=NO_SUCH_HOST, key=key)
    key = hex_id("api4", "5ab0c7719e24")
    task_container(world, failed, state="exited", exit_code=1, since=12.0, health="unhealthy", key=key)
    again = add(4, "worker-2", "starting", 7.0, since=2.0, key=swarm_id("task/shop_api/4/again", "k2v9"))
    task_container(world, again, since=6.0, health="healthy")


def _worker(world: World) -> None:
    old, add = (
        world.find("service", "shop_worker")["PreviousSpec"]["TaskTemplate"],
        partial(_task, world, "shop_worker"),
    )
    add_failed_container = partial(task_container, world, state="exited", exit_code=126, error=PERMISSION_DENIED)
    first = add(1, "worker-2", "running", 34 * DAY, spec=old)
    task_container(world, first, since=34 * DAY, key=hex_id("worker1", "9f2c81d07a44"))
    add(2, "worker-3", "starting", 8.0, since=3.0)
    key = swarm_id("task/worker/3", "c3b1e09d5512qk7w9m2r0fzt4")
    bad = add(3, "worker-1", "failed", 18.0, since=12.0, desired="running", error=PERMISSION_DENIED, key=key)
    add_failed_container(bad, since=12.0, key=hex_id("worker3", "c3b1e09d5512"))
    add(4, "worker-3", "ready", 2.0)
    for slot, node, ago, head in _WORKER_PAST:
        key = swarm_id(f"past/{slot}/{ago}", head)
        add_failed_container(add(slot, node, "failed", ago + 7, since=ago, error=PERMISSION_DENIED, key=key), since=ago)
    for slot, node in ((1, "worker-2"), (2, "worker-3")):
        add(slot, node, "shutdown", 60 * DAY, since=34 * DAY, spec=old)


def _standalone_containers(world: World) -> None:
    """Adds the demo's standalone containers.

    Most run on ``manager-1``, because the demo connects to that node and an engine lists only its own containers.
    """
    metrics = world.find("network", "observe_metrics")
    node = "manager-1"
    for name, image in (
        ("pushgateway", "prom/pushgateway:v1.9.0"),
        ("blackbox-exporter", "prom/blackbox-exporter:v0.25.0"),
        ("snmp-exporter", "prom/snmp-exporter:v0.26.0"),
        ("statsd-exporter", "prom/statsd-exporter:v0.27.1"),
        ("mysqld-exporter", "prom/mysqld-exporter:v0.15.1"),
        ("redis-exporter", "oliver006/redis_exporter:v1.62.0"),
        ("postgres-exporter", "prom/postgres-exporter:v0.15.0"),
    ):
        address = world.address(metrics["Id"]) or ""
        endpoint = endpoint_json(f"{node}/{name}", metrics, address, [name])
        container = add_container(
            world,
            world.hosts[node],
            name,
            image,
            age=19 * DAY,
            networks={"observe_metrics": endpoint},
            restart="unless-stopped",
            network_mode="observe_metrics",
        )
        add_attachment(world, container["Id"], metrics["Id"], node, address)
    _local(world, "manager-2", "adminer", "adminer:4.8.1", 9 * DAY, 4, port=8080)
    _local(world, "manager-1", "registry-cache", "registry:2.8.3", 41 * DAY, 2, port=5000)
    _local(world, "manager-1", "cert-watcher", "gcr.io/distroless/static:nonroot", 5 * DAY, 3)
    _local(world, "manager-1", "toolbox", "busybox:1.36", 3 * HOUR, 4)
    _local(world, "manager-1", "old-migrate", "shop/api:2.7.4", 34 * DAY, 0, code=1)
    _local(world, "manager-1", "debug-dns", "busybox:1.36", 2 * DAY, 0, code=0)
    _local(world, "manager-1", "load-test", "shop/loadtest:0.3", 9 * HOUR, 0, code=137)
    _local(world, "worker-1", "report-db", "postgres:16.4", 12 * DAY, 0, code=0, network="report_default")
    _local(world, "worker-3", "ci_runner", "shop/ci:1.0", 4 * MINUTE, 2)


def _local(
    world: World,
    node: str,
    name: str,
    image: str,
    age: float,
    last: int,
    *,
    port: int = 0,
    code: int | None = None,
    network: str = "bridge",
) -> None:
    """Adds a standalone container to the host ``node``.

    ``last`` is the last octet of its bridge address. If ``code`` is given, the container has exited with that code.
    """
    host = world.hosts[node]
    endpoint = endpoint_json(f"{node}/{name}", world.find_network(host, network), f"172.17.0.{last}/16" if last else "")
    add_container(
        world,
        host,
        name,
        image,
        age=age,
        networks={network: endpoint},
        state="running" if code is None else "exited",
        exit_code=code or 0,
        ports={f"{port}/tcp": [{"HostIp": "0.0.0.0", "HostPort": str(port)}]} if port else {},
        restart="unless-stopped" if code is None else "no",
        network_mode=network,
        labels={"com.docker.compose.project": "report"} if network != "bridge" else {},
    )
