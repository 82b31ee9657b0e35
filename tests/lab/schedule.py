"""A pytest plugin that shares the lab tests among the workers of ``--dist loadgroup``.

A worker takes a whole file, because the file's tests share a swarm. It takes only a part of a file that is marked
``batch``. It always runs a file's tests in their order, so the last one may leave the swarm damaged.
"""

from __future__ import annotations

import random
from collections import Counter

import pytest

#: These files run first, so that no worker is left alone with one of them at the end. Those with a swarm of their own
#: come before those with the shared one, which would use CPU time while it waits for the next file.
_SLOWEST = [
    "test_plans",
    "test_fixes_walk",
    "test_url_walk",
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


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--shuffle", type=int, metavar="SEED", help="run the test files in a random order")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if (seed := config.getoption("shuffle")) is not None:
        items.sort(key=lambda item: random.Random(f"{seed} {item.path.name}").random())
    else:
        rank = {name: index - len(_SLOWEST) for index, name in enumerate(_SLOWEST)}
        items.sort(key=lambda item: rank.get(item.path.stem, 0) if item.get_closest_marker("lab") else 0)
    if config.getoption("loadgroup", default=False):
        _assign_groups(items)


def _assign_groups(items: list[pytest.Item]) -> None:
    tests_seen = Counter()
    for item in items:
        batch = item.get_closest_marker("batch")
        number = tests_seen[item.path] // batch.args[0] if batch else 0
        item.add_marker(pytest.mark.xdist_group(f"{item.path.parent.name}-{item.path.stem}-{number}"))
        if not item.get_closest_marker("skip"):
            tests_seen[item.path] += 1
