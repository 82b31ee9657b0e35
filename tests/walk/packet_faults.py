"""Faults that stop a packet somewhere on a lab of two nodes and an outside host, with what a trace must say.

In the scripts, `$M`, `$W` and `$OUT` are the hosts' addresses, `inside NAME CMD` runs in a container's network
namespace, `overlay CMD` in that of the network `back`, and `veth NAME` prints the other end of a container's eth0.
"""

from __future__ import annotations

from typing import NamedTuple

M, W, OUT = "manager1", "worker1", "outside"

FUNCTIONS = r"""
id_of() { docker ps -q -f "name=^$1(\$|\.)" | head -n 1; }
inside() { pid=$(docker inspect -f '{{.State.Pid}}' $(id_of $1)); shift; nsenter -t $pid -n "$@"; }
overlay() { nsenter --net=$(ls /run/docker/netns/*-$(docker network inspect -f '{{.Id}}' back | cut -c-10)) "$@"; }
veth() {
  own=$(inside $1 ip -o route show root 10.30.0.0/24 | cut -d' ' -f3)
  index=$(inside $1 ip -o link show ${own:-eth0} | sed 's/.*@if\([0-9]*\):.*/\1/')
  $2 ip -o link | sed -n "s/^$index: \([^@]*\)@.*/\1/p"
}
sink() { setsid "$@" python3 -c 'import socket
s = socket.socket(2, 2); s.bind(("", 5000))
while True: s.recv(99)' </dev/null >/dev/null 2>&1 & }
"""

#: Rules, routes and links on both nodes that look like faults, but touch none of the traced paths.
DECOYS = """
iptables -A INPUT -s 198.51.100.0/24 -p udp --dport 4789 -j DROP
iptables -A INPUT -p tcp --dport 4789 -j REJECT
iptables -A INPUT -p udp --dport 80 -j DROP
iptables -A INPUT -m conntrack --ctstate INVALID -j DROP
iptables -A INPUT -p tcp --dport 23 -m limit --limit 1/min -j ACCEPT
iptables -I DOCKER-USER -d 198.51.100.7 -p tcp --dport 80 -j DROP
iptables -I DOCKER-USER -i decoy0 -j DROP
iptables -t raw -A PREROUTING -p udp --dport 123 -j NOTRACK
iptables -t nat -A PREROUTING -i decoy0 -p tcp --dport 8080 -j DNAT --to 198.51.100.7
iptables -t nat -A POSTROUTING -o decoy0 -j MASQUERADE
iptables -t mangle -A PREROUTING -p tcp --dport 25 -j MARK --set-mark 7
iptables -N UNUSED; iptables -A UNUSED -j DROP
iptables-legacy -A FORWARD -p tcp --dport 25 -j DROP
nft 'add table inet decoy; add chain inet decoy unused; add rule inet decoy unused drop
add set inet decoy banned { type ipv4_addr; elements = { 198.51.100.9 }; }
add chain inet decoy in { type filter hook input priority -5; }; add rule inet decoy in ip saddr @banned drop
add table inet asleep { flags dormant; }; add chain inet asleep in { type filter hook input priority 0; policy drop; }'
ip link add decoy0 type veth peer name decoy1; ip link set decoy0 up mtu 1280; ip address add 10.99.0.1/24 dev decoy0
tc qdisc add dev decoy0 root pfifo limit 0
ip route add blackhole 198.51.100.0/24
ip route add blackhole default table 77; ip rule add fwmark 7 lookup 77 pref 77; ip rule add from 10.99.0.0/24 lookup 77
ip xfrm policy add src 10.99.0.0/24 dst 198.51.100.0/24 dir out action block
docker run -d --name spare $BOX; ip link set $(veth spare) down
"""

