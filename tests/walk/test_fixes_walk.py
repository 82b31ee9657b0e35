"""The fixes that a trace derives from the state of services, networks and nodes: inject, trace, fix, trace again."""

from __future__ import annotations

import shutil
import subprocess
import time
from ipaddress import ip_address

import pytest

from backends.diagnosis.faults.view import SETTLE_TIME
from tests.lab.relay import slow
from tests.walk.fix_lab import FixCase, check, findings, fix_lab, run_steps, stale_record, trace
from tests.walk.packet_faults import DNS_SERVER, OUT, M, W

pytestmark = pytest.mark.lab

_ON_BACK = "--network back $BOX"
_ECHO, _TICKS = f"{_ON_BACK} nc -ll -p 80 -e cat", "while sleep 0.5; do echo; done"
_SINK = "sink nsenter -t $(docker inspect -f '{{.State.Pid}}' $(id_of xdb)) -n"
_PAIR = "docker network create xnet; box xa --network xnet; box xb --network xnet"
_DB, _NEW = "web db:80", "web xdb:80"
_DB_ADDRESS = "db=$(docker exec $(id_of web) nslookup tasks.db | sed -n 's/^Address: 10/10/p')"
_BRIDGED = (
    "docker network create --subnet 172.31.0.0/24 -o com.docker.network.bridge.name=xbr xnet; box xa --network xnet"
)
_SIX = (
    "docker network create --ipv6 --subnet fd00:7::/64 xnet; box xa --network xnet; "
    "box xb --network xnet --ip6 fd00:7::20"
)
_STRICT = (
    f"{_BRIDGED}; box xb -p 8090:80; docker network connect --gw-priority -1 xnet xb; "
    "inside xb sysctl -w net.ipv4.conf.eth0.rp_filter=1"
)
_NO_RECORD = (M, f"serve xdb {W} {_ON_BACK}", W, "gossip deleteentry key=$(record xdb); sleep 11")
_RESTART = "systemctl restart docker"

#: A trace's fix for a manager, and the doctor's for a root shell. DNET_SLOW=1 runs all.
ALWAYS = ("scaled to 0", "doctor: detached veth")


def _client(feed: str) -> str:
    """Returns a script that starts a client with one lasting connection to `xdb`."""
    command = f"until nslookup -type=a xdb.; do sleep 1; done; {feed} | nc xdb 80"
    return f"serve xweb {M} {_ON_BACK} sh -c '{command}'; until inside xweb ss -tn | grep ESTAB; do sleep 1; done"


