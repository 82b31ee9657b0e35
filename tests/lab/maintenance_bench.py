"""Counts the requests that fail while nodes are maintained: ``python -m tests.lab.maintenance_bench [--ipvs]``.

A client on its own node sends 20 requests per second to each service, without retries. Each server has a health
check, starts in 3 s and stops gracefully. Without ``--ipvs``, every other node is also rebooted, as far as the lab can.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import time

from tests.lab import lab as labs
from tests.lab.engine_api import wait_for
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.spec import REPOSITORY, SWARM_OF_THREE, LabSpec, NodeSpec

PYTHON = [f"--mount=type=bind,src={path},dst={path},readonly" for path in ("/usr", "/lib", "/lib64")]
_APART = "--constraint=node.hostname!=client"
#: In User Mode Linux, the probe starts too slowly.
_PROGRAM = """
import dnet_tui, backends.nodes.node_program as program, backends.nodes.probe.probes as probes
program._START_TIMEOUT = probes._PING_TIMEOUT = 120
raise SystemExit(dnet_tui.main())
"""
SERVER = r"""
import asyncio, contextlib, signal
stopping = asyncio.Event()
async def serve(reader, writer):
    with contextlib.closing(writer), contextlib.suppress(OSError, EOFError):
        while await reader.readuntil(b"\r\n\r\n"):
            mode = b"close" if stopping.is_set() else b"keep-alive"
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: " + mode + b"\r\n\r\n")
async def main():
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopping.set)
    await asyncio.sleep(3)
    await asyncio.start_server(serve, "0.0.0.0", 80)
    open("/ready", "w").close()
    await stopping.wait()
    await asyncio.sleep(1)
asyncio.run(main())
"""
#: Takes targets such as ``web:80:new`` or ``web:80:kept``, and prints their counts on SIGTERM. Like common HTTP
#: libraries, it drops an idle connection that the server has closed.
CLIENT = r"""
import asyncio, json, signal, sys, time
counts, idle = {target: [0, []] for target in sys.argv[1:]}, {target: [] for target in sys.argv[1:]}
async def request(target):
    host, port, mode = target.split(":")
    counts[target][0] += 1
    idle[target] = [pair for pair in idle[target] if not pair[0].at_eof()]
    try:
        async with asyncio.timeout(10):
            reader, writer = idle[target].pop() if idle[target] else await asyncio.open_connection(host, port, family=2)
            is_postgres = port == "5432"  # it answers a request for SSL with one letter
            writer.write(bytes.fromhex("0000000804d2162f") if is_postgres else b"GET / HTTP/1.1\r\nHost: b\r\n\r\n")
            head = await reader.readuntil(b"N" if is_postgres else b"\r\n\r\n")
        idle[target].append((reader, writer)) if mode == "kept" and b"keep-alive" in head else writer.close()
    except Exception as error:
        counts[target][1].append(time.strftime("%M:%S ") + repr(error))
async def main():
    stopping, due = asyncio.Event(), time.monotonic()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopping.set)
    async with asyncio.TaskGroup() as group:
        while not stopping.is_set():
            await asyncio.sleep((due := due + 0.05) - time.monotonic())
            for target in counts:
                group.create_task(request(target))
asyncio.run(main())
print(json.dumps(counts))
"""


def dnet_tui(lab: Lab, *args: str) -> int:
    environment = {"XDG_STATE_HOME": "/run/state"}
    command = lab.manager.enter([sys.executable, "-c", _PROGRAM, *args], cwd=REPOSITORY, environment=environment)
    return subprocess.run(command, stdin=subprocess.DEVNULL, stdout=sys.stderr, check=False).returncode


def _settle(lab: Lab) -> None:
    def is_up() -> bool:
        tasks = [task for task in lab.manager.api("GET", "/tasks") if task.get("ServiceID")]
        running = [task["DesiredState"] for task in tasks if task["Status"]["State"] == "running"]
        return running == ["running"] * 4

    wait_for(is_up, "the services", 600)
    time.sleep(3)


def _maintain(lab: Lab, names: list[str], *, reboots: bool) -> None:
    code = dnet_tui(lab, "maintain", "--yes", "--timeout=120", "--run=true", *["--reboot"] * reboots, *names)
    if code == 3:  # it has rebooted its own node
        time.sleep(10)
        lab.manager.wait_engine()
        code = dnet_tui(lab, "recover", "finish", "--yes", "--timeout=120")
    assert code == 0


def _drain(lab: Lab, names: list[str]) -> None:
    for name in names:
        lab.manager.docker("node", "update", "--availability=drain", name)
        time.sleep(2)
        _settle(lab)
        lab.manager.docker("node", "update", "--availability=active", name)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--ipvs", action="store_true", help="use virtual IPs and the routing mesh; needs IPVS")
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--drains", type=int, default=1, help="runs with docker's own drain")
    parser.add_argument("--lab", help="the name of a running lab; its manager has the client, and is not rebooted")
    options = parser.parse_args()
    spec = LabSpec(f"maintain-{os.getpid()}", (*SWARM_OF_THREE, NodeSpec("client")), sample=False)
    lab = labs.attach(options.lab) if options.lab else labs.up(spec, owner=os.getpid())
    if lab is None:
        parser.error(f"no lab named {options.lab} is running")
    try:
        _measure(lab, options)
    finally:
        if not options.lab:
            lab.down()


def _measure(lab: Lab, options: argparse.Namespace) -> None:
    docker, client = lab.manager.docker, lab.nodes.get("client", lab.manager)
    names = [node.name for node in lab.engines if node.name != "client"]
    reboots = client is not lab.manager
    if reboots:
        for name in names:
            lab.nodes[name].add_reboot()
    docker("network", "create", "--driver=overlay", "--attachable", "bench")
    targets = []
    for name, count in (("one", 1), ("three", 3)):
        endpoint = f"--publish={8000 + count}:80" if options.ipvs else "--endpoint-mode=dnsrr"
        health = (
            "--health-cmd=test -e /ready",
            f"--health-interval={5 if options.ipvs else 1}s",
            "--health-retries=99",
        )
        flags = (f"--name={name}", f"--replicas={count}", "--network=bench", endpoint, *health, *PYTHON)
        docker("service", "create", "-d", "--no-resolve-image", _APART, *flags, BOX, "/usr/bin/python3", "-c", SERVER)
        places = [f"{name}:80"]
        if options.ipvs:  # the last virtual IP is that on bench
            virtual = lab.manager.api("GET", f"/services/{name}")["Endpoint"]["VirtualIPs"][-1]["Addr"].split("/")[0]
            places = [f"{virtual}:80", f"{client.address}:{8000 + count}"]
        targets += [f"{place}:{mode}" for place in places for mode in ("new", "kept")]
    for run in range(options.runs + options.drains):
        _settle(lab)
        flags = ("--name=client", "--network=bench", *PYTHON)
        client.docker(
            "run", "-d", *flags, BOX, "/usr/bin/python3", "-c", f"import time; time.sleep(5){CLIENT}", *targets
        )
        time.sleep(8)
        started, is_ours = time.monotonic(), run < options.runs
        _maintain(lab, names, reboots=reboots) if is_ours else _drain(lab, names)
        client.docker("stop", "-t", "60", "client")
        print(f"{'dnet-tui maintain' if is_ours else 'docker drain'}, {time.monotonic() - started:.0f} s")
        for target, (sent, failed) in json.loads(client.docker("logs", "client")).items():
            print(f"  {target}: {len(failed)} of {sent} failed", *failed[:1], *failed[1:][-1:], flush=True)
        client.docker("rm", "client")


if __name__ == "__main__":
    main()
