"""The changes that are recorded, and their points. A condition takes the state that the procedure has saved."""

from __future__ import annotations

import json
import sys

from backends.change.network.mesh import replace_ingress
from backends.change.transfer.move.state import MovePhase
from backends.demo.make.container import add_container
from backends.demo.make.network import add_local_network
from backends.demo.make.task import endpoint_json
from tests.released.recording import HOME, MANAGER, OTHER, record

OLD, NEW = b"rows", b"more rows"
TABLES = "--mount src=tables,dst=/db"


async def _create_db(swarm):
    swarm.write(OLD)
    await swarm.create("db", f"{TABLES} -e V=1")


async def _create_db_and_app(swarm):
    await _create_db(swarm)
    await swarm.create("app", f"{TABLES},ro")


async def _create_db_and_web(swarm):
    await _create_db(swarm)
    await swarm.create("web", "-p 8080:80")


def _count(swarm, label):
    return sum(swarm.has_label(name, label) for name in ("db", "app"))


def _version(swarm, name):
    return swarm.spec(name).get("TaskTemplate", {}).get("ContainerSpec", {}).get("Env")


def _write_stack(swarm, services, **sections):
    (swarm.folder / "compose.yaml").write_text(json.dumps({"services": services, **sections}))


async def move(swarm):
    await _create_db_and_app(swarm)
    points = {
        "move-stopping": lambda _: _count(swarm, "stopped") == 1,
        "move-staged": lambda _: swarm.staged(OTHER) == ["staged"],
        "move-installed": lambda saved: saved["installed"] and not swarm.staged(OTHER),
        "move-switching": lambda saved: saved["phase"] == MovePhase.SWITCHING and _count(swarm, "pinned") == 1,
        "move-starting": lambda saved: saved["phase"] == MovePhase.STARTING and _count(swarm, "stopped") == 1,
        "move-started": lambda saved: saved["phase"] == MovePhase.STARTING and _count(swarm, "stopped") == 0,
        "move-committed": lambda saved: saved["committed"] and _count(swarm, "held") == 1,
    }
    await swarm.run(f"dnet-tui move db {OTHER}", points=points)


async def failed_move(swarm):
    def is_returning(saved):
        """Also lets the tasks fail that start on the destination."""
        swarm.world.failing[:] = [("nginx", 1, "broken")] * (saved["phase"] == MovePhase.STARTING)
        return saved["phase"] == MovePhase.RETURNING

    await _create_db_and_app(swarm)
    await swarm.run(f"dnet-tui move db {OTHER}", points={"move-returning": is_returning}, fails=True)


async def backup(swarm):
    await _create_db(swarm)
    points = {
        "backup-reading": lambda _: swarm.has_label("db", "stopped"),
        "backup-starting": lambda _: (swarm.folder / "db.tar").exists() and not swarm.has_label("db", "stopped"),
    }
    await swarm.run("dnet-tui backup db db.tar", points=points)


async def restore(swarm):
    await _create_db(swarm)
    await swarm.run("dnet-tui backup --live db db.tar")
    swarm.prefers = HOME
    await swarm.run("docker service update -d --env-add V=2 db")
    swarm.write(NEW)
    points = {
        "restore-staging": lambda _: swarm.staged(HOME) == ["staged"],
        "restore-parked": lambda saved: _version(swarm, "db") == ["V=1"] and not saved["committed"],
        "restore-committed": lambda saved: saved["committed"] and swarm.staged(HOME) == ["verified"],
        "restore-swapping": lambda saved: swarm.staged(HOME) == ["swapped"] and not saved["swapped"],
        "restore-swapped": lambda saved: saved["swapped"] and not swarm.staged(HOME),
    }
    await swarm.run("dnet-tui restore db.tar", points=points)


async def drain(swarm):
    await _create_db_and_web(swarm)
    points = {
        "drain-confined": lambda _: swarm.has_label("db", "confined"),
        "drain-surged": lambda _: swarm.has_label("web", "surge"),
        "drain-emptying": lambda _: swarm.availability(HOME) == "drain",
    }
    await swarm.run(f"dnet-tui drain --local-data wait {HOME}", points=points)
    swarm.capture("drained")
    points = {"activate-starting": lambda _: swarm.availability(HOME) == "active"}
    await swarm.run(f"dnet-tui activate {HOME}", points=points)


