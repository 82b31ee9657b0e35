"""Checks of a machine that is to join, judged by its answers. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from backends.errors import BackendError
from backends.joining.machine import Facts
from backends.joining.ports import GOSSIP_PORT, MANAGER_PORT, Arrives, Probe, Tried, manager_port
from backends.model import EngineInfo, Snapshot
from backends.quoting import command_line
from backends.state.wording import listing, plural

#: Seconds of clock skew that are worth a warning, and from which a new certificate may not be valid yet: swarmkit dates
#: certificates back by an hour.
SKEW, TOO_MUCH = 1.0, 3300.0


class CheckState(StrEnum):
    """Result of a check."""

    OK = "ok"
    WARN = "warn"
    """Joins, with something worth knowing."""
    FAIL = "fail"
    """Joins on confirmation only, since it would not work properly."""
    STOP = "stop"
    """Cannot join as it is."""
    UNKNOWN = "unknown"
    """Not tested, for a reason."""
    WAIT = "wait"
    """Still being tested."""
    NONE = "none"
    """Impossible to test, since an earlier check failed."""


@dataclass(frozen=True, slots=True)
class Check:
    """Check of one property of a machine."""

    id: str
    """``ssh``, ``engine``, ``swarm``, ``name``, ``clock``, ``modules``, ``managers``, or a port: ``7946/udp``."""
    state: CheckState
    short: str = ""
    """Text for a cell of a table."""
    sentence: str = ""
    """Full text, if there is anything to say."""
    mend: str = ""
    """Command to run on the machine that fixes the problem; empty where there is none."""


@dataclass(frozen=True, slots=True)
class Looked:
    """Answers of a machine so far; ``None`` where it was not asked yet."""

    login: str = ""
    problem: BackendError | None = None
    """Reason why it is not reachable."""
    rtt: float | None = None
    """Round trip time in seconds."""
    facts: Facts | None = None
    engine: EngineInfo | None = None
    engine_problem: BackendError | None = None
    tried: Tried | None = None
    ahead: float | None = None
    """Seconds by which its clock is ahead of this manager's."""


def ports_of(snapshot: Snapshot) -> tuple[tuple[int, str], ...]:
    """Returns (port, protocol) of all ports to test, in the order in which they are shown: first the managers' port, at
    which machines join."""
    data_port = snapshot.swarm.data_path_port if snapshot.swarm is not None else 4789
    managers = manager_port(snapshot.nodes.get(snapshot.node_id))
    return ((managers, "tcp"), (GOSSIP_PORT, "tcp"), (GOSSIP_PORT, "udp"), (data_port, "udp"))


def judge(looked: Looked, role: str, snapshot: Snapshot, *, managers_beside: int = 0) -> tuple[Check, ...]:
    """Judges all checks of a machine that is to be a ``worker`` or a ``manager``. ``managers_beside`` counts the other
    machines that are to join as managers."""
    found = [_ssh(looked)]
    blocked = CheckState.NONE if looked.problem is not None else CheckState.WAIT
    info = looked.engine
    if info is None:
        if looked.engine_problem is not None:
            found.append(Check("engine", CheckState.STOP, "none", _said(looked.engine_problem)))
            blocked = CheckState.NONE
        else:
            found.append(Check("engine", blocked))
        found += [Check(id, blocked) for id in ("swarm", "name")]
    else:
        found += [_engine(info, snapshot), _membership(info, snapshot), _name(info, snapshot)]
    found.append(_clock(looked) if looked.facts is not None else Check("clock", blocked))
    tried = looked.tried
    if tried is not None and info is not None and info.swarm.state not in ("", "inactive"):
        tried = replace(tried, busy=())  # its own engine uses them
    if tried is None:
        found += [Check(f"{port}/{protocol}", blocked) for port, protocol in ports_of(snapshot)]
    else:
        found += [_port(tried, port, protocol, role) for port, protocol in ports_of(snapshot)]
    found.append(_modules(looked.facts) if looked.facts is not None else Check("modules", blocked))
    if role == "manager":
        found += _managers(snapshot, managers_beside)
    return tuple(found)


def _said(error: BackendError) -> str:
    return f"{error} {error.hint}".strip()


def _ssh(looked: Looked) -> Check:
    if looked.problem is not None:
        short = {"HostKeyChanged": "key", "HostKeyUnknown": "key", "HostKeyRevoked": "key", "AuthRefused": "login"}
        return Check("ssh", CheckState.STOP, short.get(type(looked.problem).__name__, "none"), _said(looked.problem))
    if looked.rtt is None:
        return Check("ssh", CheckState.WAIT)
    return Check("ssh", CheckState.OK, f"{max(1, round(looked.rtt * 1000))} ms")


