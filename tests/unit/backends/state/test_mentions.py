"""Host names that a service mentions in its environment, command and labels."""

from __future__ import annotations

import pytest

from backends.model import STACK_LABEL, Service, ServiceNetwork, Snapshot
from backends.state.mentions import hosts, mentioned


@pytest.mark.parametrize(
    ("pair", "named"),
    [
        ("CACHE=shop_redis:6379", ["shop_redis"]),
        ("DB=postgres://web:p/w@db:5432/shop", ["db"]),
        ("DSN=root:secret@tcp(db:3306)/shop", ["db"]),
        ("DSN=host=db user=web dbname=shop", ["db"]),
        ("BROKERS=kafka1:9092,kafka2:9092", ["kafka1", "kafka2"]),
        ("SEEDS=PLAINTEXT://kafka1:9092,SSL://kafka2:9093", ["kafka1", "kafka2"]),
        ('NODES=["http://es1:9200","http://es2:9200/web"]', ["es1", "es2"]),
        ("API=shop_api", ["shop_api"]),
        ("POSTGRES_USER=web", []),
        ("POSTGRES_DB=shop", []),
        ("DATA=/srv/web/db", []),
        ("EMPTY=", []),
    ],
)
def test_hosts_are_distinguished_from_users_paths_and_schemes(pair: str, named: list[str]) -> None:
    assert [host.name for host in hosts(Service(id="a", env=(pair,)))] == named


def test_command_and_labels_yield_only_definite_hosts() -> None:
    service = Service(
        id="a",
        args=("worker", "--broker=redis:6379", "--db-host=db", "web"),
        labels={"auth.address": "http://auth/verify", "role": "web", STACK_LABEL: "shop"},
    )
    assert [(host.name, host.port, host.variable) for host in hosts(service)] == [
        ("redis", 6379, "its command"),
        ("db", 0, "its command"),
        ("auth", 0, "auth.address"),
    ]


def test_name_resolves_to_the_nearest_service() -> None:
    # GIVEN two services with the alias "db" in different stacks, one on a shared network, and a service named "db"
    def service(name: str, *networks: str, env: tuple[str, ...] = ()) -> Service:
        stack, _, short = name.rpartition("_")
        on = tuple(ServiceNetwork(target=network, aliases=(short,)) for network in networks)
        return Service(id=name, name=name, labels={STACK_LABEL: stack} if stack else {}, networks=on, env=env)

    env = ("DB_HOST=tasks.DB", "SELF=shop_web:80", "CACHE=other_cache:1")
    services = [service("shop_db", "back"), service("other_db", "front"), service("db"), service("other_cache")]
    web, far = service("shop_web", "front", env=env), service("shop_far", env=env)
    snapshot = Snapshot(services={one.id: one for one in (*services, web, far)})

    # THEN a shared network wins, then the same stack; a full name matches anywhere
    assert [one.service.name for one in mentioned(web, snapshot)] == ["other_db", "other_cache"]
    assert [one.service.name for one in mentioned(far, snapshot)] == ["shop_db", "shop_web", "other_cache"]