#: Answers every query for an A record with its own address.
DNS_SERVER = r"""setsid python3 -c 'import os, socket
server = socket.socket(2, 2); server.bind((os.environ["OUT"], 53))
while True:
    query, client = server.recvfrom(512); question = query[12 : query.index(0, 12) + 5]; is_a = question[-3] == 1
    answer = bytes.fromhex("c00c000100010000003c0004") + socket.inet_aton(os.environ["OUT"])
    server.sendto(query[:2] + bytes([129, 128, 0, 1, 0, is_a, 0, 0, 0, 0]) + question + answer * is_a, client)
' </dev/null >/dev/null 2>&1 &"""
_SERVICE = "docker service create -d --no-resolve-image --stop-grace-period=0s"
SET_UP = (
    (OUT, "busybox httpd -p 80 -h /tmp; ip address add 192.0.2.10/32 dev lo; ip address add 203.0.113.6 dev lo"),
    (OUT, DNS_SERVER),
    (
        M,
        f"""
docker network create -d overlay --attachable --subnet 10.30.0.0/24 back
{_SERVICE} --name web --network back --constraint node.hostname=={M} $BOX
{_SERVICE} --name db --network back --constraint node.hostname=={W} -p 8080:80 $BOX
{_SERVICE} --name edge --network back --constraint node.hostname=={M} -p published=8082,target=80,mode=host $BOX
docker network create --subnet 172.30.0.0/24 local
docker run -d --name app --network local $BOX
docker run -d --name cache --network local --ip 172.30.0.20 -p 8081:80 $BOX
docker network create --ipv4=false --ipv6 --subnet fd00:6::/64 six
docker run -d --name app6 --network six $BOX
docker run -d --name cache6 --network six --ip6 fd00:6::20 $BOX
ip route add 192.0.2.0/24 via $OUT
ip route add 192.0.2.77 via $W
""",
    ),
    (
        W,
        """
busybox httpd -p 9100 -h /tmp
docker network create -d macvlan -o parent=eth0 --subnet ${W%.*}.0/24 lan
docker run -d --name printer --network lan --ip ${W%.*}.200 $BOX
docker run -d --name scanner --network lan --ip ${W%.*}.201 $BOX
until [ -n "$(id_of db)" ]; do sleep 0.1; done
sink nsenter -t $(docker inspect -f '{{.State.Pid}}' $(id_of db)) -n
""",
    ),
    (M, DECOYS),
    (W, DECOYS),
)


class PacketFault(NamedTuple):
    """`node` gets the fault, and must be the one that the trace blames. It has a working fix if `fixed`, else none."""

    ends: str
    node: str
    inject: str
    undo: str
    cause: str
    names: str = ""
    """Text that the report must contain."""
    fixed: bool = True
    also: PacketFault | None = None
    """A rule that is harmless by itself, but drops the misdirected packet."""
    #: False if the lab lacks the target, so that another case must show that the same fix works.
    runs_fix: bool = True


def _rule(ends, node, rule, cause, names="", run="iptables", **more):
    table, _, rest = rule.partition(" ")
    return PacketFault(ends, node, f"{run} -t {table} -I {rest}", f"{run} -t {table} -D {rest}", cause, names, **more)


def _added(ends, node, command, cause, names="", **more):
    return PacketFault(ends, node, command, command.replace(" add ", " del ", 1), cause, names, **more)


def _setting(ends, node, command, bad, good, cause, names="", **more):
    return PacketFault(ends, node, f"{command}{bad}", f"{command}{good}", cause, names, **more)


def _nft(ends, node, family, hook, rule, cause, run=""):
    chain = f"add chain {family} t c {{ type filter hook {hook} priority 0; }}"
    inject = f"{run} nft 'add table {family} t; {chain}; add rule {family} t c {rule}'"
    return PacketFault(ends, node, inject, f"{run} nft delete table {family} t", cause, "nftables")


def _server(command, cause):
    inject = f"docker run -d --name guest --network local $BOX {command}"
    return PacketFault("app guest:80", M, inject, "docker rm -f guest", cause, fixed=False)