def _engine(info: EngineInfo, snapshot: Snapshot) -> Check:
    if info.live_restore:
        return Check(
            "engine",
            CheckState.STOP,
            info.version,
            "live-restore is on, which swarm mode forbids.",
            'take "live-restore" out of /etc/docker/daemon.json, then: systemctl restart docker',
        )
    short = info.version.partition("+")[0]
    versions = [node.engine_version for node in snapshot.nodes.values() if node.engine_version]
    usual = max(set(versions), key=versions.count) if versions else info.version
    if info.version != usual:
        also = listing([n.name for n in snapshot.nodes.values() if n.engine_version == info.version], 3)
        tail = (
            f"; {also} {'is' if ',' not in also and ' and ' not in also else 'are'} of that version too" if also else ""
        )
        sentence = (
            f"{info.version}; the swarm has {usual} on {plural(versions.count(usual), 'node')}. It may join{tail}."
        )
        return Check("engine", CheckState.WARN, short, sentence)
    return Check("engine", CheckState.OK, short)


def _membership(info: EngineInfo, snapshot: Snapshot) -> Check:
    member, own = info.swarm, snapshot.engine.swarm if snapshot.engine is not None else None
    if member.state in ("", "inactive"):
        return Check("swarm", CheckState.OK, "none")
    if member.node_id in snapshot.nodes or (
        own is not None and member.cluster_id and member.cluster_id == own.cluster_id
    ):
        return Check("swarm", CheckState.STOP, "this", "It is already a node of this swarm.")
    if member.state == "pending":
        sentence = "It is already trying to join a swarm; that must be ended first."
        return Check("swarm", CheckState.STOP, "pending", sentence, "docker swarm leave --force")
    if member.state == "locked":
        return Check(
            "swarm", CheckState.STOP, "locked", "It is a locked manager of a swarm.", "docker swarm leave --force"
        )
    if member.state == "error" and not member.node_id:
        sentence = (
            f"It could not join a swarm, or cannot work as a node of one: {member.error or 'it does not say why'}."
        )
        return Check("swarm", CheckState.STOP, "error", sentence, "docker swarm leave --force")
    managers = listing([address for _, address in member.remote_managers], 2)
    sentence = f"It is in another swarm{f', of {managers}' if managers else ''}: {member.error or member.state}."
    if member.control_available:
        sentence += " It is a manager there: leaving may cost that swarm its quorum, or all of it."
    return Check(
        "swarm",
        CheckState.STOP,
        "other",
        sentence,
        f"docker swarm leave{' --force' if member.control_available else ''}",
    )


def _name(info: EngineInfo, snapshot: Snapshot) -> Check:
    same = [node for node in snapshot.nodes.values() if node.hostname == info.name and node.id != info.swarm.node_id]
    if not same:
        return Check("name", CheckState.OK, "free")
    if all(node.state == "down" for node in same):
        sentence = (
            f"A node {info.name} is in the list and down. If that was this machine, remove the old entry afterwards."
        )
        return Check("name", CheckState.WARN, "down", sentence)
    sentence = f"Its host name is {info.name}, like a node of this swarm: two of one name are hard to tell apart."
    return Check("name", CheckState.FAIL, "taken", sentence, f"hostnamectl set-hostname {_other(info.name, snapshot)}")


def _other(name: str, snapshot: Snapshot) -> str:
    """Returns a similar name that is free."""
    stem = name.rstrip("0123456789") or f"{name}-"
    taken = {node.hostname for node in snapshot.nodes.values()}
    return next(text for text in (f"{stem}{number}" for number in range(1, 10_000)) if text not in taken)


def _clock(looked: Looked) -> Check:
    ahead, unsure = looked.ahead, looked.facts.unsure if looked.facts is not None else 0.0
    if ahead is None:
        return Check("clock", CheckState.UNKNOWN, "", "Its clock could not be read: not tested.")
    short = f"{'+' if ahead >= 0 else '−'}{_span(abs(ahead))}" if abs(ahead) > unsure else f"±{_span(unsure)}"
    if abs(ahead) - unsure <= SKEW:
        return Check("clock", CheckState.OK, short)
    where = "ahead of" if ahead > 0 else "behind"
    sentence = f"Its clock is {_span(abs(ahead))} {where} this manager's"
    mend = "timedatectl set-ntp true"
    if abs(ahead) >= TOO_MUCH:
        return Check("clock", CheckState.FAIL, short, f"{sentence}: certificates may not be valid there.", mend)
    return Check("clock", CheckState.WARN, short, f"{sentence}: times of events and logs will be off.", mend)


def _span(seconds: float) -> str:
    if seconds < 0.9995:
        return f"{round(seconds * 1000)} ms"
    if seconds < 120:
        return f"{seconds:.1f} s"
    return f"{round(seconds / 60)} min" if seconds < 7200 else f"{round(seconds / 3600)} h"


