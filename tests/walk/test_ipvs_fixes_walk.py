"""The fixes that need a kernel with IPVS, ESP or ebtables-legacy. A case is skipped if the machine lacks its part."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.lab.relay import slow
from tests.walk.fix_lab import (
    CLEAN_UP,
    PYTHON,
    WITH_PYTHON,
    FixCase,
    check,
    fix_lab,
    run_steps,
    settled,
    stale_record,
    trace,
)
from tests.walk.packet_faults import M, W

pytestmark = pytest.mark.lab

_DB, _PAIRED, _MESH, _SECRET = "web db:80", "web pair:80", f"{W} {M}:8099", "web2 db2:80"
_SET_UP = (
    *(M, f"serve pair {W} --replicas 2 --network back $BOX"),
    *(M, f"serve shop {W} -p 8099:80 $BOX"),
    *(M, f"docker network create -d overlay -o encrypted safe; serve web2 {M} --network safe $BOX"),
    *(M, f"serve db2 {W} --network safe $BOX"),
)
_RESTART = "systemctl restart docker"
_NO_SNAT = "{0} iptables -t nat -S POSTROUTING | sed -n '/--ipvs/s/^-A/-D/p' | {0} xargs -L1 iptables -t nat"
_ESP = (W, "iptables -I INPUT -p esp -j DROP"), (W, "iptables -D INPUT -p esp -j DROP")


def _setting(ends: str, namespace: str, name: str, cause: str, **more) -> FixCase:
    command = f"{namespace} sysctl -w net.ipv4.{name}"
    return FixCase(ends, f"{command}=0", cause, f"{name}=1", f"{command}=1", **more)


IPVS = {
    "forwarding off": _setting(_DB, "balancer", "ip_forward", "vip-forwarding"),
    "forwarding off in the mesh": _setting(_MESH, "mesh", "ip_forward", "vip-forwarding"),
    "forwarding off, by the doctor": _setting(_MESH, "mesh", "ip_forward", "vip-forwarding", by_doctor=True),
    "conntrack off": _setting(_DB, "balancer", "vs.conntrack", "kernel-setting"),
    "conntrack off in the mesh": _setting(_MESH, "mesh", "vs.conntrack", "kernel-setting"),
    "no snat rule": FixCase(_DB, _NO_SNAT.format("balancer"), "docker-rules-lost", "--ipvs"),
    "no snat rule in the mesh": FixCase(_MESH, _NO_SNAT.format("mesh"), "docker-rules-lost", "--ipvs"),
    "no mark rule in the mesh": FixCase(_MESH, "mesh iptables -t mangle -F PREROUTING", "docker-rules-lost", _RESTART),
    "empty table": FixCase(_PAIRED, "balancer ipvsadm -C", "vip-without-tasks", _RESTART),
    "empty table in the mesh": FixCase(_MESH, "mesh ipvsadm -C", "vip-without-tasks", _RESTART),
    "empty table, by the doctor": FixCase(_MESH, "mesh ipvsadm -C", "vip-without-tasks", _RESTART, by_doctor=True),
    "stale backend": FixCase(
        _PAIRED, "balancer ipvsadm -a -f $(mark pair) -r 10.30.0.250 -m", "stale-endpoint", _RESTART
    ),
    "stale backend that is announced": FixCase("web xdb:80", stale_record(), "stale-endpoint", _RESTART),
    "no mark rule": FixCase(
        "web xdb:80",
        f"serve xdb {W} --network back $BOX; until [ $(mark xdb) != 0 ]; do sleep 1; done; "
        'balancer iptables -t mangle -S | sed -n "/ $(printf 0x%x $(mark xdb))/s/^-A/-D/p" | '
        "balancer xargs iptables -t mangle",
        "vip-without-tasks",
        "--endpoint-mode dnsrr",
    ),
}
ESP = {
    "dropped": FixCase(_SECRET, _ESP[0], "encryption", "-p esp", _ESP[1]),
    "dropped, by the doctor": FixCase(_SECRET, _ESP[0], "encryption", "-p esp", _ESP[1], by_doctor=True),
    "receiver without keys": FixCase(_SECRET, (W, "ip xfrm state deleteall src $M"), "encryption", _RESTART),
    "no keys, by the doctor": FixCase(_SECRET, (W, "ip xfrm state flush"), "encryption", _RESTART, by_doctor=True),
}
_PAIR = "docker network create xnet; box xa --network xnet; box xb --network xnet"
EBTABLES = {
    "rule": FixCase(
        "xa xb:80",
        (M, _PAIR, M, "ebtables-legacy -A FORWARD -p IPv4 --ip-proto tcp --ip-dport 80 -j DROP"),
        "firewall",
        "ebtables-legacy -D FORWARD",
        "ebtables-legacy -F",
    ),
    "policy": FixCase(
        "xa xb:80",
        (M, _PAIR, M, "ebtables-legacy -P FORWARD DROP"),
        "firewall",
        "ebtables-legacy -I FORWARD",
        "ebtables-legacy -P FORWARD ACCEPT; ebtables-legacy -F",
    ),
}
_UDP_PROGRAM = f"""--network back {WITH_PYTHON} $BOX {PYTHON} -Suc 'import socket, sys, time
s = socket.socket(type=socket.SOCK_DGRAM)"""
_UDP_SERVER = f"""{_UDP_PROGRAM}; s.bind(("", 5000))
while True:
    data, client = s.recvfrom(99)
    s.sendto(data, client) if sys.argv[1] == "echo" else print(data)'"""
