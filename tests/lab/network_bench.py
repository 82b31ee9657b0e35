"""Counts the requests that fail while an overlay's MTU and subnet change: ``python -m tests.lab.network_bench``.

A container on the overlay opens 20 connections per second to each service, by name and without retries. A service does
the same to ``web``, which has two replicas with health checks. ``db`` is one PostgreSQL. For comparison, the docker CLI
restarts ``web`` as often as the procedure does, and then removes the stack and deploys it again.
"""

from __future__ import annotations

import argparse
import json
import os
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path

from tests.lab import lab as labs
from tests.lab.engine_api import wait_for
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.maintenance_bench import CLIENT, PYTHON, SERVER, dnet_tui
from tests.lab.network_stack import MTU, NETWORK, STACK, NetworkStack, load_images
from tests.lab.spec import SWARM_OF_THREE, LabSpec

_PORT = 8002
_WEB = "web:80:new"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--ipvs", action="store_true", help="use virtual IPs and the routing mesh; needs IPVS")
    parser.add_argument("--lab", help="the name of a running lab")
    parser.add_argument("--images", type=Path, help="the databases' archive, for a machine that cannot build it")
    options = parser.parse_args()
    spec = LabSpec(f"network-{os.getpid()}", SWARM_OF_THREE, sample=False)
    lab = labs.attach(options.lab) if options.lab else labs.up(spec, owner=os.getpid())
    if lab is None:
        parser.error(f"no lab named {options.lab} is running")
    try:
        load_images(lab, options.images)
        with tempfile.TemporaryDirectory(dir="/dev/shm") as witness:
            _measure(lab, Path(witness), has_ipvs=options.ipvs)
    finally:
        if not options.lab:
            lab.down()


def _measure(lab: Lab, witness: Path, *, has_ipvs: bool) -> None:
    web = {
        "command": ["/usr/bin/python3", "-c", SERVER],
        "volumes": [f"{path}:{path}:ro" for path in ("/usr", "/lib", "/lib64")],
        "healthcheck": {"test": "test -e /ready", "interval": "5s" if has_ipvs else "1s", "retries": 99},
        "ports": [f"{_PORT}:80"] if has_ipvs else [],
    }
    stack = NetworkStack(lab, witness, web, ("web", "db") if has_ipvs else ())
    # In User Mode Linux, PostgreSQL cannot start 20 processes per second.
    targets = [_WEB, f"{lab.manager.address}:{_PORT}:new" if has_ipvs else "db:5432:new"]
    stack.deploy()

    def update(*flags: str) -> None:
        assert dnet_tui(lab, "update-network", "--yes", "--timeout=120", *flags, NETWORK) == 0

    def restart() -> None:
        for _ in range(4):
            lab.manager.docker("service", "update", "--quiet", "--force", f"{STACK}_web", timeout=600)

    def redeploy() -> None:
        lab.manager.docker("network", "disconnect", NETWORK, "client")
        stack.remove(600)
        stack.deploy(driver_opts={MTU: "1300"})
        lab.manager.docker("network", "connect", NETWORK, "client")
        stack.wait_until_up(600)

    _count("update-network --mtu", lambda: update("--mtu=1400"), stack, targets)
    _count("update-network --subnet", lambda: update("--subnet=10.77.0.0/24"), stack, targets)
    _count("docker service update --force, 4 times", restart, stack, targets)
    _count("docker stack rm, then deploy", redeploy, stack, targets, with_service=False)  # it would keep the network
    stack.remove(600)


def _count(
    title: str, change: Callable[[], None], stack: NetworkStack, targets: list[str], *, with_service: bool = True
) -> None:
    docker = stack.lab.manager.docker
    stack.wait_until_up(600)
    time.sleep(10)
    if with_service:
        _start_calling_service(stack)
    client = ("/usr/bin/python3", "-c", CLIENT, *targets)
    docker("run", "-d", "--name=client", f"--network={NETWORK}", *PYTHON, BOX, *client)
    time.sleep(8)
    started = time.monotonic()
    change()
    seconds = time.monotonic() - started
    time.sleep(5)
    docker("stop", "-t", "60", "client")
    print(f"{title}, {seconds:.0f} s")
    for target, (sent, failed) in json.loads(docker("logs", "client")).items():
        _report(f"container to {target}", sent, failed)
    docker("rm", "client")
    if with_service:
        _report(f"service to {_WEB}", *_stop_calling_service(stack))


def _start_calling_service(stack: NetworkStack) -> None:
    """Each of its tasks writes its counts to a file when it is stopped."""
    flags = [
        f"--network={NETWORK}",
        f"--env=TARGET={_WEB}",
        f"--mount=type=bind,src={stack.witness},dst=/witness",
        "--label=dnet-tui.disposable=/witness",
        "--update-order=start-first",
        "--update-monitor=1s",
        "--stop-grace-period=60s",
    ]
    command = ["sh", "-c", 'exec /usr/bin/python3 -c "$0" $TARGET >/witness/caller-$HOSTNAME.json', CLIENT]
    create = ("service", "create", "--quiet", "--no-resolve-image", "--name=caller")
    stack.lab.manager.docker(*create, *flags, *PYTHON, BOX, *command, timeout=600)


def _stop_calling_service(stack: NetworkStack) -> tuple[int, list[str]]:
    stack.lab.manager.docker("service", "rm", "caller")
    files = list(stack.witness.glob("caller-*.json"))
    wait_for(lambda: all(file.stat().st_size for file in files), "the counts of the calling service", 120)
    counts = [json.loads(file.read_text())[_WEB] for file in files]
    for file in files:
        file.unlink()
    return sum(sent for sent, _ in counts), sorted(failure for _, failed in counts for failure in failed)


def _report(path: str, sent: int, failed: list[str]) -> None:
    print(f"  {path}: {len(failed)} of {sent} failed", flush=True)
    for failure, count in Counter(failed).items():
        print(f"    {count} at {failure}", flush=True)


if __name__ == "__main__":
    main()