CASES = {
    # Tasks
    "scaled to 0": FixCase(_NEW, f"create --name xdb --replicas 0 {_ON_BACK}", "no-running-task", "scale xdb=1"),
    "constraint": FixCase(
        _NEW,
        f"create --name xdb --constraint 'node.hostname == gone' {_ON_BACK}; has xdb 'no suitable'",
        "no-running-task",
        "--constraint-rm",
    ),
    "missing label": FixCase(
        _NEW,
        f"create --name xdb --constraint node.labels.disk==ssd {_ON_BACK}; has xdb 'no suitable'",
        "no-running-task",
        "--label-add disk=ssd",
        f"docker node update --label-rm disk {M}",
    ),
    "paused node": FixCase(
        _NEW,
        f"docker node update --availability pause {W}; "
        f"create --name xdb --constraint node.hostname=={W} {_ON_BACK}; has xdb 'no suitable'",
        "no-running-task",
        "--availability active",
        f"docker node update --availability active {W}",
    ),
    "reservation": FixCase(
        _NEW,
        f"create --name xdb --reserve-memory 900G --reserve-cpu 900 {_ON_BACK}; has xdb 'no suitable'",
        "no-running-task",
        "--reserve-cpu 0.9 --reserve-memory 900M",
    ),
    "update that crashes": FixCase(
        _NEW,
        f"serve xdb {W} {_ON_BACK}; docker service update -d --entrypoint false xdb; has xdb 'non-zero'",
        "no-running-task",
        "rollback",
    ),
    "update to a missing image": FixCase(
        _NEW,
        f"serve xdb {W} {_ON_BACK}; docker service update -d --no-resolve-image --image lab/box:9 xdb; "
        "has xdb Rejected; until docker service inspect xdb | grep -q 'State.*paused'; do sleep 0.2; done; sleep 3",
        "no-running-task",
        "rollback",
    ),
    "update of the health check": FixCase(
        _NEW,
        f"serve xdb {W} {_ON_BACK}; "
        "docker service update -d --health-cmd false --health-interval 1s --health-retries 1 xdb; "
        r"has xdb 'unhealthy\|Complete'",
        "not-healthy-yet",
        "rollback",
    ),
    "no restart": FixCase(
        _NEW,
        f"serve xdb {M} --restart-condition none {_ON_BACK}; docker kill $(id_of xdb); has xdb Failed",
        "no-running-task",
        "--force",
    ),
    "stopped container": FixCase("xa xb:80", f"{_PAIR}; docker kill xb", "no-running-task", "docker start"),
    "paused container": FixCase(_DB, (W, "docker pause $(id_of db)"), "process-frozen", "unpause"),
    "stopped processes": FixCase(
        "xa xb:80", f"{_PAIR}; kill -STOP $(docker top xb -o pid | sed 1d)", "process-frozen", "CONT"
    ),
    # Published ports
    "wrong target port": FixCase(
        f"{M} {W}:8090", f"serve xdb {W} -p published=8090,target=81,mode=host $BOX", "wrong-port", "--publish-rm"
    ),
    "wrong target port of the mesh": FixCase(
        f"{W} {M}:8090", f"serve xdb {W} -p 8090:81 $BOX; sleep 2", "wrong-port", "--publish-rm"
    ),
    "published as another port": FixCase(
        f"{W} {M}:80", f"serve xdb {W} -p 8090:80 $BOX", "port-not-published", "published=80,target=80"
    ),
    "published for udp": FixCase(
        f"{M} {W}:8091",
        f"serve xdb {W} -p published=8091,target=80,mode=host,protocol=udp $BOX",
        "port-not-published",
        "protocol=tcp",
    ),
    "not published": FixCase(
        f"{W} {M}:8092",
        f"serve xdb {W} $BOX",
        "port-not-published",
        "8092:PORT",
        values=(("SERVICE", "xdb"), ("PORT", "80")),
    ),
    "published on an internal network": FixCase(
        f"{W} {M}:8093",
        "docker network create --internal xnet; box xb --network xnet -p 8093:80",
        "internal-network",
        "network connect bridge xb",
    ),
    "published to localhost on an internal network": FixCase(
        f"{M} localhost:8093",
        "docker network create -d overlay --attachable --internal xnet; box xb --network xnet -p 8093:80",
        "internal-network",
        "network connect bridge xb",
    ),
    "published by a stopped container": FixCase(
        f"{M} {W}:8093", (W, "box xb -p 8093:80; docker kill xb"), "no-running-task", "docker start xb"
    ),
    # Names
    "host entry of the service": FixCase(
        "xweb db:80", f"serve xweb {M} --host db:192.0.2.9 {_ON_BACK}", "foreign-name", "--host-rm"
    ),
    "edited hosts file": FixCase(
        _DB, "docker exec $(id_of web) sh -c 'echo 192.0.2.9 db >>/etc/hosts'", "foreign-name", "--force"
    ),
    "resolv.conf": FixCase(
        _DB, 'docker exec $(id_of web) sh -c "echo nameserver $OUT >/etc/resolv.conf"', "resolv-conf", "docker exec"
    ),
    "dns rules of a container": FixCase(
        "xa xb:80", f"{_PAIR}; inside xa iptables -t nat -F DOCKER_OUTPUT", "dns-broken", "docker restart"
    ),
    "dns rules of a task": FixCase(_DB, "inside web iptables -t nat -F DOCKER_OUTPUT", "dns-broken", "--force web"),
    "default bridge": FixCase("xa xb:80", "box xa; box xb", "name-not-found", "network create"),
    "host.docker.internal": FixCase(
        "xweb host.docker.internal:22", f"serve xweb {M} {_ON_BACK}", "name-not-found", "--host-add"
    ),
    "alias on another overlay": FixCase(
        "xweb store:80",
        f"docker network create -d overlay xnet; serve xweb {M} {_ON_BACK}; "
        f"serve xdb {W} --network name=xnet,alias=store $BOX",
        "name-not-found",
        "--network-add xnet",
    ),
    "alias on another bridge": FixCase(
        "xc store:80",
        f"{_PAIR} --network-alias store; docker network create xother; box xc --network xother",
        "name-not-found",
        "network connect",
    ),
    "lost record": FixCase(_NEW, _NO_RECORD, "name-not-found", "--force xdb"),
    "stale record": FixCase(_NEW, stale_record("--endpoint-mode dnsrr"), "stale-endpoint", _RESTART),
    "former dns server": FixCase(
        "xa example.test:80",
        (
            *(OUT, DNS_SERVER),
            *(M, f"cp /etc/resolv.conf /run/; echo nameserver $W >/etc/resolv.conf; {_BRIDGED}"),
            *(M, "echo nameserver $OUT >/etc/resolv.conf"),
            # Older engines do not name their servers in a comment.
            *(M, "docker exec xa sh -c 'echo nameserver 127.0.0.11 >/etc/resolv.conf'"),
        ),
        "dns-broken",
        "docker restart xa",
        "cat /run/resolv.conf >/etc/resolv.conf",
    ),
    # The client
    "proxy": FixCase(
        "xweb db:80",
        f"serve xweb {M} -e http_proxy=http://192.0.2.1:3128 -e no_proxy=.corp {_ON_BACK}",
        "http-proxy",
        "no_proxy=.corp,db",
    ),
    "cached address": FixCase(
        "xweb xdb:80",
        f"serve xdb {W} --endpoint-mode dnsrr {_ON_BACK}; serve xweb {M} {_ON_BACK} sh -c "
        '\'until ip=$(nslookup -type=a xdb. | sed -n "s/^Address: 10/10/p" | grep .); do sleep 1; done; '
        "while :; do nc -w 9 $ip 80 </dev/null; sleep 0.1; done'; sleep 2; docker service update -q --force xdb; "
        "inside xweb ip neigh flush all",
        "cached-address",
        "--force xweb",
    ),
    "connection to a replaced task": FixCase(
        "xweb xdb:80",
        (
            *(M, f"serve xdb {W} --endpoint-mode dnsrr {_ECHO}; {_client('sleep 999')}"),
            *(W, "inside xdb iptables -I OUTPUT -j DROP"),  # as after a power loss, no FIN is sent
            *(M, "docker service update -q --force xdb"),
        ),
        "cached-address",
        "--force xweb",
    ),
    "retransmitting connection": FixCase(
        "xweb xdb:80",
        (
            *(M, f"serve xdb {W} --endpoint-mode dnsrr {_ECHO}; {_client(_TICKS)}"),
            W,
            "port=$(inside xdb ss -Htn state established | sed 's/.*://'); "
            "inside xdb iptables -I INPUT -p tcp --sport $port -j DROP",
            *(M, "until inside xweb ss -tni | grep -q 'backoff:[4-9]'; do sleep 1; done"),
        ),
        "stale-connection",
        "--force xweb",
    ),
    "udp flow to a replaced task": FixCase(
        "xweb xdb:5000/udp",
        (
            *(M, f"serve xdb {W} {_ON_BACK}; serve xweb {M} {_ON_BACK}", W, _SINK),
            M,
            "until docker exec $(id_of xweb) nc xdb 80 </dev/null; do sleep 1; done; "
            "vip=$(docker service inspect -f '{{(index .Endpoint.VirtualIPs 0).Addr}}' xdb); "
            'inside xweb setsid -f timeout 90 bash -c "exec >/dev/udp/${vip%/*}/5000; ' + _TICKS + '" &>/dev/null; '
            "sleep 2; docker service update -q --force xdb",
            *(W, _SINK),
        ),
        "stale-connection",
        "--force xweb",
    ),
    "source ports": FixCase(
        "xa xb:80",
        f"{_PAIR}; inside xa sysctl -w net.ipv4.ip_local_port_range='40000 40003'; "
        'for n in 1 2 3 4; do docker exec -d xa sh -c "sleep 99 | nc $(address xb) 80"; done; sleep 1',
        "kernel-setting",
        "ip_local_port_range",
    ),
    # Networks
    "service on no common network": FixCase(
        "xweb db:80", f"serve xweb {M} $BOX", "no-common-network", "--network-add back"
    ),
    "container on no common network": FixCase("xa db:80", "box xa", "no-common-network", "network connect back"),
    "network none": FixCase("xa db:80", "box xa --network none", "no-common-network", "disconnect none"),
    "internal network": FixCase(
        "xweb $OUT:80",
        f"docker network create -d overlay --internal xnet; serve xweb {M} --network xnet $BOX",
        "internal-network",
        "--network-add",
        values=(("NETWORK", "back"),),
    ),
    "icc": FixCase(
        "xa xb:80",
        _PAIR.replace("create", "create -o com.docker.network.bridge.enable_icc=false"),
        "firewall",
        "network create",
    ),
    "overlay hides an outside host": FixCase(
        "xweb 192.0.2.10:80",
        f"docker network create -d overlay --subnet 192.0.2.0/24 xnet; serve xweb {M} --network xnet $BOX",
        "subnet-overlap",
        "update-network --subnet",
    ),
    "bridge hides an outside host": FixCase(
        "xa 192.0.2.10:80",
        "docker network create --subnet 192.0.2.0/24 xnet; box xa --network xnet",
        "subnet-overlap",
        "network disconnect xnet",
    ),
    "network without a subnet": FixCase(
        "xweb xdb:80",
        "docker network create -d overlay --subnet 10.30.0.0/24 xnet; "
        "for name in xweb xdb; do create --name $name --network xnet $BOX; done",
        "subnet-overlap",
        "update-network --subnet",
    ),
    "full network": FixCase(
        "xweb xdb:80",
        f"docker network create -d overlay --subnet 10.31.0.0/29 xnet; "
        f"serve xweb {M} --replicas 3 --network xnet $BOX; create --name xdb --network xnet $BOX; sleep 2",
        "no-addresses",
        "update-network --subnet",
    ),
    "interface down": FixCase("xa xb:80", f"{_PAIR}; inside xb ip link set eth0 down", "interface-down", "eth0 up"),
    "container without its address": FixCase(
        "xa xb:80", f"{_PAIR}; inside xb ip address flush eth0", "interface-down", "docker restart xb"
    ),
    "task without its address": FixCase(
        _DB, (W, "inside db ip address flush to 10.30.0.0/24"), "interface-down", "--force db"
    ),
    "detached veth": FixCase("xa xb:80", f"{_PAIR}; ip link set $(veth xb) nomaster", "interface-taken-over", "master"),
    "detached veth of an overlay": FixCase(
        _DB, (W, "overlay ip link set $(veth db overlay) nomaster"), "interface-taken-over", "master br0"
    ),
    "overlay bridge down": FixCase(_DB, (W, "overlay ip link set br0 down"), "interface-down", "br0 up"),
    "wrong forwarding entry": FixCase(
        _DB,
        "for mac in $(overlay bridge fdb show dev vxlan0 | grep dst | cut -d' ' -f1); do "
        "overlay bridge fdb replace $mac dev vxlan0 dst $OUT self permanent; done",
        "stale-forwarding",
        "bridge fdb replace",
    ),
    "wrong neighbour entry of an overlay": FixCase(
        _DB,
        f"{_DB_ADDRESS}; overlay ip neigh replace $db lladdr 02:00:00:00:00:01 dev vxlan0; "
        "inside web ip neigh flush all",
        "stale-neighbour",
        "ip neigh replace",
    ),
    "wrong neighbour entry of a task": FixCase(
        _DB,
        f"{_DB_ADDRESS}; inside web ip neigh replace $db lladdr 02:00:00:00:00:01 dev eth0",
        "stale-neighbour",
        "ip neigh",
    ),
    # Interfaces and routes
    "arp off": FixCase("xa xb:80", f"{_PAIR}; inside xb ip link set eth0 arp off", "kernel-setting", "arp on"),
    "wrong bridge port": FixCase(
        "xa xb:80",
        f"{_PAIR}; box xc --network xnet; mac=$(docker exec xb cat /sys/class/net/eth0/address); "
        "bridge fdb replace $mac dev $(veth xc) master static sticky",
        "stale-forwarding",
        "bridge fdb del",
    ),
    "small veth": FixCase("xa xb:80", f"{_PAIR}; ip link set $(veth xb) mtu 1200", "mtu", "mtu 1500"),
    "bridge down": FixCase(f"{M} 172.31.0.2:80", f"{_BRIDGED}; ip link set xbr down", "interface-down", "xbr up"),
    "failed duplicate address detection": FixCase(
        "xa [fd00:7::20]:80",
        f"{_SIX}; own='fd00:7::20/64 dev eth0'; inside xb ip address del $own; inside xa ip address add $own nodad; "
        "inside xb sysctl -w net.ipv6.conf.eth0.accept_dad=1; inside xb ip address add $own; sleep 2; "
        "inside xa ip address del $own",
        "duplicate-address",
        "address add",
    ),
    "bridge without its address": FixCase(
        f"{M} 172.31.0.2:80", f"{_BRIDGED}; ip address flush to 172.31.0.0/24", "no-route", "address add"
    ),
    "address of the server": FixCase(
        "xa xb:81",
        "docker network create xnet; box xa --network xnet; box xb --network xnet; docker exec xb httpd -p 81; "
        "inside xa ip address add $(address xb)/32 dev lo",
        "no-route",
        "docker restart xa",
    ),
    "address of a container on another node": FixCase(
        f"{M} $LAN.200:80",
        (
            *(W, "docker network create -d macvlan -o parent=eth0 --subnet $LAN.0/24 xlan"),
            *(W, "box xb --network xlan --ip $LAN.200", M, "ip address add $LAN.200/32 dev lo"),
        ),
        "duplicate-address",
        "address del",
        (M, "ip address del $LAN.200/32 dev lo", W, "docker rm -f xb; docker network rm xlan"),
    ),
    "wrong route in a container": FixCase(
        "xa xb:80", f"{_PAIR}; inside xa ip route add $(address xb) dev lo", "no-route", "route del"
    ),
    "reverse path filter": FixCase(
        f"{W} {M}:8090",
        f"{_STRICT}; inside xb ip route replace default via 172.31.0.1",
        "reverse-path-filter",
        "rp_filter=2",
    ),
    "wrong route back": FixCase(
        f"{W} {M}:8090", f"{_STRICT}; inside xb ip route add $W via 172.31.0.1", "reverse-path-filter", "route del"
    ),
    "wide policy rule": FixCase(
        "web $OUT:80",
        "ip link add tun9 up type bridge; ip route add default dev tun9 table 9; "
        "ip rule add iif docker_gwbridge lookup 9 pref 20",
        "no-route",
        "lookup main",
        "ip link del tun9; ip rule del pref 20; ip rule del pref 19",
    ),
    "name in the node's hosts file": FixCase(
        "xweb erp-db:80",
        f"echo $OUT erp-db >>/etc/hosts; serve xweb {M} {_ON_BACK}",
        "name-not-found",
        "--host-add erp-db",
        "sed /erp-db/d /etc/hosts >/run/hosts; cat /run/hosts >/etc/hosts",
    ),
    # The doctor
    "doctor: dns rules of a task": FixCase(
        _DB, "sleep 11; inside web iptables -t nat -F DOCKER_OUTPUT", "dns-broken", "--force web", by_doctor=True
    ),
    "doctor: lost record": FixCase(_NEW, _NO_RECORD, "name-not-found", "--force xdb", by_doctor=True),
    "doctor: stale record": FixCase(_NEW, stale_record(), "stale-endpoint", _RESTART, by_doctor=True),
    "doctor: no common network": FixCase(
        "xweb db:80",
        f"serve xweb {M} -e DB_HOST=db $BOX; sleep 11",
        "no-common-network",
        "--network-add back xweb",
        by_doctor=True,
    ),
    "doctor: detached veth": FixCase(
        "xa xb:80", f"{_PAIR}; ip link set $(veth xb) nomaster", "interface-taken-over", "master", by_doctor=True
    ),
    "doctor: forwarding off": FixCase(
        "web $OUT:80",
        "sysctl -w net.ipv4.ip_forward=0",
        "forwarding-off",
        "ip_forward=1",
        "sysctl -w net.ipv4.ip_forward=1",
        by_doctor=True,
    ),
    "doctor: stale nat rule": FixCase(
        f"{M} {W}:8090",
        (W, "box xb -p 8090:80; iptables -t nat -I DOCKER -p tcp --dport 8090 -j DNAT --to 172.17.0.99:80"),
        "stale-port-rule",
        "-D DOCKER",
        by_doctor=True,
    ),
    "doctor: blocked esp": FixCase(
        _DB,
        (M, "docker network create -d overlay -o encrypted xnet", W, "iptables -I INPUT -p esp -j DROP"),
        "encryption",
        "-p esp",
        (W, "iptables -F INPUT"),
        by_doctor=True,
    ),
    "doctor: blocked heartbeats": FixCase(
        _DB,
        (M, "iptables -I INPUT -p tcp --dport 2377 -s $W -j DROP; until docker node ls | grep Down; do sleep 1; done"),
        "node-down",
        "2377",
        "iptables -F INPUT",
        by_doctor=True,
    ),
    # Nodes
    "small link": FixCase(_DB, (W, "ip link set eth0 mtu 1400"), "mtu", "mtu 1500", (W, "ip link set eth0 mtu 1500")),
    "node shut out": FixCase(
        _DB, (W, "iptables -I INPUT -s $M ! -p tcp -j DROP"), "vxlan-blocked", "iptables", (W, "iptables -F INPUT")
    ),
    "default deny": FixCase(
        _DB,
        (
            W,
            "for rule in '-i lo' '-p tcp --dport 22' '-p tcp --sport 2377'; do "
            "iptables -A INPUT $rule -j ACCEPT; done; iptables -P INPUT DROP",
        ),
        "firewall",
        "4789",
        (W, "iptables -P INPUT ACCEPT; iptables -F INPUT"),
    ),
    "forwarding off": FixCase(
        "web $OUT:80", "sysctl -w net.ipv4.ip_forward=0", "forwarding-off", "sysctl", "sysctl -w net.ipv4.ip_forward=1"
    ),
    "notrack": FixCase(
        _DB,
        (
            W,
            "iptables -A INPUT -p udp --dport 4789 -m state --state NEW,ESTABLISHED -j ACCEPT; "
            "iptables -A INPUT -p udp --dport 4789 -j DROP; iptables -t raw -I PREROUTING -p udp -j NOTRACK",
        ),
        "vxlan-blocked",
        "-I INPUT -p udp -s",
        (W, "iptables -F INPUT; iptables -t raw -D PREROUTING -p udp -j NOTRACK"),
    ),
    "ttl rule": FixCase(
        "web $OUT:80",
        "iptables -t mangle -I PREROUTING -s $OUT -j TTL --ttl-set 1",
        "firewall",
        "-D PREROUTING",
        "iptables -t mangle -F PREROUTING",
    ),
    "stale udp flow": FixCase(
        f"{M} {W}:5001/udp",
        (
            W,
            "box xb -p 5001:5000/udp; sink nsenter -t $(docker inspect -f '{{.State.Pid}}' xb) -n; "
            "conntrack -I -p udp -s $M -d $W --sport 40000 --dport 5001 -t 120 --dst-nat 172.17.0.99",
        ),
        "stale-port-rule",
        "conntrack -D",
    ),
    "flushed rules": FixCase(
        "xweb $OUT:80",
        (M, f"serve xweb {W} {_ON_BACK}", W, "iptables -t nat -F; iptables -F"),
        "docker-rules-lost",
        _RESTART,
    ),
    "missing nat rule": FixCase(
        f"{M} {W}:8090",
        (W, "box xb --restart always -p 8090:80; iptables -t nat -F DOCKER; kill $(pgrep -x docker-proxy)"),
        "docker-rules-lost",
        _RESTART,
    ),
    "hung engine": FixCase(
        "xweb web:80",
        (M, f"serve xweb {W} {_ON_BACK}", W, "kill -STOP $(cat /run/docker.pid)"),
        "engine-hung",
        _RESTART,
        (W, "kill -CONT $(cat /run/docker.pid)"),
    ),
    "vxlan device down on a large network": FixCase(
        "xweb web:80",
        (
            *(M, f"serve xweb {W} {_ON_BACK}; serve xmany {M} --replicas 7 {_ON_BACK}; sleep 12"),
            *(W, "overlay ip link set vxlan0 down"),
        ),
        "interface-down",
        _RESTART,
    ),
}


