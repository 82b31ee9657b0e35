"""Checks a suggested fix on a real swarm: inject, trace, run the fix, trace again.

The scripts have the functions and variables of ``packet_faults``. `serve NAME NODE OPTIONS` creates a service and waits
for its task, and `box NAME OPTIONS` starts a container. `balancer CMD` runs in the load balancer of the network `back`,
and `mesh CMD` in that of the routing mesh. `gossip ACTION QUERY` edits the service records of `back` through the node's
network diagnostic server, and `record NAME` prints a task's key there.

What a case creates has a name that starts with `x`.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import NamedTuple

from tests.evidence.plugin import diagnose, discard_last
from tests.lab import engines, firewalls
from tests.lab import lab as labs
from tests.lab.fixtures import require_lab
from tests.lab.spec import LabSpec
from tests.walk.packet_faults import FUNCTIONS, OUT, M, W
from tests.walk.packet_lab import NODES, Bench
from tests.walk.test_headless_walk import objects

_FUNCTIONS = """
create() { docker service create -d --no-resolve-image --stop-grace-period=0s --update-monitor=1s "$@"; }
has() { until docker service ps --no-trunc $1 | grep -q "$2"; do sleep $((SECONDS / 5)).2; done; }
serve() { create --name $1 --constraint node.hostname==$2 "${@:3}"; has $1 Running.*Running; }
app() { create --name xapp --restart-delay 2s --constraint node.hostname==worker1 "$@"; }
derive() {
  docker run --name xbuild --network none $BOX sh -ec "$2"
  docker commit -c "${3:-CMD [\\"sleep\\", \\"999\\"]}" xbuild $1; docker rm xbuild
}
box() { name=$1; shift; docker run -d --name $name "$@" $BOX; }
balancer() { nsenter --net=/run/docker/netns/lb_$(docker network inspect -f '{{.Id}}' back | cut -c-9) "$@"; }
mesh() { nsenter --net=/run/docker/netns/ingress_sbox "$@"; }
mark() {
  vip=$(docker service inspect -f '{{range .Endpoint.VirtualIPs}}{{.Addr}}{{end}}' $1)
  echo $(($(balancer iptables -t mangle -S | sed -n "s|.* -d ${vip%/*}/32 .*mark \\(0x[0-9a-f]*\\).*|\\1|p")))
}
gossip() {
  if ! ss -lnt | grep -q :2000; then
    echo '{"network-diagnostic-port": 2000}' >/etc/docker/daemon.json; kill -HUP $(cat /run/docker.pid)
    until ss -lnt | grep -q :2000; do sleep 0.2; done; rm /etc/docker/daemon.json
  fi
  network=$(docker network inspect -f '{{.Id}}' back)
  busybox wget -qO- "http://127.0.0.1:2000/$1?json&tname=endpoint_table&nid=$network&$2"
}
record() { docker inspect -f '{{.NetworkSettings.Networks.back.EndpointID}}' $(id_of $1); }
address() { docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' $(id_of $1); }
"""
CLEAN_UP = """
docker service ls --format '{{.Name}}' | grep ^x | xargs -r docker service rm
docker ps -aq -f name=^x | xargs -r docker rm -f
for try in $(seq 50); do
  networks=$(docker network ls --format '{{.Name}}' | grep -E '^(0-)?x|^shared')
  [ -n "$networks" ] || break
  docker network rm $networks; sleep 0.2
done
"""
IPVS_TABLE, PYTHON = "/proc/net/ip_vs", "/usr/bin/python3"
#: The options that lend this machine's Python to a service.
WITH_PYTHON = " ".join(f"--mount type=bind,src={path},dst={path},ro" for path in (PYTHON, "/lib", "/lib64", "/usr/lib"))
#: Seconds for a script or a fix to run, and to take effect. An update waits a minute for a task that never got a node.
_FIXING, _SETTLING = 240, 150


class FixCase(NamedTuple):
    """`inject` and `undo` alternate between nodes and their scripts. A script without a node runs on the manager."""

    ends: str
    inject: str | tuple[str, ...]
    cause: str
    fix: str
    """Text that the fix must contain."""
    undo: str | tuple[str, ...] = ""
    values: tuple[tuple[str, str], ...] = ()
    """What the user puts in the place of placeholders."""
    by_doctor: bool = False
    """True if the fix is the doctor's. It must end that finding too."""
    pause: float = 0.0
    """Seconds after the fix within which the fault would come back."""
    proof: str = ""
    """A script that must succeed after the fix."""


def stale_record(options: str = "") -> tuple[str, ...]:
    """Returns the steps after which the worker still announces a task of `xdb` that has been replaced."""
    escape = 's/.*"value":"\\([^"]*\\).*/\\1/; s/+/%2B/g'
    return (
        *(M, f"serve xdb {W} {options} --network back $BOX"),
        *(W, f"gossip getentry key=$(record xdb) | sed '{escape}' >/run/record"),
        *(M, "docker service update -q --force xdb"),
        *(W, 'gossip createentry "key=stale&value=$(cat /run/record)"; sleep 21'),
    )


@contextmanager
def fix_lab(*, nat: bool) -> Iterator[Bench]:
    """A swarm with the services `web` on the manager and `db` on the worker, both on the overlay `back`."""
    require_lab()
    firewalls.fetch()
    with labs.borrowed(LabSpec(f"fixes-{os.getpid()}", NODES, sample=False, nat=nat)) as lab:
        yield _prepared(Bench(lab))


def _prepared(bench: Bench) -> Bench:
    for node in (M, W):
        bench.run(node, f"mount -t overlay -o lowerdir={engines.cache_folder()}/firewalls/usr:/usr overlay /usr")
        bench.lab.nodes[node].add_systemctl()
    run_steps(bench, (OUT, "busybox httpd -p 80 -h /tmp; ip address add 192.0.2.10/32 dev lo"))
    run_steps(bench, "ip route add 192.0.2.0/23 via $OUT")
    run_steps(bench, "docker network create -d overlay --attachable --subnet 10.30.0.0/24 back")
    run_steps(bench, (M, f"serve web {M} --network back $BOX", M, f"serve db {W} --network back $BOX"))
    return bench


def run_steps(bench: Bench, steps: str | tuple[str, ...], *, must_work: bool = True) -> None:
    steps = (M, steps) if isinstance(steps, str) else steps
    for node, script in zip(steps[::2], steps[1::2], strict=True):
        command = ["bash", "-ec" if must_work else "-c", FUNCTIONS + _FUNCTIONS + script]
        command = bench.lab.nodes[node].enter(command, environment=bench.values)
        done = subprocess.run(command, capture_output=True, timeout=_FIXING)
        assert not must_work or done.returncode == 0, (script, done.stdout, done.stderr)


def _complete(attempt: Callable[[], dict]) -> dict:
    """Repeats a diagnosis that could not read the nodes in time, as happens on an emulated kernel."""
    diagnosis = attempt()
    for _ in range(2):
        if not re.search("could not be inspected|-save failed|Cannot determine", json.dumps(diagnosis)):
            break
        discard_last()
        diagnosis = attempt()
    return diagnosis


def findings(bench: Bench) -> dict[str, dict]:
    """Returns the doctor's first finding for each cause."""
    command = ("doctor", "--json", "--timeout", "60")
    return _complete(lambda: {one["cause"]: one for one in reversed(objects(diagnose(bench.lab, *command)))})


def trace(bench: Bench, ends: str) -> dict:
    return _complete(lambda: bench.trace(f"--timeout 60 {ends}"))


def settled(bench: Bench, ends: str) -> dict:
    """Traces until the target is reached, or the time is up."""
    deadline = time.monotonic() + _SETTLING
    while (report := trace(bench, ends))["verdict"] != "reached" and time.monotonic() < deadline:
        discard_last()
        time.sleep(1)
    return report


def confirmed(line: str) -> str:
    """Makes the dnet-tui commands in a fix run this checkout, and not ask."""
    return re.sub(r"dnet-tui (do|update-network|copy-image) ", rf"{sys.executable} -m dnet_tui \1 --yes ", line)


def check(bench: Bench, case: FixCase) -> None:
    try:
        # GIVEN a fault
        run_steps(bench, case.inject)
        # WHEN it is diagnosed THEN its cause has a fix
        diagnosis = findings(bench) if case.by_doctor else trace(bench, case.ends)
        text = json.dumps(diagnosis, indent=1, ensure_ascii=False)
        report = diagnosis.get(case.cause, {}) if case.by_doctor else diagnosis
        assert (report.get("verdict", "blocked"), report.get("cause")) == ("blocked", case.cause), text
        print(report["cause"], report["message"], report["fix"], report["fix_on"], sep=" | ")
        assert case.fix in report["fix"], text
        # WHEN the fix is run THEN the target is reached
        fix = report["fix"]
        for placeholder, value in case.values:
            fix = fix.replace(placeholder, value)
        bench.lab.nodes[report["fix_on"] or M].run("sh", "-ec", confirmed(fix), timeout=_FIXING)
        time.sleep(case.pause)
        run_steps(bench, case.proof or ())
        after = settled(bench, case.ends)
        assert after["verdict"] == "reached", text + json.dumps(after, indent=1, ensure_ascii=False)
        assert not case.by_doctor or case.cause not in findings(bench), text
    finally:
        run_steps(bench, case.undo, must_work=False)
        run_steps(bench, (W, "docker ps -aq -f name=^x | xargs -r docker rm -f", M, CLEAN_UP), must_work=False)
