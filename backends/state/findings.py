"""Problems that need attention in a snapshot, worst first."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from msgspec import Struct

from backends.model import Container, Key, Kind, Node, Snapshot, Task, Trouble
from backends.model.load import ID_LENGTH, MUCH
from backends.state.grouping import Grouping, Memo
from backends.state.health import container_health, network_health, node_health, quorum
from backends.state.judged import services_health
from backends.state.placement import why_pending
from backends.state.ports import PublishedAt
from backends.state.relations import FEW_NETWORKS, Relations, relations
from backends.state.service_health import ServiceHealth
from backends.state.severity import Severity
from backends.state.wording import duration, listing, plural, short_image, size

#: What findings of an examination are about: one goes to its page.
DOCTOR = Key(Kind.SWARM, "doctor")
#: Seconds before its end from which a root certificate is reported.
_CA_SOON = 30 * 86400.0
#: Seconds without any change of its tasks after which a service that lacks replicas does not count as starting.
_STUCK = 120.0
#: Estimated part of its addresses below which a network is not counted: far below what is reported.
_ROOMY = 0.2


class Finding(Struct, frozen=True):
    """Problem that needs attention."""

    check: str
    """What it is about, as ``dnet-tui check`` and the rules of alarms name it: ``replicas updates nodes quorum
    certificate networks ports health disk load``, and ``doctor`` for what only an examination finds: that is neither
    checked nor rung for."""
    key: Key
    name: str
    severity: Severity
    word: str
    """State word: ``failing``, ``down``, ``pending``, …"""
    sentence: str
    error: str = ""
    """The engine's whole text, unless the sentence has it already."""
    since: float | None = None
    suggestions: tuple[str, ...] = ()
    """IDs of actions that help: ``logs``, ``open``, ``why``, ``rollback``, ``activate``, ``inspect``."""
    hint: str = ""
    """Effect of the action where its title does not tell it: ``roll back to shop/worker:1.9``."""

    @property
    def kind(self) -> Kind:
        """Kind of its object; a plain engine counts as a node."""
        return Kind.NODE if self.key.kind is Kind.ENGINE else self.key.kind


