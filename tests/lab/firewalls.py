"""The real ufw and firewalld, set up on a node as guides to Swarm do. They run only in the node's own namespaces."""

from __future__ import annotations

import itertools
import os
import subprocess
from pathlib import Path
from typing import NamedTuple

from tests.lab import engines
from tests.lab.node import LabNode

_PORTS = "2377/tcp 7946/tcp 7946/udp 4789/udp"

_DOCKER_JUMP = "-A FORWARD -j DOCKER-USER"


class Firewall(NamedTuple):
    """Shell scripts that start a firewall, and that print its configuration."""

    start: str
    show: str


UFW = Firewall(
    start=f"""
cp /usr/share/ufw/iptables/*.rules /usr/share/ufw/ufw.conf /etc/ufw/
ufw default deny incoming
for port in 22/tcp {_PORTS}; do ufw allow $port; done
ufw --force enable
""",
    show="ufw status verbose; find /etc/ufw /etc/default/ufw -type f -exec sha256sum {} +",
)

UFW_BOTH_WAYS = UFW._replace(
    start=f"{UFW.start}for port in {_PORTS}; do ufw allow out $port; done; ufw default deny outgoing"
)

#: Its default zone admits SSH and rejects the rest. Its backend is nftables.
FIREWALLD = Firewall(
    start=f"""
id messagebus || useradd --system messagebus
mkdir -p /run/dbus
dbus-daemon --system --fork
firewall-offline-cmd $(printf -- '--add-port=%s ' {_PORTS})
setsid firewalld --nofork --nopid </dev/null >/var/log/firewalld.out 2>&1 &
until firewall-cmd --state; do kill -0 $! || {{ cat /var/log/firewalld* >&2; exit 1; }}; sleep 0.5; done
""",
    show="""
firewall-cmd --list-all-zones; nft --stateless list table inet firewalld
find /etc/firewalld -type f -exec sha256sum {} +
""",
)

#: No rules, but the program ``nft``.
NFT = Firewall(start="true", show="nft --stateless list ruleset")


def fetch() -> None:
    """Unpacks the firewalls' packages, unless that has been done."""
    subprocess.run(["sh", Path(__file__).with_name("fetch_firewalls.sh")], check=True)


def start(node: LabNode, firewall: Firewall) -> None:
    """Starts a firewall and then the engine, as at boot: only then does Docker register with firewalld."""
    for kind in ("net", "mnt"):
        if os.readlink(f"/proc/{node.pid}/ns/{kind}") == os.readlink(f"/proc/self/ns/{kind}"):
            raise RuntimeError(f"{node.name} shares this machine's {kind} namespace")
    files = engines.cache_folder() / "firewalls"
    node.shut_engine()
    node.run("mount", "-t", "overlay", "-o", f"lowerdir={files}/usr:/usr", "overlay", "/usr")
    node.run("cp", "-r", f"{files}/etc", "/")
    node.run("sh", "-ec", firewall.start)
    node.start_engine()


def configuration(node: LabNode, firewall: Firewall) -> list[str]:
    """The firewall's settings, its files and the kernel's rules, without counters and dates."""
    rules = r"{ iptables-save; ip6tables-save; } | sed '/^#/d; s/ \[[0-9:]*\]$//'"
    lines = node.run("sh", "-ec", f"{firewall.show}\n{rules}").splitlines()
    # Under firewalld, Docker 20.10 may insert its own jump a second time when it creates a network.
    return [line for before, line in itertools.pairwise(["", *lines]) if not before == line == _DOCKER_JUMP]
