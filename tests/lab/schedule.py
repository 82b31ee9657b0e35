"""A pytest plugin that shares the lab tests among the workers of ``--dist loadgroup``.

A worker takes a whole file, because the file's tests share a swarm. It takes only a part of a file that is marked
``batch``. It always runs a file's tests in their order, so the last one may leave the swarm damaged.
"""

from __future__ import annotations

import random
from collections import Counter

import pytest

#: These files run first among their kind, so that no worker is left alone with one of them at the end.
_SLOWEST = [
    "test_plans",
    "test_fixes_walk",
    "test_url_walk",
    "test_platforms_walk",
    "test_relay_service_endings_lab",
    "test_packet_faults_walk",
    "test_firewall_fixes_lab",
    "test_relay_service_firewalls_lab",
    "test_timeline_faults_lab",
    "test_deb_tutorial",
    "test_image",
    "test_roots",
    "test_data_faults_walk",
    "test_interference_walk",
    "test_maintenance_walk",
    "test_network_update_walk",
    "test_why_walk",
    "test_trace_walk",
    "test_relay_service_lab",
    "test_relay_service_commands_lab",
    "test_swarm_walk",
    "test_tutorial_walk",
    "test_recording_lab",
    "test_one_state_lab",
    "test_volume_stream_lab",
    "test_registry_logins_lab",
    "test_takeover_walk",
    "test_left_data_lab",
    "test_rollout_walk",
    "test_lab",
    "test_change_walk",
    "test_mariadb_walk",
    "test_data_walk",
    "test_logs_lab",
    "test_timeline_lab",
    "test_ssh_lab",
    "test_copies_lab",
    "test_one_off_lab",
]
#: The fixtures that give a test the shared swarm. ``target`` requests it while it runs, so pytest does not list it.
_SHARED_LAB = {"_session_lab", "target"}


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--shuffle", type=int, metavar="SEED", help="run the test files in a random order")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if (seed := config.getoption("shuffle")) is not None:
        items.sort(key=lambda item: random.Random(f"{seed} {item.path.name}").random())
    else:
        _sort_lab_files(items)
    if config.getoption("loadgroup", default=False):
        _assign_groups(items)


def _sort_lab_files(items: list[pytest.Item]) -> None:
    """Files that use the shared swarm come last, because it uses CPU time while it waits for the next of them."""
    sharing = {item.path for item in items if _SHARED_LAB.intersection(item.fixturenames)}
    rank = {name: index - len(_SLOWEST) for index, name in enumerate(_SLOWEST)}

    def position(item: pytest.Item) -> tuple[bool, int]:
        if not item.get_closest_marker("lab"):
            return False, 0
        return item.path in sharing, rank.get(item.path.stem, 0)

    items.sort(key=position)


def _assign_groups(items: list[pytest.Item]) -> None:
    tests_seen = Counter()
    for item in items:
        batch = item.get_closest_marker("batch")
        number = tests_seen[item.path] // batch.args[0] if batch else 0
        item.add_marker(pytest.mark.xdist_group(f"{item.path.parent.name}-{item.path.stem}-{number}"))
        if not item.get_closest_marker("skip"):
            tests_seen[item.path] += 1