def _modules(facts: Facts) -> Check:
    if not facts.missing:
        return Check("modules", CheckState.OK)
    what = {
        "vxlan": "overlay networks carry nothing",
        "ip_vs": "virtual IPs and the routing mesh answer nothing there",
        "br_netfilter": "overlay traffic may pass by the packet filter",
    }
    effects = listing([what[name] for name in facts.missing if name in what], 3)
    names = listing(facts.missing, 3)
    return Check(
        "modules",
        CheckState.WARN,
        names,
        f"Its kernel lacks {names}: {effects}.",
        command_line("modprobe -a" if len(facts.missing) > 1 else "modprobe", *facts.missing),
    )


def _port(tried: Tried, port: int, protocol: str, role: str) -> Check:
    id = f"{port}/{protocol}"
    managers = protocol == "tcp" and port != GOSSIP_PORT
    # Managers may have different ports, but a machine that joins takes the usual one.
    probes = [
        p for p in tried.probes if p.protocol == protocol and (p.port != GOSSIP_PORT if managers else p.port == port)
    ]
    if protocol == "tcp" and (MANAGER_PORT if managers else port) in tried.busy:
        sentence = "Another program uses this port there: the engine could not listen."
        return Check(id, CheckState.FAIL, "in use", sentence)
    if managers and role == "worker":
        # Only managers are connected to on this port; it matters once the worker is promoted.
        probes = [p for p in probes if not p.inward] or probes
    there = [p for p in probes if p.inward and p.arrives is Arrives.NO]
    back = [p for p in probes if not p.inward and p.arrives is Arrives.NO]
    if there or back:
        arrow = "⇄" if there and back else "→" if there else "←"
        mend = _filter(there[0].port, protocol) if there else ""
        return Check(id, CheckState.FAIL, arrow, " ".join(_lost(protocol, probes, there, back)), mend)
    if not probes:
        return Check(id, CheckState.UNKNOWN, "", "Not tested: no node of the swarm could be asked.")
    unknown = [p for p in probes if p.arrives is Arrives.UNKNOWN]
    if unknown:
        mark = CheckState.UNKNOWN if len(unknown) == len(probes) else CheckState.OK
        return Check(id, mark, "?" if mark is CheckState.OK else "", f"Not tested {_untested(unknown)}.")
    return Check(id, CheckState.OK)


def _untested(probes: Sequence[Probe]) -> str:
    """Lists untested nodes by reason: ``with worker-4: its host key has changed``."""
    by_reason: dict[str, dict[str, None]] = {}
    for probe in probes:
        by_reason.setdefault(probe.note, {})[probe.node] = None
    return "; ".join(f"with {listing(list(nodes), 3)}: {reason}" for reason, nodes in by_reason.items())


def _lost(protocol: str, probes: Sequence[Probe], there: Sequence[Probe], back: Sequence[Probe]) -> Iterator[str]:
    verb = "Does not arrive" if protocol == "udp" else "Gets no connection"
    if there:
        of = sum(1 for p in probes if p.inward and p.arrives is not Arrives.UNKNOWN)
        many = f"any of {plural(of, 'node')}" if len(there) == of and of > 1 else listing([p.node for p in there], 3)
        yield f"{verb} there from {many} ({there[0].note})."
    if back:
        yield f"{verb} from there at {listing([p.node for p in back], 3)} ({back[0].note})."
    if there and not back and any(p.arrives is Arrives.YES for p in probes if not p.inward):
        yield "The other direction works: a packet filter on that machine, or before it."
    elif back and not there:
        where = back[0].node if len(back) == 1 else "the nodes"
        yield f"A packet filter at {where}, or one there that lets nothing out."


def _filter(port: int, protocol: str) -> str:
    return command_line("iptables -I INPUT -p", protocol, "--dport", port, "-j", "ACCEPT")


def _managers(snapshot: Snapshot, beside: int) -> Iterator[Check]:
    before = sum(1 for node in snapshot.nodes.values() if node.role == "manager")
    after = before + beside + 1
    if after % 2:
        return
    sentence = (
        f"{after} managers survive the loss of {(after - 1) // 2}, as {after - 1} do. An odd number is better: "
        f"{after + 1}, or keep {after - 1}."
    )
    yield Check("managers", CheckState.WARN, f"{after}", sentence)


def worst(checks: Sequence[Check]) -> CheckState:
    """Returns the decisive state: ``STOP`` before ``FAIL`` before ``WAIT`` before ``OK``."""
    marks = {check.state for check in checks}
    return next((mark for mark in (CheckState.STOP, CheckState.FAIL, CheckState.WAIT) if mark in marks), CheckState.OK)