DB, CACHE, MESH, HOST = "web db:80", "app cache:80", f"{W} {M}:8080", f"{W} {M}:8081"
NODE, OUTSIDE, SIX, LAN = f"web {W}:9100", "app 192.0.2.10:80", "app6 cache6:80", f"{M} $LAN.200:80"
UDP = "web db:5000/udp"
HEALTHY = (
    f"{M} localhost:8081",
    f"{M} localhost:8082",
    f"{M} 127.0.0.1:8080",
    DB,
    CACHE,
    MESH,
    HOST,
    NODE,
    OUTSIDE,
    SIX,
    LAN,
    UDP,
    "app 172.30.0.20:80",
    f"{M} [fd00:6::20]:80",
)
_VXLAN = "-p udp --dport 4789 -j DROP"
_MASQUERADE = "POSTROUTING -s 172.30.0.0/24 ! -o $(ip -o route show 172.30.0.0/24 | cut -d' ' -f3) -j MASQUERADE"
_HAIRPIN = "PREROUTING -s 172.30.0.0/24 -p tcp --dport 8081 -j DNAT --to 172.30.0.20:80"
_FORWARDING = "nat PREROUTING -p tcp --dport 9200 -j DNAT --to 172.30.0.20:80"
_TO_ITSELF = "POSTROUTING -s 172.30.0.20 -d 172.30.0.20 -j MASQUERADE"
_NO_FRAGMENTATION_ERRORS = "OUTPUT -p icmp --icmp-type fragmentation-needed -j DROP"