@pytest.fixture(scope="module")
def bench():
    with fix_lab(nat=True) as bench:
        yield bench


@pytest.mark.parametrize("name", [pytest.param(name, marks=() if name in ALWAYS else slow) for name in CASES])
def test_fix_works(bench, name):
    check(bench, CASES[name])


@slow
def test_alias_of_a_standalone_container_is_no_stale_record(bench):
    try:
        run_steps(bench, (W, "box xb --network back --network-alias db"))
        time.sleep(SETTLE_TIME + 1)
        causes, report = findings(bench), trace(bench, _DB)
    finally:
        run_steps(bench, (W, "docker rm -f xb"))
    assert "stale-endpoint" not in causes, causes
    assert f"a container on {W}" in causes["ambiguous-name"]["message"], causes
    assert (report["cause"], report["fix"]) == ("ambiguous-name", ""), report


@slow
def test_no_update_is_suggested_while_gossip_catches_up(bench):
    # GIVEN nodes that have lost gossip contact
    block = "for protocol in tcp udp; do iptables -I INPUT -p $protocol --dport 7946 -j DROP; done"
    lost = "while docker exec $(id_of web) nslookup -type=a db.; do sleep 1; done"
    try:
        run_steps(bench, (W, block, M, f"{block}; {lost}"))
        assert trace(bench, _DB)["cause"] == "gossip-blocked"
    finally:
        run_steps(bench, (W, "iptables -F INPUT", M, "iptables -F INPUT"))
    # WHEN the port is open again THEN the name returns within a minute, and nothing is to be run meanwhile
    deadline = time.monotonic() + 60
    while (report := trace(bench, _DB))["verdict"] != "reached":
        print(report["cause"], report["message"], sep=" | ")
        assert not report["fix"], report
        assert time.monotonic() < deadline, report