_UDP_CLIENT = f"""{_UDP_PROGRAM}; s.connect((sys.argv[1], 5000)); s.setblocking(False); print("started")
while True:
    time.sleep(0.05)
    try: s.send(b"tick"); print(s.recv(99))
    except OSError: pass'"""
_TICKS = "{{ sleep 5; docker logs --since 3s $(id_of {}) | grep tick; }}"
_ANSWERED, _UPDATE = _TICKS.format("xweb"), "docker service update -q --force xdb"
_UDP_VIP, _UDP_MESH = "xweb xdb:5000/udp", f"{M} {W}:5000/udp"
_EXPIRE = "balancer sysctl -w net.ipv4.vs.expire_nodest_conn="


def _udp_flow(host: str, options: str = "", mode: str = "echo") -> tuple[str, ...]:
    """Returns the steps after which `xweb` keeps sending to `xdb` from one source port."""
    return (
        *(M, f"serve xdb {W} {options} {_UDP_SERVER} {mode}"),
        *(M, f"serve xweb {M} {_UDP_CLIENT} {host}; until docker logs $(id_of xweb) | grep started; do sleep 1; done"),
    )


def _stuck(ends: str, flow: tuple[str, ...], change: str, *fields: str) -> FixCase:
    listening = "until inside xdb ss -lun | grep ':5000 '; do sleep 1; done"
    inject = (*flow, M, change, W, listening, M, f"while {_ANSWERED}; do [ $SECONDS -lt 40 ]; done")
    return FixCase(ends, inject, *fields, proof=f"until {_ANSWERED}; do [ $SECONDS -lt 40 ]; done")


UDP = {
    "replaced task": _stuck(_UDP_VIP, _udp_flow("xdb"), _UPDATE, "stale-connection", "conntrack -D"),
    "replaced task in the mesh": _stuck(
        _UDP_MESH, _udp_flow("$W", "-p 5000:5000/udp"), _UPDATE, "stale-connection", "ingress_sbox conntrack -D"
    ),
    "backend that does not expire": _stuck(
        _UDP_VIP,
        _udp_flow("xdb", "--update-order start-first"),
        f"{_EXPIRE}0; {_UPDATE}",
        *("stale-connection", "--force xweb", f"{_EXPIRE}1"),
    ),
    "older than the port": _stuck(
        _UDP_MESH, _udp_flow("$W"), f"{_UPDATE} --publish-add 5000:5000/udp", "stale-port-rule", "conntrack -D"
    ),
}