def findings(snapshot: Snapshot, now: float) -> tuple[Finding, ...]:
    """Collects all problems, worst first. ``now`` is in seconds since the epoch."""
    health = services_health(snapshot, now)
    s = snapshot
    # Containers change with every event: findings that rest on other kinds are not computed again for that.
    slow = _SLOW.get(
        (health, s.services, s.engine, s.nodes, s.networks, s.swarm, s.tasks, s.killed),
        lambda: (
            *_of_swarm(snapshot, now),
            *_of_services(snapshot, health, now),
            *_of_killed(snapshot, health, now),
            *_of_nodes(snapshot),
            *_of_networks(snapshot),
        ),
        tick=int(now // 5),
    )
    ports = relations(snapshot).ports
    quick = _QUICK.get((ports,), lambda: tuple(_of_ports(ports)))
    troubled = _TROUBLE.of(s.containers, "trouble")
    short = _short_of_room(snapshot)
    return _SORTED.get(
        (slow, quick, troubled, short, s.examined),
        lambda: tuple(
            sorted(
                (*slow, *quick, *_of_containers(troubled, relations(s)), *short, *map(_of_examined, s.examined)),
                key=_urgency,
            )
        ),
    )


def _of_examined(trouble: Trouble) -> Finding:
    severity: Severity = "err" if trouble.severe else "warn"
    word = "failing" if trouble.severe else "degraded"
    return Finding("doctor", DOCTOR, trouble.name, severity, word, trouble.sentence, "", trouble.since, ("doctor",))


def _short_of_room(s: Snapshot) -> tuple[Finding, ...]:
    """What lacks memory, CPU or disk. The same object as long as nothing of it changed, although figures always do."""
    found = _LOAD.get(
        (s.load, s.containers, s.tasks, s.services, s.nodes, s.engine, s.killed), lambda: tuple(_of_load(s))
    )
    _LAST[0] = _LAST[0] if _LAST[0] == found else found
    return _LAST[0]


def _of_load(s: Snapshot) -> Iterator[Finding]:
    index = relations(s)
    for node_id, load in s.load.items():
        if load.disk_short:
            sentence = f"its disk is nearly full: less than a tenth of {size(load.disk)} is free for docker"
            key = Key(Kind.NODE if node_id in s.nodes else Kind.ENGINE, node_id)
            yield Finding("disk", key, s.node_name(node_id), "warn", "filling", sentence, "", None, ("open",))
        if not load.short:
            continue
        # Where the engine refuses us, tasks tell of the containers.
        boxes: dict[str, Container | Task] = {one.container_id[:ID_LENGTH]: one for one in index.tasks_on(node_id)}
        boxes |= {one.id[:ID_LENGTH]: one for one in index.containers_on(node_id)}
        for id in load.short:
            one, box = load.containers.get(id), boxes.get(id)
            if one is None or box is None:
                continue
            reasons = []
            # What was heard of is told by ``_of_killed``, as long as it is new.
            if one.killed and s.killed.keys().isdisjoint((box.id, box.service_id)):
                reasons.append(f"{plural(one.killed, 'process', 'processes')} of it killed for memory")
            if one.memory_short:
                reasons.append(f"nears its memory limit of {size(one.memory_limit)}, where the kernel kills it")
            if one.throttled >= MUCH:
                reasons.append("waits much of the time for its CPU limit")
            if not reasons:
                continue
            yield Finding(
                "load",
                box.key,
                index.task_name(box) if isinstance(box, Task) else index.short_name(box.name, box.task_id),
                "warn",
                "degraded",
                "; ".join(reasons),
                suggestions=("open", "logs"),
            )


#: Seconds for which a kill for memory needs attention.
RECENT = 600.0
_BY_SEVERITY = {"err": 0, "warn": 1, "chg": 2}
_BY_KIND = {Kind.SWARM: 0, Kind.SERVICE: 1, Kind.NODE: 2, Kind.NETWORK: 3, Kind.CONTAINER: 4}


def _urgency(f: Finding) -> tuple[int, int, float, str]:
    return (_BY_SEVERITY.get(f.severity, 3), _BY_KIND.get(f.kind, 5), -(f.since or 0.0), f.name)


def _of_swarm(s: Snapshot, now: float) -> Iterator[Finding]:
    membership = s.engine.swarm if s.engine else None
    if membership is None or membership.state in ("", "inactive"):
        return
    key = Key(Kind.SWARM, s.swarm.id if s.swarm else membership.cluster_id)
    if membership.state in ("locked", "error", "pending"):
        sentence = {
            "locked": "this manager is locked; its key opens it: docker swarm unlock",
            "pending": "this node is still joining the swarm",
            "error": "this node cannot take part in the swarm",
        }[membership.state]
        word = "waiting" if membership.state == "pending" else "failed"
        severity: Severity = "warn" if word == "waiting" else "err"
        yield Finding("quorum", key, "swarm", severity, word, sentence, membership.error)
        return
    if not membership.control_available:
        return
    q = quorum(s)
    if q.word == "failed":
        sentence = (
            f"no quorum: {q.reachable} of {plural(q.managers, 'manager')} up, {q.needed} needed; "
            "the swarm runs on, but nothing in it can be changed"
        )
        yield Finding("quorum", key, "swarm", "err", "failed", sentence, q.problem, None, ("nodes",))
    elif s.manager_problem:
        # The managers are unknown: this engine was asked for the first time just now, or it is still waiting.
        sentence = "no quorum: the swarm runs on, but nothing in it can be changed"
        told = s.manager_problem
        yield Finding("quorum", key, "swarm", "err", "failed", sentence, told, None, ("nodes",))
    elif q.word == "degraded":
        lost = [n.name for n in s.nodes.values() if n.manager and n.manager.reachability != "reachable"]
        sentence = (
            f"{q.reachable} of {plural(q.managers, 'manager')} reachable, {listing(lost)} not; "
            f"survives the loss of {q.survives} more"
        )
        yield Finding("quorum", key, "swarm", "warn", "degraded", sentence, "", None, ("nodes",))
    if s.swarm is not None and s.swarm.ca_expires is not None and s.swarm.ca_expires - now < _CA_SOON:
        left = s.swarm.ca_expires - now
        sentence = f"its root certificate ends in {duration(left)}" if left > 0 else "its root certificate ended"
        yield Finding("certificate", key, "swarm", "warn" if left > 0 else "err", "degraded", sentence)


def _of_services(s: Snapshot, health: Mapping[str, ServiceHealth], now: float) -> Iterator[Finding]:
    for id, h in health.items():
        stuck = h.word == "starting" and h.since is not None and now - h.since > _STUCK
        if not stuck and h.word not in ("failing", "pending", "degraded", "updating"):
            continue
        service = s.services[id]
        sentence, error, suggestions, hint = h.reason, h.error, ["open"], ""
        if stuck:
            sentence, suggestions = f"{h.reason}; the others do not start", ["why", "open"]
        elif h.word == "failing":
            suggestions = ["logs", "open"]
        elif h.word == "pending":
            suggestions = ["why", "open"]
            why = why_pending(service, s)
            if why is not None and not why.fitting and why.nodes:
                sentence = f"{h.running} of {h.wanted} replicas; no suitable node: {why.summary}"
        if h.word in ("failing", "degraded") and service.previous_image not in ("", service.image):
            suggestions.append("rollback")
            hint = f"roll back to {short_image(service.previous_image)}"
        if error and error in sentence:
            error = ""
        if now - s.killed.get(service.id, 0.0) < RECENT:
            sentence += "; the kernel kills it at its memory limit"
        yield Finding(
            "updates" if h.word == "updating" or (h.word == "degraded" and h.running >= h.wanted) else "replicas",
            service.key,
            service.name,
            "warn" if stuck or h.severity == "warn" else "chg" if h.severity == "chg" else "err",
            h.word,
            sentence,
            error,
            h.since,
            tuple(suggestions),
            hint,
        )


def _of_killed(s: Snapshot, health: Mapping[str, ServiceHealth], now: float) -> Iterator[Finding]:
    """What was killed for memory a while ago, and runs again."""
    for id, at in s.killed.items():
        found = s.services.get(id) or s.containers.get(id)
        well = id not in health or health[id].severity not in ("err", "warn", "chg")
        if found is not None and well and now - at < RECENT:
            sentence = "the kernel killed a process of it for memory"
            yield Finding("load", found.key, found.name, "warn", "degraded", sentence, "", at, ("open", "logs"))


def _of_nodes(s: Snapshot) -> Iterator[Finding]:
    index = relations(s)
    for node in s.nodes.values():
        h = node_health(node)
        if h.word not in ("down", "unknown", "degraded"):
            continue
        if h.word == "degraded" and s.engine is not None and s.engine.swarm.control_available:
            continue  # reported for the swarm as a whole
        sentence = "; ".join(p for p in (h.reason, _moved(node, index)) if p)
        yield Finding(
            "nodes",
            node.key,
            node.name,
            "err" if h.word == "down" else "warn",
            h.word,
            sentence,
            "",
            node.updated,
            ("open",),
        )


def _moved(node: Node, index: Relations) -> str:
    """Tells how many tasks of a lost node run elsewhere, as far as tasks are listed."""
    tasks = [t for t in index.tasks_on(node.id) if t.state == "running" and t.slot]
    if not tasks:
        return ""
    replaced = sum(
        1
        for t in tasks
        if any(o.slot == t.slot and o.node_id != node.id and o.state == "running" for o in index.tasks_of(t.service_id))
    )
    if replaced == len(tasks):
        return f"its {plural(replaced, 'task')} {'was' if replaced == 1 else 'were'} started on other nodes"
    return f"{replaced} of its {plural(len(tasks), 'task')} run elsewhere"


def _of_networks(s: Snapshot) -> Iterator[Finding]:
    index = relations(s)
    fullness = index.fullness if len(s.networks) > FEW_NETWORKS else {}
    for id, network in s.networks.items():
        if fullness.get(id, 1.0) < _ROOMY or not network.is_swarm:
            continue
        h = network_health(network, index.addresses(network))
        if h.word in ("filling", "failing"):
            severity: Severity = "err" if h.word == "failing" else "warn"
            yield Finding("networks", network.key, network.name, severity, h.word, h.reason, "", None, ("open",))


def _of_ports(ports: Sequence[PublishedAt]) -> Iterator[Finding]:
    told: set[tuple[int, str]] = set()
    for p in ports:
        if not p.conflict or (p.port, p.protocol) in told:
            continue
        told.add((p.port, p.protocol))
        key = Key(Kind.SERVICE, p.service_id) if p.service_id else Key(Kind.CONTAINER, p.container_id)
        sentence = f"wants port {p.port}/{p.protocol} too: {p.conflict}"
        yield Finding("ports", key, p.name, "warn", "degraded", sentence, "", None, ("open",))


def _of_containers(troubled: Sequence[Container], index: Relations) -> Iterator[Finding]:
    for container in troubled:
        h = container_health(container)
        word, sentence = h.word, h.reason
        if container.state == "restarting":
            code = "" if container.exit_code is None else f" (exit {container.exit_code})"
            word, sentence = "failing", f"its engine restarts it again and again{code}"
        elif container.state == "dead":
            sentence = "its engine could not remove it"
        since = container.since
        name = index.short_name(container.name, container.task_id)
        yield Finding("health", container.key, name, "err", word, sentence, "", since, ("logs", "open"))


def _trouble(container: Container) -> tuple[str, ...]:
    bad = container.state in ("restarting", "dead") or container.health == "unhealthy"
    return ("trouble",) if bad else ()


_TROUBLE: Grouping[Container] = Grouping(_trouble, lambda c: (c.name, c.id))
_SLOW: Memo[tuple[Finding, ...]] = Memo()
_LAST: list[tuple[Finding, ...]] = [()]
_LOAD: Memo[tuple[Finding, ...]] = Memo()
_QUICK: Memo[tuple[Finding, ...]] = Memo()
_SORTED: Memo[tuple[Finding, ...]] = Memo()