FAULTS = {
    # Overlay
    "server veth down": _setting(
        DB, W, "overlay ip link set $(veth db overlay) ", "down", "up", "interface-down", "db.1"
    ),
    "vxlan device down": _setting(DB, M, "overlay ip link set vxlan0 ", "down", "up", "interface-down", "vxlan0"),
    "vxlan input": _rule(DB, W, f"filter INPUT {_VXLAN}", "vxlan-blocked", "INPUT"),
    "vxlan output": _rule(DB, M, f"filter OUTPUT {_VXLAN}", "vxlan-blocked", "OUTPUT"),
    "vxlan reply": _rule(DB, M, f"raw PREROUTING {_VXLAN}", "vxlan-blocked", "reply"),
    "vxlan legacy": _rule(DB, W, f"filter INPUT {_VXLAN}", "vxlan-blocked", "iptables-legacy", "iptables-legacy"),
    "vxlan nftables": _nft(DB, W, "inet", "input", "udp dport 4789 drop", "vxlan-blocked"),
    "vxlan loss": _rule(
        # No virtual IP: by chance, a second connection could take all the drops from the pings, or lose each SYN.
        "web guest:80",
        W,
        "filter INPUT -p udp --dport 4789 -m statistic --mode nth --every 3 --packet 0 -j DROP",
        "packet-loss",
        also=PacketFault(
            "",
            W,
            "docker run -d --name guest --network back $BOX; "
            "until docker exec guest ping -c 1 -W 1 tasks.web; do sleep 0.2; done",
            "docker rm -f guest",
            "",
        ),
    ),
    "large vxlan": _rule(DB, M, "filter INPUT -p udp --dport 4789 -m length --length 1000:9000 -j DROP", "mtu"),
    "underlay blackhole": _added(
        DB, M, "ip rule add ipproto udp dport 4789 blackhole pref 50", "no-route", "policy rule 50"
    ),
    "vxlan source nat": _rule(
        DB,
        M,
        "nat POSTROUTING -p udp --dport 4789 -j SNAT --to $LAN.150",
        "node-address",
        "SNAT",
        also=_added("", M, "ip address add $LAN.150/32 dev eth0", ""),
    ),
    "vxlan from another address": PacketFault(
        DB,
        M,
        "ip address add $LAN.150/32 dev eth0; ip route add $W dev eth0 src $LAN.150",
        "ip route del $W; ip address del $LAN.150/32 dev eth0",
        "node-address",
        also=_rule(DB, W, f"filter INPUT ! -s $M {_VXLAN}", ""),
    ),
    "overlay with an ipv6 subnet": PacketFault(
        "dual dual:80",
        M,
        "docker network create -d overlay --ipv6 --subnet 10.31.0.0/24 --subnet fd00:31::/64 dual; "
        f"{_SERVICE} --update-monitor=1s --name dual --network dual $BOX; sleep 1",
        "docker service rm dual; sleep 2; docker network rm dual",
        "no-addresses",
        "IPv6",
    ),
    "overlay bridge filter": _nft(DB, W, "bridge", "forward", "tcp dport 80 drop", "firewall", "overlay"),
    "server rule": _rule(DB, W, "filter INPUT -p tcp --dport 80 -j REJECT", "firewall", "db.1", "inside db iptables"),
    "server reply rule": _rule(
        DB, W, "filter OUTPUT -p tcp --sport 80 -j DROP", "firewall", "replies", "inside db iptables"
    ),
    "server reply route": _added(DB, W, "inside db ip route add blackhole 10.30.0.0/25", "no-route", "blackhole"),
    "client redirect": _rule(
        DB, M, "nat OUTPUT -p tcp --dport 80 -j REDIRECT --to-ports 15001", "firewall", "15001", "inside web iptables"
    ),
    "no rule for established": _rule(
        DB,
        W,
        "filter INPUT -p tcp -m conntrack --ctstate ESTABLISHED -j DROP",
        "firewall",
        "after the handshake",
        "inside db iptables",
    ),
    "udp rule": _rule(
        UDP, W, "filter INPUT -p udp --dport 5000 -j DROP", "firewall", "UDP port 5000", "inside db iptables"
    ),
    # Bridge
    "bridge veth down": _setting(CACHE, M, "ip link set $(veth cache) ", "down", "up", "interface-down", "cache"),
    "bridge port disabled": _setting(CACHE, M, "bridge link set dev $(veth cache) state ", 0, 3, "bridge-port"),
    "bridge ports isolated": _setting(
        CACHE,
        M,
        "for v in $(veth app) $(veth cache); do bridge link set dev $v isolated ",
        "on; done",
        "off; done",
        "bridge-port",
    ),
    "subnet route lost": PacketFault(
        CACHE,
        M,
        "inside app ip route del default; inside app ip route del 172.30.0.0/24",
        "inside app ip route add 172.30.0.0/24 dev eth0; inside app ip route add default via 172.30.0.1",
        "no-route",
        "lost its route",
    ),
    "wrong neighbour": _added(
        CACHE,
        M,
        "inside app ip neigh flush all; inside app ip neigh add 172.30.0.20 lladdr 02:00:00:00:00:01 dev eth0",
        "stale-neighbour",
    ),
    "arp ignored": _setting(
        CACHE,
        M,
        "inside app ip neigh flush all; inside cache ip neigh flush all; "
        "inside cache sysctl -w net.ipv4.conf.all.arp_ignore=",
        8,
        0,
        "kernel-setting",
    ),
    "qdisc": PacketFault(
        CACHE,
        M,
        "tc qdisc add dev $(veth cache) root pfifo limit 0",
        "tc qdisc del dev $(veth cache) root",
        "traffic-control",
    ),
    "namespace left behind": PacketFault(
        "sidecar cache:80",
        M,
        "docker run -d --name sidecar --network container:app $BOX sleep 999; docker restart app",
        "docker rm -f sidecar; docker start app",
        "interface-down",
        "was restarted",
    ),
    "unreadable resolv.conf": PacketFault(
        "guest cache:80",
        M,
        "docker run -d --name guest --user 1006 --network local $BOX sleep 999; "
        "chmod 600 $(docker inspect -f '{{.ResolvConfPath}}' guest)",
        "docker rm -f guest",
        "resolv-conf",
        "User 1006",
    ),
    "dns server in a docker subnet": PacketFault(
        "guest example.test:80",
        M,
        "docker run -d --name guest --dns 10.30.0.200 --network back $BOX",
        "docker rm -f guest",
        "subnet-overlap",
        "10.30.0.200",
        runs_fix=False,
    ),
    "bridge drops arp": _nft(
        CACHE, M, "bridge", "forward", "ether type arp drop", "firewall", "inside app ip neigh flush all;"
    ),
    "ipv6 rule": _rule(
        SIX, M, "filter INPUT -p tcp --dport 80 -j DROP", "firewall", "ip6tables", "inside cache6 ip6tables"
    ),
    "ipv6 neighbour discovery": PacketFault(
        SIX,
        M,
        "inside cache6 ip6tables -I INPUT -p icmpv6 -j DROP; inside app6 ip neigh flush all",
        "inside cache6 ip6tables -F INPUT",
        "firewall",
        "neighbour",
    ),
    # Published ports
    "vxlan redirected": _rule(DB, W, "nat PREROUTING -p udp --dport 4000:5000 -j DNAT --to $OUT", "firewall", "VXLAN"),
    "reply into a tunnel": PacketFault(
        HOST,
        M,
        "inside cache ip link add tun0 up arp off type veth peer name tun1; inside cache ip link set tun1 up; "
        "inside cache ip route add 128.0.0.0/1 dev tun0",
        "inside cache ip link del tun0; inside cache ip route del $W",
        "no-route",
        "128.0.0.0/1",
    ),
    "bridge route lost": PacketFault(
        OUTSIDE,
        M,
        "ip route del 172.30.0.0/24",
        "ip route add 172.30.0.0/24 dev br-$(docker network inspect -f '{{.Id}}' local | cut -c-12)",
        "no-route",
        "lost its route",
    ),
    "leftover bridge": PacketFault(
        HOST,
        M,
        "ip link add br-old up type bridge; ip address add 172.30.0.1/24 dev br-old noprefixroute; "
        "ip route prepend 172.30.0.0/24 dev br-old proto kernel",
        "ip link del br-old",
        "subnet-overlap",
        "br-old",
    ),
    "reply by the wrong gateway": PacketFault(
        OUTSIDE,
        M,
        "ip route add 172.30.0.0/25 via $W",
        "ip route del 172.30.0.0/25",
        "no-route",
        "172.30.0.0/25",
    ),
    "gateway bridge down": _setting(MESH, M, "ip link set docker_gwbridge ", "down", "up", "interface-down"),
    "mesh forward": _rule(MESH, M, "mangle FORWARD -p tcp --dport 8080 -j DROP", "firewall", "FORWARD"),
    "mesh vxlan": _rule(MESH, W, f"filter INPUT {_VXLAN}", "vxlan-blocked"),
    "mesh large responses": _rule(
        MESH, M, "filter INPUT -p udp --dport 4789 -m length --length 1000:9000 -j DROP", "mtu"
    ),
    "large tcp responses": _rule(
        HOST, M, "mangle FORWARD -p tcp --sport 80 -m length --length 1000:65535 -j DROP", "mtu"
    ),
    "behind docker-proxy": _rule(
        f"{M} 127.0.0.1:8081", M, "filter OUTPUT -d 172.30.0.20 -p tcp -j DROP", "firewall", "docker-proxy"
    ),
    "task behind docker-proxy": _rule(
        f"{M} 127.0.0.1:8082",
        M,
        "filter OUTPUT -o docker_gwbridge -p tcp --dport 80 -j DROP",
        "firewall",
        "docker-proxy",
    ),
    "docker-user": _rule(HOST, M, "filter DOCKER-USER -p tcp -m conntrack --ctorigdstport 8081 -j DROP", "firewall"),
    "foreign dnat": _rule(
        HOST, M, "nat PREROUTING -p tcp --dport 8081 -j DNAT --to 172.30.0.99:80", "stale-port-rule", "172.30.0.99"
    ),
    "hairpin": PacketFault(
        f"app {M}:8081",
        M,
        f"iptables -t nat -I {_HAIRPIN}; sysctl -w net.bridge.bridge-nf-call-iptables=0",
        f"iptables -t nat -D {_HAIRPIN}; sysctl -w net.bridge.bridge-nf-call-iptables=1",
        "firewall",
        "hairpin",
    ),
    "own forwarding rule": _rule(
        f"{W} {M}:9200",
        M,
        "filter DOCKER-USER -d 172.30.0.20 -j DROP",
        "firewall",
        "DOCKER-USER",
        also=_rule("", M, _FORWARDING, ""),
    ),
    "forwarded to itself": PacketFault(
        f"cache {M}:9200",
        M,
        f"iptables -t nat -I {_TO_ITSELF}",
        f"iptables -t nat -D {_TO_ITSELF}; bridge link set dev $(veth cache) hairpin off",
        "bridge-port",
        "hairpin",
        also=_rule("", M, _FORWARDING, ""),
    ),
    "mesh on localhost": _setting(
        f"{M} 127.0.0.1:8080", M, "sysctl -w net.ipv4.conf.docker_gwbridge.route_localnet=", 0, 1, "kernel-setting"
    ),
    "forwarding off": _setting(HOST, M, "sysctl -w net.ipv4.conf.eth0.forwarding=", 0, 1, "forwarding-off"),
    "no default route": PacketFault(
        HOST,
        M,
        "inside cache ip route del default",
        "inside cache ip route add default via 172.30.0.1",
        "no-route",
        "cache",
    ),
    "path mtu discovery": PacketFault(
        HOST,
        M,
        f"ip route add $W dev eth0 mtu lock 1300; iptables -I {_NO_FRAGMENTATION_ERRORS}",
        f"ip route del $W; iptables -D {_NO_FRAGMENTATION_ERRORS}; iptables -t mangle -F",
        "mtu",
    ),
    "no file descriptors": PacketFault(
        "app tight:80",
        M,
        "docker run -d --name tight --network local $BOX sh -c 'ulimit -n 4; exec httpd -f -p 80'",
        "docker rm -f tight",
        "process-frozen",
        "EMFILE",
        fixed=False,
    ),
    # A node's own address
    "node input": _nft(NODE, W, "inet", "input", "tcp dport 9100 reject", "firewall"),
    "node ingress": _nft(NODE, W, "netdev", "ingress device eth0", "tcp dport 9100 drop", "firewall"),
    "floating address": _rule(
        "web 192.0.2.77:9100",
        W,
        "filter INPUT -d 192.0.2.77 -j DROP",
        "firewall",
        "INPUT",
        also=PacketFault("", W, "ip address add 192.0.2.77/32 dev lo", "ip address del 192.0.2.77/32 dev lo", ""),
    ),
    "node ipsec": PacketFault(
        NODE,
        W,
        "ip xfrm policy add src $M dst $W proto tcp dport 9100 dir in action block",
        "ip xfrm policy flush",
        "encryption",
    ),
    "ttl": _setting(NODE, M, "inside web sysctl -w net.ipv4.ip_default_ttl=", 1, 64, "kernel-setting"),
    # Outside and macvlan
    "no masquerade": PacketFault(
        OUTSIDE,
        M,
        f"iptables -t nat -D {_MASQUERADE}",
        f"iptables -t nat -C {_MASQUERADE} || iptables -t nat -A {_MASQUERADE}",
        "docker-rules-lost",
    ),
    "masqueraded reply": _rule(OUTSIDE, M, "filter DOCKER-USER -p tcp --sport 80 -j DROP", "firewall", "DOCKER-USER"),
    "notrack": _rule(OUTSIDE, M, "raw PREROUTING -s 172.30.0.0/24 -j NOTRACK", "firewall", "NOTRACK"),
    "ttl rule": _rule(NODE, M, "mangle OUTPUT -j TTL --ttl-set 1", "firewall", "TTL", "inside web iptables"),
    "default route into a veth": PacketFault(
        f"{M} 203.0.113.6:80",
        M,
        # Of two default gateways, the kernel would prefer the one whose neighbour entry is fresh.
        "ip route replace default via $OUT; ip route prepend default dev $(veth cache)",
        "ip route del default dev $(veth cache); ip route replace default via $LAN.1",
        "no-route",
        "bridge port",
    ),
    "another node as the router": PacketFault(
        f"{W} 192.0.2.10:80",
        M,
        "iptables -I FORWARD -d 192.0.2.10 -i eth0 -j DROP",
        "iptables -D FORWARD -d 192.0.2.10 -i eth0 -j DROP",
        "firewall",
        "FORWARD",
        also=_added("", W, "ip route add 192.0.2.10 via $M", ""),
    ),
    "router without a route": PacketFault(
        f"{W} 203.0.113.5:80",
        M,
        "iptables -I FORWARD -i eth0 -o eth0 -j DROP",
        "iptables -D FORWARD -i eth0 -o eth0 -j DROP",
        "no-route",
        "leads back",
        fixed=False,
        also=_added("", W, "ip route add 203.0.113.5 via $M", ""),
    ),
    "task that exits on the host network": PacketFault(
        f"{W} quitter:80",
        M,
        f"{_SERVICE} --name quitter --network host --restart-condition none --update-monitor=1s "
        f"--mount src=once,dst=/once --constraint node.hostname=={M} $BOX "
        "sh -c 'mkdir /once/ran || exec httpd -f -p 80; exit 1'; "
        "until docker service ps quitter | grep -q Failed; do sleep 0.2; done",
        "docker service rm quitter",
        "no-running-task",
        "exit",
    ),
    "name in the node's hosts file": PacketFault(
        "app erp-db:80",
        M,
        "echo $OUT erp-db >>/etc/hosts",
        "sed /erp-db/d /etc/hosts >/run/hosts; cat /run/hosts >/etc/hosts",
        "name-not-found",
        "--add-host",
        fixed=False,
    ),
    "proxy on localhost": PacketFault(
        "guest 192.0.2.10:80",
        M,
        "docker run -d --name guest -e http_proxy=http://127.0.0.1:3128 $BOX",
        "docker rm -f guest",
        "http-proxy",
        "3128",
        fixed=False,
    ),
    "marked packets": _rule(
        OUTSIDE,
        M,
        "mangle PREROUTING -d 192.0.2.10 -j MARK --set-mark 7",
        "no-route",
        "policy rule 77",
        also=PacketFault("", M, "true", "ip rule del pref 76", ""),
    ),
    "dead gateway": _added(OUTSIDE, M, "ip route add 192.0.2.10 via ${M%.*}.99", "no-route", ".99"),
    "dead tunnel": PacketFault(
        OUTSIDE,
        M,
        "ip link add tun9 up type bridge; ip route add 192.0.2.10 dev tun9 table 9; "
        "ip rule add to 192.0.2.10 lookup 9 pref 20",
        "ip link del tun9; ip rule del pref 20",
        "no-route",
        "policy rule 20",
    ),
    "overlapping bridge": PacketFault(
        OUTSIDE,
        M,
        "docker network create --subnet 192.0.2.0/25 other",
        "docker network rm other",
        "subnet-overlap",
        fixed=False,
    ),
    "outside firewall": _rule(
        OUTSIDE, OUT, "filter INPUT -p tcp --dport 80 -j DROP", "no-answer", "leave manager1", fixed=False
    ),
    "transparent proxy": _rule(
        OUTSIDE, M, "nat PREROUTING -s 172.30.0.0/24 -p tcp -j REDIRECT --to-ports 12345", "firewall", "12345"
    ),
    "outside reject": _rule(
        OUTSIDE,
        OUT,
        "filter INPUT -p tcp --dport 80 -j REJECT --reject-with icmp-admin-prohibited",
        "firewall",
        fixed=False,
    ),
    "outside neighbour": PacketFault(
        OUTSIDE,
        M,
        "ip neigh replace $OUT lladdr 02:00:00:00:00:01 dev eth0",
        "ip neigh del $OUT dev eth0",
        "stale-neighbour",
    ),
    "external dns": _rule(
        "guest example.test:80",
        M,
        "filter DOCKER-USER -p udp --dport 53 -j DROP",
        "firewall",
        "DNS queries",
        also=PacketFault("", M, "docker run -d --name guest --dns $OUT --network local $BOX", "docker rm -f guest", ""),
    ),
    "embedded dns": _rule(DB, M, "filter INPUT -i lo -p udp -j DROP", "firewall", "DNS queries", "inside web iptables"),
    "macvlan private": _setting(
        "scanner printer:80",
        W,
        "inside scanner ip neigh flush all; for c in scanner printer; do inside $c ip link set eth0 type macvlan mode ",
        "private; done",
        "bridge; done",
        "bridge-port",
    ),
    "macvlan address twice": PacketFault(
        "twin $LAN.201:80",
        M,
        "docker network create -d macvlan -o parent=eth0 --subnet $LAN.0/24 lan; "
        "docker run -d --name twin --network lan --ip $LAN.201 $BOX sleep 999",
        "docker rm -f twin; docker network rm lan",
        "duplicate-address",
        "scanner",
        fixed=False,
    ),
    "macvlan in another subnet": PacketFault(
        "guest $OUT:80",
        M,
        "docker network create -d macvlan -o parent=eth0 --subnet 172.29.0.0/24 lan; "
        "docker run -d --name guest --network lan $BOX",
        "docker rm -f guest; docker network rm lan",
        "no-route",
        "its parent eth0",
        fixed=False,
    ),
    "no proxy arp": PacketFault(
        f"{W} $LAN.226:80",
        M,
        "docker network create --subnet $LAN.224/28 part; docker run -d --name guest --network part $BOX",
        "docker rm -f guest; docker network rm part; sysctl -w net.ipv4.conf.eth0.proxy_arp=0",
        "kernel-setting",
        "proxy_arp",
        fixed=False,  # Docker also drops packets that are routed to a container
    ),
    "macvlan interface removed": PacketFault(
        "scanner $OUT:80",
        W,
        "inside scanner ip link del eth0",
        "docker restart -t 0 scanner",
        "interface-down",
        "parent",
    ),
    "bridge with a parent": PacketFault(
        "guest 192.0.2.10:80",
        W,
        "docker network create -o parent=eth0 --subnet 192.0.2.0/24 other; "
        "docker run -d --name guest --network other $BOX",
        "docker rm -f guest; docker network rm other",
        "subnet-overlap",
        "-d macvlan",
        fixed=False,
    ),
    "macvlan down": _setting(LAN, W, "inside printer ip link set eth0 ", "down", "up", "interface-down"),
    "macvlan rule": _rule(LAN, W, "filter INPUT -j DROP", "firewall", "printer", "inside printer iptables"),
    # Causes without a command that fixes them
    "macvlan from its node": PacketFault(f"{W} printer:80", W, "", "", "macvlan-host", fixed=False),
    "address on another network": PacketFault(
        "app6 172.30.0.30:80",
        M,
        "docker run -d --name guest --network local --ip 172.30.0.30 $BOX; docker network connect six guest",
        "docker rm -f guest",
        "other-network-address",
        fixed=False,
    ),
    "mesh over ipv6": PacketFault(f"{M} [::1]:8080", M, "", "", "address-family", fixed=False),
    "no listener": _server("sleep 999", "not-listening"),
    "listener on loopback": _server("httpd -f -p 127.0.0.1:80", "listens-on-loopback"),
    "published port taken": PacketFault(
        f"{M} {W}:9100",
        M,
        f"{_SERVICE} --name rival --constraint node.hostname=={M} -p 9100:80 $BOX; "
        "until docker service ps rival | grep -q 'Running.*Running'; do sleep 0.2; done",
        "docker service rm rival",
        "port-clash",
        fixed=False,
    ),
    "bad checksum": _nft(CACHE, M, "ip", "postrouting", "tcp dport 80 @th,128,16 set 1", "", "inside app")._replace(
        cause="checksum-offload",
        names="",
        fixed=False,
        # The kernel does not verify a checksum that is left to a virtual interface.
        also=_rule("", M, "mangle OUTPUT -p tcp -j CHECKSUM --checksum-fill", "", run="inside app iptables"),
    ),
}
