"""Runs commands on local or remote machines, and collects their system information."""

from __future__ import annotations

import asyncio
import shlex
import time
from dataclasses import dataclass, replace

from backends.access.names import is_address
from backends.cluster_api import Machine

#: Seconds that a machine may take to report its facts.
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
    """Maximum error of ``ahead``: half the round trip."""
    missing: tuple[str, ...] = ()
    """Kernel modules that are neither loaded nor available."""
    uplink: str = ""
    """Source address that the machine uses to reach the ``towards`` address of ``fetch_facts``."""
    tcp: frozenset[int] | None = None
    """Listening TCP ports; ``None`` if they could not be read from ``/proc/net``."""
    udp: frozenset[int] | None = None


_SCRIPT = """
cd /
say() { printf '%s=%s\\n' "$1" "$2"; }
say bash "$(command -v bash)"
for m in MODULES; do
  if [ -d /sys/module/$m ] || grep -qs "/$m.ko" "/lib/modules/$(uname -r)/modules.builtin" ||
     PATH=$PATH:/sbin:/usr/sbin modprobe -nq $m 2>/dev/null; then :; else say missing $m; fi
done
say tcp "$(awk '$4=="0A"{sub(/.*:/,"",$2); printf "%s ",$2}' /proc/net/tcp /proc/net/tcp6 2>/dev/null)"
say udp "$(awk '$2~/:/{sub(/.*:/,"",$2); printf "%s ",$2}' /proc/net/udp /proc/net/udp6 2>/dev/null)"
export PATH=$PATH:/sbin:/usr/sbin
[ -n "TO" ] && say uplink "$(ip -o route get TO 2>/dev/null | sed -n 's/.* src \\([^ ]*\\).*/\\1/p' | head -n1)"
"""


async def fetch_facts(machine: Machine, *, towards: str = "") -> Facts:
    """Returns a remote machine's system information, including how far its clock is ahead of ours.

    If ``towards`` is an IP address, the result includes the source address that the machine uses to reach it. Raises
    ``BackendError``.
    """
    script = _SCRIPT.replace("MODULES", " ".join(MODULES)).replace("TO", towards if _is_shell_safe(towards) else "")
    done = await machine.run(f"sh -c {shlex.quote(script)}", limit=_TIMEOUT)
    facts = read_facts(done.stdout.decode("utf-8", "replace"))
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
    tcp = _ports(values.get("tcp"))
    return Facts(
        bash=values.get("bash", ""),
        missing=tuple(value for name, value in lines if name == "missing"),
        uplink=values.get("uplink", ""),
        tcp=tcp,
        # Either list may be empty, but if one can be read, so can the other.
        udp=_ports(values.get("udp")) or (frozenset() if tcp is not None else None),
    )


def _ports(text: str | None) -> frozenset[int] | None:
    """Parses a list of hexadecimal port numbers taken from ``/proc/net``.

    Returns ``None`` if ``text`` is malformed. Also returns ``None`` if it is empty, which means that ``/proc/net``
    could not be read.
    """
    try:
        return frozenset(int(word, 16) for word in (text or "").split()) or None
    except ValueError:
        return None


def _is_shell_safe(text: str) -> bool:
    """Returns whether ``text`` is an IP address that needs no shell quoting."""
    return is_address(text) and "%" not in text
