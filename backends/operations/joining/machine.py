"""Runs commands on local or remote machines, and collects their system information."""

from __future__ import annotations

import asyncio
import shlex
import time
from dataclasses import dataclass, replace

from backends.model.access.names import is_address
from backends.nodes.cluster_api import Machine
from backends.on_node.procfs import socket_rows
from backends.on_node.tables import parse_endpoint

#: Timeout in seconds for collecting a machine's system information.
_TIMEOUT = 15.0
#: Kernel modules that the swarm's networks need.
MODULES = ("vxlan", "ip_vs", "br_netfilter")


@dataclass(frozen=True, slots=True)
class Facts:
    """System information about a machine that is to join the swarm; unavailable fields are empty."""

    bash: str = ""
    """Path of bash."""
    ahead: float | None = None
    """Seconds by which the machine's clock is ahead of the local clock."""
    uncertainty: float = 0.0
    """Maximum error of the clock offset ``ahead`` in seconds, which is half the round-trip time."""
    missing: tuple[str, ...] = ()
    """Kernel modules that swarm networking needs, and that are neither loaded nor available."""
    uplink: str = ""
    """The source IP address that the machine uses to reach the manager (``towards`` in ``fetch_facts``)."""
    tcp: frozenset[int] | None = None
    """Listening TCP ports; ``None`` if they could not be read from ``/proc/net``."""
    udp: frozenset[int] | None = None
    firewall: str = ""
    """The active firewall manager, ``ufw`` or ``firewalld``; empty if neither is active."""


#: The socket tables come last, because long output is cut off. Of the TCP sockets, only listeners (0A) are sent.
_SCRIPT = """
cd /
say() { printf '%s=%s\\n' "$1" "$2"; }
say bash "$(command -v bash)"
for m in MODULES; do
  if [ -d /sys/module/$m ] || grep -qs "/$m.ko" "/lib/modules/$(uname -r)/modules.builtin" ||
     PATH=$PATH:/sbin:/usr/sbin modprobe -nq $m 2>/dev/null; then :; else say missing $m; fi
done
grep -qsx ENABLED=yes /etc/ufw/ufw.conf && say firewall ufw
grep -qsx firewalld /proc/[0-9]*/comm && say firewall firewalld
export PATH=$PATH:/sbin:/usr/sbin
[ -n "TO" ] && say uplink "$(ip -o route get TO 2>/dev/null | sed -n 's/.* src \\([^ ]*\\).*/\\1/p' | head -n1)"
grep -hs ' 0A ' /proc/net/tcp /proc/net/tcp6 | sed 's/^/tcp=/'
cat /proc/net/udp /proc/net/udp6 2>/dev/null | sed 's/^/udp=/'
"""


async def fetch_facts(machine: Machine, *, towards: str = "") -> Facts:
    """Returns a remote machine's system information, including how far its clock is ahead of ours.

    If ``towards`` is an IP address, the result includes the source address that the machine uses to reach it. Raises
    ``BackendError``.
    """
    shell_safe = is_address(towards) and "%" not in towards
    script = _SCRIPT.replace("MODULES", " ".join(MODULES)).replace("TO", towards if shell_safe else "")
    done = await machine.run(f"sh -c {shlex.quote(script)}", limit=_TIMEOUT)
    facts = read_facts(done.stdout.decode("utf-8", "replace"))
    if done.skipped:  # the output was truncated, so a port that is not listed may still be in use
        facts = replace(facts, tcp=None, udp=None)
    before, started_at = asyncio.get_running_loop().time(), time.time()
    clock = await machine.run("date +%s.%N", limit=_TIMEOUT)
    took = asyncio.get_running_loop().time() - before
    try:
        remote_time = float(clock.stdout.decode("ascii", "replace").strip().rstrip("N"))
    except ValueError:
        return facts
    return replace(facts, ahead=remote_time - (started_at + took / 2), uncertainty=took / 2)


def read_facts(text: str) -> Facts:
    """Parses a machine's system information from the ``name=value`` lines printed by the script ``_SCRIPT``."""
    lines = [line.partition("=")[::2] for line in text.splitlines() if "=" in line]
    values = dict(lines)

    def ports(protocol: str) -> frozenset[int]:
        table = "".join(f"{value}\n" for name, value in lines if name == protocol)
        return frozenset(parse_endpoint(local)[1] for local, *_ in socket_rows(table))

    tcp = ports("tcp") or None
    return Facts(
        bash=values.get("bash", ""),
        missing=tuple(value for name, value in lines if name == "missing"),
        uplink=values.get("uplink", ""),
        firewall=values.get("firewall", ""),
        tcp=tcp,
        # Either list may be empty, but if one can be read, so can the other.
        udp=ports("udp") or (frozenset() if tcp is not None else None),
    )