_OVERLAY = (
    f"docker network create -d overlay xnet; serve xweb {M} --network xnet $BOX; "
    f"serve xdb {W} --network name=xnet,alias=store $BOX"
)
SMALL_WIRE = {
    "overlay": FixCase("xweb store:80", _OVERLAY, "mtu", "update-network --mtu"),
    "published port": FixCase(f"{M} {W}:8090", (W, "box xb -p 8090:80"), "mtu", "TCPMSS", "iptables -t mangle -F"),
}


@slow
@pytest.mark.parametrize("name", SMALL_WIRE)
def test_fix_for_the_mtu_of_the_path_works(bench, name):
    worker = bench.lab.nodes[W]
    set_mtu = ["nsenter", "-t", str(worker.wire), "-n", "ip", "link", "set", worker.lab.port(W), "mtu"]
    subprocess.run([*set_mtu, "1400"], check=True)
    try:
        check(bench, SMALL_WIRE[name])
    finally:
        subprocess.run([*set_mtu, "1500"], check=True)


@slow
@pytest.mark.skipif(not (shutil.which("ethtool") and shutil.which("nft")), reason="needs ethtool and nft")
def test_fix_for_checksum_offloading_works(bench):
    # GIVEN a switch that drops the manager's SYNs while their checksum is left to the NIC, and so covers only the
    # addresses, the protocol and the length
    template = "{{.NetworkSettings.Networks.back.IPAddress}}"
    ends = (
        bench.run(node, f"docker inspect -f '{template}' $(id_of {name})") for node, name in ((M, "web"), (W, "db"))
    )
    unfinished = (sum(int(ip_address(one.strip())) for one in ends) + 6 + 40) % 0xFFFF
    rule = f"ip saddr {bench.values['M']} udp dport 4789 @th,528,16 {unfinished} drop"
    switch = ["nsenter", "-t", str(bench.lab.nodes[W].wire), "-n", "nft"]
    subprocess.run(
        [*switch, f"table bridge x {{ chain c {{ type filter hook forward priority 0; {rule}; }}; }}"], check=True
    )
    try:
        check(bench, FixCase(_DB, "", "checksum-offload", "ethtool -K eth0 tx off", "ethtool -K eth0 tx on"))
    finally:
        subprocess.run([*switch, "delete table bridge x"], check=True)


