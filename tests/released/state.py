"""Converts a simulated swarm to JSON and back. Bytes are stored as Latin-1 text."""

from __future__ import annotations

import copy

#: The working directory of the recorded commands. The records name it, so it is the same on every machine.
FOLDER = "/tmp/dnet-tui-released"
#: The boot and PID namespace of the recorded process, and that process. Linux has no PID as high.
PROCESS_TABLE = "00000000-0000-0000-0000-000000000000/1"
PROCESS = f"{PROCESS_TABLE} 5000000"

_SWARM = ("cluster", "nodes", "services", "networks", "configs", "secrets", "secret_data", "index")
_COUNTERS = ("_id_count", "_last_allocated")
_HOST = ("node_id", "containers", "networks", "volumes", "images", "booted", "needs_reboot", "jobs")


def as_text(files):
    return {name: content.decode("latin-1") for name, content in files.items()}


def as_bytes(files):
    return {name: content.encode("latin-1") for name, content in files.items()}


def _dump_host(host):
    return {
        **{name: getattr(host, name) for name in _HOST},
        "data": {source: as_text(files) for source, files in host.data.items()},
        "staged": {folder: [phase, as_text(files)] for folder, (phase, files) in host.staged.items()},
    }


def dump(world):
    """Returns the state of a swarm that has nothing left to carry out. Helper containers end with their client."""
    state = {
        **{name: getattr(world, name) for name in (*_SWARM, *_COUNTERS)},
        "tasks": list(world.tasks.values()),
        "balancers": [[*key, address] for key, address in world.balancers.items()],
        "hosts": {name: _dump_host(host) for name, host in world.hosts.items()},
    }
    return copy.deepcopy(state)


def load(world, state):
    """Replaces the state of a swarm that has hosts of the same names, and no tasks."""
    state = copy.deepcopy(state)
    for name in (*_SWARM, *_COUNTERS):
        setattr(world, name, state[name])
    for task in state["tasks"]:
        world.put_task(task)
    world.balancers = {(network, host): address for network, host, address in state["balancers"]}
    for hostname, saved in state["hosts"].items():
        host = world.hosts[hostname]
        for name in _HOST:
            setattr(host, name, saved[name])
        host.data = {source: as_bytes(files) for source, files in saved["data"].items()}
        host.staged = {folder: (phase, as_bytes(files)) for folder, (phase, files) in saved["staged"].items()}