async def drain_with_move(swarm):
    await _create_db_and_web(swarm)
    points = {
        "drain-move-staged": lambda _: swarm.staged(OTHER) == ["staged"],
        "drain-move-committed": lambda saved: saved["committed"],
    }
    await swarm.run(f"dnet-tui drain --local-data move {HOME}", points=points)


async def rebalance(swarm):
    await swarm.run(f"docker node update --availability pause {OTHER}")
    await swarm.create("web", "--replicas 4")
    await swarm.run(f"docker node update --availability active {OTHER}")
    await swarm.run("dnet-tui rebalance", points={"rebalance-surged": lambda _: swarm.has_label("web", "surge")})


async def maintain(swarm):
    def at(step, number=0, also=lambda _: True):
        return lambda saved: (saved["step"], saved["at"]) == (step, number) and also(saved)

    await _create_db_and_web(swarm)
    home = swarm.world.hosts[HOME]
    points = {
        "maintain-draining": at("draining", also=lambda _: swarm.has_label("web", "surge")),
        "maintain-running": at("running the command", also=lambda _: home.jobs),
        "maintain-rebooted": at("rebooting", also=lambda _: home.booted),
        "maintain-activating": at("activating", also=lambda _: swarm.availability(HOME) == "active"),
        "maintain-checking": at("checking"),
        "maintain-second-node": at("draining", 1, also=lambda _: swarm.availability(OTHER) == "drain"),
    }
    await swarm.run(f"dnet-tui maintain --local-data wait --run patch --reboot {HOME} {OTHER}", points=points)


async def batch(swarm):
    for name in ("app", "web"):
        await swarm.create(name, "-e V=1")
    lines = [f"docker service update -d --env-add V=2 {name}" for name in ("app", "web")]
    points = {
        "batch-unanswered": lambda _: _version(swarm, "app") == ["V=2"],
        "batch-half": lambda _: swarm.steps()[0] == "done",
    }
    await swarm.run(*lines, points=points)


async def stack(swarm):
    def write(version):
        deploy = {"update_config": {"monitor": "10ms"}, "rollback_config": {"monitor": "10ms"}}
        service = {"image": "nginx", "environment": {"V": version}, "deploy": deploy}
        _write_stack(swarm, dict.fromkeys(("app", "web"), service))

    def is_half_updated(_):
        return ["V=2"] in (_version(swarm, "shop_app"), _version(swarm, "shop_web"))

    line = "docker stack deploy --detach --resolve-image never -c compose.yaml shop"
    write("1")
    await swarm.run(line)
    write("2")
    await swarm.run(line, points={"stack-half": is_half_updated})
    await swarm.run("dnet-tui stop shop")
    swarm.capture("stopped")


async def ingress(swarm):
    await swarm.create("web", "-p 8080:80")
    points = {"ingress-removed": lambda _: not swarm.world.networks}
    line = "docker network create --driver overlay --ingress --subnet 10.9.0.0/24 ingress"
    await swarm.run(line, points=points, as_sequence=replace_ingress)


async def takeover(swarm):
    world, host = swarm.world, swarm.world.hosts[MANAGER]
    project = {"com.docker.compose.project": "shop"}
    network = host.networks[add_local_network(world, host, "shop_default", "172.19.0.0/16", labels=project)]
    swarm.write(OLD, MANAGER, "shop_tables")
    add_container(
        world,
        host,
        "shop-db-1",
        "nginx",
        labels={**project, "com.docker.compose.service": "db"},
        networks={"shop_default": endpoint_json("shop-db-1", network, "172.19.0.2/16", ["db"])},
        network_mode="shop_default",
        mounts=[{"Type": "volume", "Name": "shop_tables", "Source": "", "Destination": "/db", "Mode": "", "RW": True}],
        restart="always",
    )
    _write_stack(swarm, {"db": {"image": "nginx", "volumes": ["tables:/db"]}}, name="shop", volumes={"tables": {}})
    await swarm.run(f"docker node update --availability active {MANAGER}")
    points = {
        "takeover-stopped": lambda _: network["Id"] not in host.networks,
        "takeover-deployed": lambda _: swarm.spec("shop_db"),
    }
    await swarm.run("dnet-tui deploy --resolve-image never --skip-checks --take-over", points=points)


_PROCEDURES = (move, failed_move, backup, restore, drain, drain_with_move, rebalance, maintain)
_COMMANDS = (batch, stack, ingress, takeover)


async def record_all():
    points = {}
    for scenario in (*_PROCEDURES, *_COMMANDS):
        print(f"recording {scenario.__name__}", file=sys.stderr)
        points |= await record(scenario)
    return points
