"""A real MariaDB under writes is moved, backed up, and restored into a new swarm."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.lab.engine_api import wait_for
from tests.lab.lab import Lab
from tests.lab.seed_images import MYSQL, PASSWORD
from tests.walk.data_lab import finish, running, start, succeed, swarm

pytestmark = pytest.mark.lab

_SECRET = "never-in-a-backup"
#: Logs the ID of each row that the database has acknowledged. A client for each row would keep a core busy.
_WRITER = f"""\
trap 'exit 0' TERM
while :; do
  for _ in {{1..40}}; do
    echo 'INSERT INTO orders (body) VALUES (REPEAT(UUID(), 50)); SELECT LAST_INSERT_ID(); DO SLEEP(0.05);'
  done | mariadb -N --unbuffered --skip-reconnect -h db -p{PASSWORD} --connect-timeout 2 shop 2>/dev/null || sleep 0.5
done
"""
_STACK = f"""\
version: "3.8"
services:
  db:
    image: {MYSQL}
    volumes: [data:/var/lib/mysql]
    secrets: [token]
    stop_grace_period: 60s
    deploy: {{endpoint_mode: dnsrr, placement: {{constraints: [node.hostname==old-a]}}}}
  writer:
    image: {MYSQL}
    command: [bash, /writer]
    configs: [writer]
    healthcheck: {{disable: true}}
    deploy: {{placement: {{constraints: [node.role==manager]}}}}
volumes: {{data: {{}}}}
configs: {{writer: {{file: writer.sh}}}}
secrets: {{token: {{external: true}}}}
"""
_SCHEMA = """CREATE DATABASE shop; USE shop;
CREATE TABLE items (id INT PRIMARY KEY, body TEXT) SELECT seq AS id, REPEAT(SHA1(seq), 25) AS body FROM seq_1_to_50000;
CREATE TABLE orders (id INT PRIMARY KEY AUTO_INCREMENT, body TEXT)"""


def sql(lab: Lab, statement: str) -> str:
    node, container = running(lab, "shop_db")
    return node.docker("exec", container, "mariadb", "-N", f"-p{PASSWORD}", "-e", statement, timeout=180)


def acknowledged(lab: Lab) -> list[int]:
    """Waits for ten more writes, and returns the IDs of all."""
    node, container = running(lab, "shop_writer")
    count = len(node.docker("logs", container).split())
    wait_for(lambda: len(node.docker("logs", container).split()) >= count + 10, "more writes", 120)
    return [int(id) for id in node.docker("logs", container).split()]


def checksums(lab: Lab, last_order: int) -> str:
    assert sql(lab, "CHECK TABLE shop.items, shop.orders EXTENDED").count("status\tOK") == 2
    copy = f"CREATE TEMPORARY TABLE earlier SELECT * FROM orders WHERE id <= {last_order}"
    return sql(lab, f"USE shop; {copy}; CHECKSUM TABLE items, earlier EXTENDED")


def test_a_database_survives_a_move_and_the_loss_of_its_swarm(tmp_path: Path) -> None:
    (tmp_path / "writer.sh").write_text(_WRITER)
    (tmp_path / "stack.yml").write_text(_STACK)
    backup = tmp_path / "shop.tar"
    with swarm("old-manager", "old-a", "old-b", seed=True) as lab:
        # GIVEN a database that a client keeps writing to
        lab.manager.docker("secret", "create", "token", "-", stdin=_SECRET)
        lab.manager.docker("stack", "deploy", "--resolve-image=never", "-c", f"{tmp_path}/stack.yml", "shop")
        sql(lab, _SCHEMA)
        last = acknowledged(lab)[-1]
        before = checksums(lab, last)
        # WHEN it is moved THEN it has the same tables on the other node
        succeed(lab, "move", "--yes", "shop_db", "old-b")
        assert running(lab, "shop_db")[0].name == "old-b"
        assert checksums(lab, last) == before
        # WHEN the stack is backed up THEN writes continue, and none was lost in either step
        last = acknowledged(lab)[-1]
        before = checksums(lab, last)
        succeed(lab, "backup", "--yes", "shop", str(backup))
        ids = acknowledged(lab)
        assert len(set(ids)) == len(ids)
        assert set(ids) <= {int(id) for id in sql(lab, "SELECT id FROM shop.orders").split()}
    assert backup.stat().st_mode & 0o777 == 0o600
    assert _SECRET.encode() not in backup.read_bytes()
    with swarm("new-manager", "new-a", seed=True) as lab:
        # WHEN it is restored into a new swarm THEN the secret is needed first
        code, output = finish(start(lab, "restore", "--yes", str(backup)))
        assert code != 0
        assert "token" in output
        lab.manager.docker("secret", "create", "token", "-", stdin=_SECRET)
        succeed(lab, "restore", "--yes", str(backup))
        # and then the tables are the same, and the client reaches them
        assert checksums(lab, last) == before
        assert acknowledged(lab)[0] > last
