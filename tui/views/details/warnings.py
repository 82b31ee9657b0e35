"""Explanations and fixes for unusual engine settings.

Sources: moby ``daemon/info_unix.go`` (the texts of ``docker info``) and Docker's manual.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from backends.model import EngineInfo


@dataclass(frozen=True, slots=True)
class UnusualSetting:
    """A warning from ``docker info`` or an unusual engine setting, with an explanation and a fix."""

    what: str
    explanation: str
    fix: str = ""
    """How to fix the setting; empty if no fix is needed."""
    serious: bool = True
    """True for warnings, false for notes."""


#: (substring of an engine warning, explanation, fix)
_KNOWN: tuple[tuple[str, str, str], ...] = (
    (
        "bridge-nf-call-iptables",
        "traffic within a bridge bypasses iptables; containers may not reach ports published on the same bridge",
        "sudo modprobe br_netfilter",
    ),
    ("bridge-nf-call-ip6tables", "IPv6 traffic within a bridge bypasses ip6tables", "sudo modprobe br_netfilter"),
    (
        "No swap limit",
        "memory limits do not include swap: containers may use all of it",
        "boot the kernel with swapaccount=1, or use cgroups v2",
    ),
    (
        "No memory limit",
        "memory limits of containers and services are ignored",
        "boot the kernel with cgroup_enable=memory",
    ),
    ("No pids limit", "limits on processes are ignored", "use a kernel with CONFIG_CGROUP_PIDS"),
    ("No kernel memory limit", "kernel memory limits are ignored; newer engines no longer support them", ""),
    ("No oom kill disable", "--oom-kill-disable is ignored, as on all machines with cgroups v2", ""),
    ("No cpu cfs quota", "--cpus and --limit-cpu are ignored", "use a kernel with CONFIG_CFS_BANDWIDTH"),
    ("No cpu cfs period", "--cpu-period is ignored", "use a kernel with CONFIG_CFS_BANDWIDTH"),
    ("No cpu shares", "--cpu-shares is ignored", "use a kernel with CONFIG_FAIR_GROUP_SCHED"),
    ("No cpuset", "--cpuset-cpus is ignored", "use a kernel with CONFIG_CPUSETS"),
    (
        "No blkio",
        "limits on disk throughput are ignored",
        "use a kernel with CONFIG_BLK_DEV_THROTTLING and the io cgroup controller",
    ),
    ("No io.", "limits on disk throughput are ignored", "use a kernel and cgroups with the io controller"),
    (
        "IPv4 forwarding is disabled",
        "containers cannot reach other hosts, and published ports do not work",
        "sudo sysctl -w net.ipv4.ip_forward=1",
    ),
    (
        "API is accessible on",
        "anyone who can reach that port has root on this host",
        "use TLS or ssh:// and remove the tcp:// listener",
    ),
    ("Access to the remote API is equivalent to root", "", ""),
    (
        "storage-driver is deprecated",
        "newer engines may not start with it",
        "move to overlay2 and pull the images again",
    ),
    (
        "storage driver is deprecated",
        "newer engines may not start with it",
        "move to overlay2 and pull the images again",
    ),
    ("userspace storage driver", "slow, and not intended for production", "use overlay2"),
    (
        "d_type",
        "the backing file system lacks d_type, which overlay2 needs",
        "back up the data, then reformat XFS with ftype=1",
    ),
    ("cgroup v1", "future engines will not support it", "boot the system with cgroups v2"),
    ("Running in rootless-mode without cgroups", "limits are ignored", "use cgroups v2 with systemd delegation"),
)


def unusual_settings(engine: EngineInfo) -> tuple[UnusualSetting, ...]:
    """Finds an engine's unusual settings.

    The warnings from ``docker info`` come first. The results of dnet-tui's own checks follow.
    """
    messages = [message for text in engine.warnings if (message := text.strip().removeprefix("WARNING:").strip())]
    reported = "\n".join(messages).lower()
    # From API 1.48 on the engine loads the module on demand, and these two fields are always false or absent.
    on_demand = bool(engine.api_version) and _number(engine.api_version) >= (1, 48)
    for piece, is_ok, warning in (
        ("ipv4 forwarding", engine.ipv4_forwarding, "IPv4 forwarding is disabled"),
        ("bridge-nf-call-iptables", on_demand or engine.bridge_nf_iptables, "bridge-nf-call-iptables is disabled"),
        ("bridge-nf-call-ip6tables", on_demand or engine.bridge_nf_ip6tables, "bridge-nf-call-ip6tables is disabled"),
        ("memory limit", engine.memory_limit, "No memory limit support"),
        ("swap limit", engine.swap_limit, "No swap limit support"),
        ("pids limit", engine.pids_limit, "No pids limit support"),
    ):
        if not is_ok and piece not in reported:
            messages.append(warning)
    return (*map(_explained, messages), *_settings(engine))


def _explained(warning: str) -> UnusualSetting:
    known = ((explanation, fix) for piece, explanation, fix in _KNOWN if piece.lower() in warning.lower())
    return UnusualSetting(warning, *next(known, ("", "")))


#: Local registries need no TLS; engines list them by default.
_LOOPBACK = frozenset({"127.0.0.0/8", "::1/128"})


def _settings(engine: EngineInfo) -> Iterator[UnusualSetting]:
    in_swarm = engine.swarm.state not in ("", "inactive")
    if engine.live_restore and in_swarm:
        why = "incompatible with swarm mode: the engine does not allow both"
        yield UnusualSetting("live-restore is on", why, "set live-restore to false in daemon.json")
    if insecure := ", ".join(r for r in engine.insecure_registries if r not in _LOOPBACK):
        why = "pulls from them are neither encrypted nor authenticated"
        yield UnusualSetting(
            f"insecure registries: {insecure}", why, "remove them from insecure-registries in daemon.json"
        )
    if engine.rootless and in_swarm:
        yield UnusualSetting("rootless mode", "no support for overlay networks", "run the engine as root for a swarm")
    if engine.api_version and _number(engine.api_version) < (1, 44):
        why = "the engine is old: newer clients refuse to connect to it"
        yield UnusualSetting(f"API {engine.api_version}", why, "upgrade to engine 25 or later (API 1.44)", False)
    if engine.cgroup_version == "1":
        why = "newer engines and OSes are dropping cgroups v1"
        yield UnusualSetting("cgroups v1", why, "boot the system with cgroups v2", False)
    if engine.experimental:
        why = "they may change or disappear with any version"
        yield UnusualSetting("experimental features are on", why, "set experimental to false in daemon.json", False)
    if engine.debug:
        yield UnusualSetting("debug is on", "the engine logs far more", "set debug to false in daemon.json", False)
    if engine.http_proxy or engine.https_proxy:
        yield UnusualSetting("pulls through a proxy", f"except: {engine.no_proxy or 'none'}", "", False)


def _number(version: str) -> tuple[int, ...]:
    parts = version.split(".")
    return tuple(int(p) for p in parts if p.isdecimal() and len(p) < 10)
