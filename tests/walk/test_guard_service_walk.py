"""Without access to a worker, a prune there does not delete the volumes of stopped services."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import pytest

from tests.lab.engine_api import wait_for
from tests.lab.images import DISTROLESS
from tests.lab.lab import Lab
from tests.lab.seed_images import MYSQL, PASSWORD
from tests.walk.data_lab import succeed, swarm

pytestmark = pytest.mark.lab

_COMPOSE = f"""
x-deploy: &deploy {{placement: {{constraints: [node.role==worker]}}, update_config: {{monitor: 1s}}}}
services:
  db: {{image: "{MYSQL}", volumes: [db:/var/lib/mysql], stop_grace_period: 60s, deploy: *deploy}}
  tiny: {{image: "{DISTROLESS}", volumes: [state:/state], stop_signal: SIGKILL, deploy: *deploy}}
volumes: {{db: , state: }}
"""


def sql(lab: Lab, statement: str) -> str:
    worker = lab.nodes["worker1"]
    container = worker.docker("ps", "-q", "--filter=name=shop_db").strip()
    return worker.docker("exec", container, "mariadb", "-N", f"-p{PASSWORD}", "-e", statement, timeout=120)


def pruned(lab: Lab) -> list[str]:
    """Prunes the worker. Returns the volumes that are left."""
    worker = lab.nodes["worker1"]
    worker.docker("container", "prune", "-f")
    for name in worker.docker("volume", "ls", "-q", "--filter=dangling=true").split():
        worker.docker("volume", "rm", name)
    return sorted(name for name in worker.docker("volume", "ls", "-q").split() if name.startswith("shop_"))


def guard_objects(lab: Lab) -> list[str]:
    listings = (lab.manager.docker(kind, "ls", "--format={{.Name}}") for kind in ("service", "config"))
    return [name for listed in listings for name in listed.split() if name.startswith("dnet-tui-guard-")]


def guard_containers(lab: Lab) -> list[str]:
    return sorted(lab.nodes["worker1"].docker("ps", "-q", "--filter=name=dnet-tui-guard-").split())


def test_a_stopped_stack_keeps_its_data_without_access_to_its_node(tmp_path: Path) -> None:
    with swarm("manager1", "worker1", seed=True) as lab:
        # GIVEN a MariaDB, and a service whose image has no sleep, which only the worker may run
        (file := tmp_path / "compose.yaml").write_text(_COMPOSE)
        succeed(lab, "deploy", "--yes", "--resolve-image=never", "-c", str(file), "shop")
        sql(lab, "CREATE DATABASE shop; CREATE TABLE shop.orders SELECT seq FROM shop.seq_1_to_1000")
        lab.nodes["worker1"].stop_sshd()
        # WHEN the stack is stopped without SSH THEN a prune leaves the volumes, and only the docker CLI lists guards
        assert "A prune on" not in succeed(lab, "stop", "--yes", "shop")
        assert pruned(lab) == ["shop_db", "shop_state"]
        assert len(guard_objects(lab)) == 3
        assert "guard" not in succeed(lab, "services") + succeed(lab, "tasks") + succeed(lab, "check")
        # WHEN it starts THEN it has its rows, and the guards are gone
        succeed(lab, "start", "--yes", "shop")
        assert sql(lab, "SELECT COUNT(*) FROM shop.orders").strip() == "1000"
        assert guard_objects(lab) == []
        # WHEN the docker CLI starts it, and it is stopped again THEN the same guards go on running
        succeed(lab, "stop", "--yes", "shop")
        guards = guard_containers(lab)
        lab.manager.docker("stack", "deploy", "--resolve-image=never", "-c", str(file), "shop")
        wait_for(lambda: bool(lab.nodes["worker1"].containers_of("shop_db")), "the database", 60)
        assert "A prune on" not in succeed(lab, "stop", "--yes", "shop")
        assert guard_containers(lab) == guards != []
        # WHEN the docker CLI removes the stopped stack THEN nothing keeps its volumes
        lab.manager.docker("stack", "rm", "shop")
        assert guard_objects(lab) == []
        wait_for(lambda: not pruned(lab), "the removal of the volumes", 60)


@pytest.mark.slow
def test_a_database_keeps_its_data_while_its_network_is_updated_without_access_to_its_node(tmp_path: Path) -> None:
    with swarm("manager1", "worker1", seed=True) as lab, ThreadPoolExecutor() as pool:
        (file := tmp_path / "compose.yaml").write_text(_COMPOSE)
        succeed(lab, "deploy", "--yes", "--resolve-image=never", "-c", str(file), "shop")
        sql(lab, "CREATE DATABASE shop; CREATE TABLE shop.orders SELECT seq FROM shop.seq_1_to_1000")
        lab.nodes["worker1"].stop_sshd()
        # WHEN the worker's volumes are pruned throughout the update
        update = pool.submit(succeed, lab, "update-network", "--yes", "--mtu=1400", "shop_default")
        while not wait([update], timeout=0.5).done:
            lab.nodes["worker1"].docker("container", "prune", "--force")
            lab.nodes["worker1"].docker("volume", "prune", "--force")  # its Docker 20.10 includes named volumes
        # THEN the rows are there, and the guards are gone
        assert "A prune on" not in update.result()
        assert sql(lab, "SELECT COUNT(*) FROM shop.orders").strip() == "1000"
        assert guard_objects(lab) == []