@slow
@pytest.mark.parametrize("target", ["xb:80", "http://xb/"])
def test_listener_on_the_address_of_another_network(bench, target):
    server = "docker run -d --name xb $BOX sh -c 'httpd -f -p $(hostname -i | grep -o \"172[0-9.]*\"):80'"
    try:
        run_steps(bench, f"{server}; docker network connect back xb")
        report = trace(bench, f"web {target}")
    finally:
        run_steps(bench, "docker rm -f xb")
    failed = [hop["name"] for hop in report["hops"] if hop["result"] == "fail"]
    assert (report["cause"], failed) == ("listens-on-other-address", ["listener"]), report


@slow
def test_containers_that_do_not_listen_reach_each_other_by_ping(bench):
    idle = "for name in xa xb; do docker run -d --name $name --network xnet $BOX sleep 999; done"
    try:
        run_steps(bench, f"docker network create xnet; {idle}")
        without_port, with_port = trace(bench, "xa xb"), trace(bench, "xa xb:80")
    finally:
        run_steps(bench, "docker rm -f xa xb; docker network rm xnet")
    assert (without_port["verdict"], without_port["message"]) == ("reached", "xa reaches xb by ping."), without_port
    assert with_port["cause"] == "not-listening", with_port


@slow
def test_node_joins_again_with_the_address_that_the_others_reach(bench):
    token = bench.lab.manager.docker("swarm", "join-token", "-q", "worker").strip()
    join = f"docker swarm join --advertise-addr 198.51.100.1 --token {token} $M:2377"
    inject = (
        *(W, "docker swarm leave"),
        *(M, f"docker node rm -f {W}"),
        *(W, f"ip address add 198.51.100.1/32 dev eth0; {join}"),
        *(M, r"has db 'Running.*\(Preparing\|Running\)'; sleep 16"),
    )
    values = (("TOKEN", token), ("MANAGER", bench.lab.manager.address))
    check(bench, FixCase(_DB, inject, "node-address", "swarm join", values=values))


@slow
def test_engine_without_iptables_has_not_lost_its_rules(bench):
    settings = "echo '{\"iptables\": false}' >/etc/docker/daemon.json"
    run_steps(bench, (W, f"{settings}; {_RESTART}; iptables -F; iptables -t nat -F; iptables -P FORWARD ACCEPT"))
    run_steps(bench, (W, "box xb -p 8090:80"))
    assert bench.trace(f"{M} {W}:8090")["verdict"] == "reached"
    assert "docker-rules-lost" not in findings(bench)