def _require(module: str, *programs: str) -> None:
    if missing := [name for name in programs if not shutil.which(name)]:
        pytest.skip(f"{missing[0]} is not installed")
    is_loaded = Path("/sys/module", module).is_dir()
    if not is_loaded and (not shutil.which("modprobe") or subprocess.run(["modprobe", "-nq", module]).returncode):
        pytest.skip(f"the kernel lacks {module}: use a machine with a distribution's kernel")


@pytest.fixture(scope="module")
def bench():
    _require("ip_vs", "ipvsadm")
    with fix_lab(nat=False) as bench:
        run_steps(bench, _SET_UP)
        yield bench


def _check(bench, case: FixCase) -> None:
    if "x" not in (end[0] for end in case.ends.split()):
        assert settled(bench, case.ends)["verdict"] == "reached", "an earlier case has left a fault behind"
    check(bench, case)


@pytest.mark.parametrize("name", [pytest.param(name, marks=() if name == "forwarding off" else slow) for name in IPVS])
def test_fix_of_a_load_balancer_works(bench, name):
    _check(bench, IPVS[name])


@slow
@pytest.mark.parametrize("ends", [f"{M} [::1]:8099", f"{W} [fd00:9::1]:8099", "http://[::1]:8099/"])
def test_routing_mesh_hangs_for_ipv6(bench, ends):
    run_steps(bench, (M, "ip address replace fd00:9::1/64 dev eth0 nodad"))
    run_steps(bench, (W, "ip address replace fd00:9::2/64 dev eth0 nodad"))
    report = trace(bench, ends)
    assert (report["verdict"], report["cause"]) == ("blocked", "address-family"), report


@slow
def test_routing_mesh_is_reached_on_localhost(bench):
    report = settled(bench, f"{M} localhost:8099")
    assert (report["verdict"], [one["cause"] for one in report["remarks"]]) == ("reached", ["address-family"]), report


@slow
def test_keepalive_keeps_an_idle_connection_tracked(bench):
    # GIVEN a client that sets SO_KEEPALIVE, and a load balancer whose timeout is 15 s instead of 900 s
    server = f"serve xdb {W} --network back $BOX nc -ll -p 80 -e cat"
    client = f"serve xweb {M} --network back $BOX sh -c 'while :; do sleep 999 | telnet xdb 80; done'"
    shorten = "balancer ipvsadm -L --timeout | grep ': 900 '; balancer ipvsadm --set 15 0 0"
    wait = "until inside xweb ss -tn | grep ESTAB; do sleep 1; done; sleep 20"
    inject = (M, shorten, M, server, M, "sleep 3", M, client, M, wait)
    # WHEN the fix is scaled in the same way THEN the new task's connection outlasts the timeout
    case = FixCase(
        "xweb xdb:80",
        inject,
        "idle-timeout",
        "time=600",
        "balancer ipvsadm --set 900 0 0",
        (("=600", "=10"),),
        pause=30,
    )
    check(bench, case)


@slow
@pytest.mark.parametrize("name", UDP)
def test_fix_of_a_stuck_udp_flow_works(bench, name):
    _require("ip_vs", "conntrack", PYTHON)
    check(bench, UDP[name])


@slow
def test_one_way_udp_flow_survives_a_replaced_task(bench):
    _require("ip_vs", PYTHON)
    try:
        run_steps(bench, (*_udp_flow("xdb", mode="print"), M, _UPDATE, W, f"until {_TICKS.format('xdb')}; do :; done"))
        report = trace(bench, _UDP_VIP)
        assert (report["verdict"], [one["cause"] for one in report["remarks"]]) == ("reached", ["stale-connection"])
    finally:
        run_steps(bench, CLEAN_UP, must_work=False)


@slow
@pytest.mark.parametrize("name", ESP)
def test_fix_of_an_encrypted_network_works(bench, name):
    _require("esp4")
    _check(bench, ESP[name])


@slow
@pytest.mark.parametrize("name", EBTABLES)
def test_fix_for_legacy_ebtables_works(bench, name):
    _require("ebtable_filter", "ebtables-legacy")
    _check(bench, EBTABLES[name])
