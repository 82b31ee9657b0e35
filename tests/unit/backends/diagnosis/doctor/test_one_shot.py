"""The doctor's one-shot tasks: when they start, what they share, and that a missing response is never a result."""

from __future__ import annotations

import asyncio
import json
import socket
from types import SimpleNamespace

import pytest

from backends.diagnosis.doctor import examine as examining
from backends.diagnosis.doctor import measure as measuring
from backends.diagnosis.doctor.examine import examine
from backends.diagnosis.doctor.measure import Measurements
from backends.diagnosis.faults.causes import FaultCause
from backends.model.access.relay_service import Route, ViaSwarm
from backends.nodes import swarm_ports
from backends.nodes.probe import responses
from backends.nodes.probe.one_shot import LIFETIME, START_TIMEOUT, OneShotProbes
from backends.nodes.probe.probes import NodeProbePool, PrivilegeMethod
from backends.nodes.relay.planning import RelayFailed, RouteFailed
from backends.nodes.swarm_ports import PortTester, run_checks
from backends.on_node import probe, sniffing
from backends.util.errors import BackendError, Unsupported
from tests.unit.backends.nodes.relay.test_consent import world


class Tasks:
    """Stands in for one-shot tasks. It responds to each request with ``respond(request)``."""

    def __init__(self, respond=lambda request: {}, nodes=None):
        self.respond, self.nodes, self.batches, self.running = respond, nodes, [], 0

    def needs_one_shots(self, node_id):
        return self.nodes is None or node_id in self.nodes

    async def run_once(self, node_id, input):
        requests = [json.loads(line) for line in input.splitlines() if line.startswith(b"{")]
        self.batches.append([request["do"] for request in requests])
        self.running += 1
        try:
            for request in requests:
                yield json.dumps({"id": request["id"], **self.respond(request)}).encode() + b"\n"
            await asyncio.Future()
        finally:
            self.running -= 1


async def _probes(tasks):
    probes = OneShotProbes(NodeProbePool(None, None, None, tasks), str)
    (access,) = await probes.check_access(["n"])
    assert access.method is PrivilegeMethod.ONE_SHOT
    return probes, access


async def test_concurrent_requests_share_a_task_that_ends_with_the_last_response():
    tasks = Tasks(lambda request: {"problem": "not on that network"} if request["do"] == "overlay" else {"pid": 7})
    probes, access = await _probes(tasks)
    results = await asyncio.gather(
        *(probes.request("n", responses.InitProcess, do) for do in ("process", "overlay", "container"))
    )
    assert [result and result.pid for result in results] == [7, None, None]
    await probes.request("n", responses.InitProcess, "process")
    await asyncio.sleep(0)
    # THEN a container's environment was never requested
    assert (tasks.batches, tasks.running) == ([["process", "overlay"], ["process"]], 0)
    assert probes.outcome(access) == access


async def test_after_a_failed_task_the_node_is_unknown_and_gets_no_other():
    def respond(request):
        raise Unsupported("it has no Python 3")

    probes, access = await _probes(tasks := Tasks(respond))
    for _ in range(2):
        assert await probes.request("n", responses.NodeNetState, "node") is None
    assert len(tasks.batches) == 1
    assert probes.outcome(access).method is None
    assert "no Python 3" in probes.outcome(access).problem


@pytest.mark.parametrize(
    ("listened", "stage", "result"),
    [(0.0, "", None), (0.0, "arrived", None), (0.0, "passed", "ok"), (40.0, "", "lost"), (40.0, "arrived", "filtered")],
)
async def test_a_packet_is_missing_only_if_its_target_listened_long_enough(listened, stage, result):
    sent, texts = asyncio.Event(), []

    async def request(kind, do, started=None, **values):
        if do == "mark":
            texts.append(values["to"][0][2])
            sent.set()
            return kind(problems=("",))
        started.set()
        await sent.wait()  # the response arrives after the sender's in any case
        return kind(packets=((stage, "", "", texts[0], 1),), seconds=listened)

    check, testers = ("a", "b", "4789 udp"), dict.fromkeys("ab", PortTester(request))
    results, skipped = await run_checks([check], testers, {"b": "192.0.2.1"}, retry=False, slow=True)
    assert (results.get(check), check in skipped) == (result, result is None)


@pytest.mark.parametrize("sees_a_packet", [True, False])
async def test_port_tests_finish_if_each_task_starts_just_in_time(monkeypatch, sees_a_packet):
    # GIVEN that the tasks of the target and of one sender start as late as they may, on a simulated clock
    clock, packets = SimpleNamespace(now=0.0, sent=0.0, listens=True), []
    monkeypatch.setattr(swarm_ports, "time", SimpleNamespace(monotonic=lambda: clock.now))

    async def listen(kind, do, *, started, until, limit, interval, **values):
        assert limit < min(LIFETIME, probe.SILENCE)
        clock.now = began = START_TIMEOUT
        started.set()
        while not until(seen := kind(packets=tuple(packets), seconds=clock.now - began)) and seen.seconds < limit:
            clock.now += interval
            await asyncio.sleep(0)
        clock.listens = False
        return seen

    async def send_at_once(kind, do, to):
        packets.extend([("arrived", "", "", to[0][2], 1)] * sees_a_packet)
        return kind(problems=("",))

    async def send_late(kind, do, to):
        clock.sent = clock.now + START_TIMEOUT
        for _ in iter(lambda: clock.listens and clock.now < clock.sent, False):
            await asyncio.sleep(0)
        return kind(problems=("",))

    testers = {"fast": PortTester(send_at_once), "late": PortTester(send_late), "b": PortTester(listen)}
    checks = [("fast", "b", "4789 udp"), ("late", "b", "4789 udp")]
    results, skipped = await run_checks(checks, testers, {"b": "192.0.2.1"}, retry=False, slow=True)
    assert (list(results.values()), skipped) == (["filtered" if sees_a_packet else "lost", "lost"], {})
    # THEN any packet that the target has seen spares it from listening on for the length of its own start
    assert (clock.now < clock.sent + 2) == sees_a_packet


def test_a_listener_ignores_packets_that_are_not_from_its_own_test(monkeypatch):
    # GIVEN packets that were queued before the socket had its filter, and one of another run
    pairs = [socket.socketpair(type=socket.SOCK_DGRAM) for _ in range(3)]
    header = b"\x45" + bytes(8) + b"\x11" + bytes(18)
    for data in (header + b"gossip", b"\0", header + b"dnet2 a 7946 udp", header + b"dnet1 a 7946 udp"):
        pairs[1][1].send(data)
    unused = (own for own, _ in pairs)
    monkeypatch.setattr(sniffing, "attach", lambda *_: None)
    monkeypatch.setattr(sniffing, "socket", SimpleNamespace(**{**vars(socket), "socket": lambda *_: next(unused)}))
    monkeypatch.setattr(probe, "write_part", lambda *_, **part: None)
    try:
        seen = probe.HANDLERS["sniff"]({"port": 0, "limit": 30, "marks": 1, "marker": "dnet1"})
    finally:
        for _, other in pairs:
            other.close()
    # THEN they neither end the wait nor get into the task's log
    assert [packet[3] for packet in seen["packets"]] == ["dnet1 a 7946 udp"]


@pytest.mark.parametrize("unfinished_round", [0, 1])
async def test_a_blocked_port_is_reported_if_only_one_round_tests_all_nodes(monkeypatch, unfinished_round):
    rounds = iter(range(2))

    async def measure(probes, view, pairs):
        ids = [w.id(name) for name in ("worker-1", "worker-2", "worker-3")]
        tested = ids[:2] if next(rounds) == unfinished_round else ids
        checks = [(a, b, port) for a in tested for b in tested if a != b for port in ("7946 udp", "4789 udp")]
        return Measurements({check: "lost" if check[1:] == (ids[0], "4789 udp") else "ok" for check in checks})

    monkeypatch.setattr(examining, "measure", measure)
    async with world() as w:
        w.cluster.inside.one_shots = Tasks(lambda request: {"forwards": True})
        report = await examine(w.cluster)
    assert [fault.fix.node for fault in report.faults if fault.cause is FaultCause.VXLAN_BLOCKED] == ["worker-1"]


async def _examine_with(monkeypatch, *rounds):
    """Runs the doctor. Each round maps (source, port) to the result at worker-1: ``None`` if too slow, else open."""
    remaining = iter(rounds)

    async def run_checks(checks, *_, **__):
        given = {(w.id(source), w.id("worker-1"), port): result for (source, port), result in next(remaining).items()}
        results = {check: result for check in checks if (result := given.get(check, "ok"))}
        return results, {check: "a node responded too slowly" for check in checks if check not in results}

    monkeypatch.setattr(measuring, "run_checks", run_checks)
    async with world() as w:
        w.cluster.inside.one_shots = Tasks(lambda request: {"forwards": True})
        report = await examine(w.cluster)
    assert next(remaining, None) is None
    return report, sorted(one.location_text for one in report.faults if one.cause is FaultCause.VXLAN_BLOCKED)


@pytest.mark.parametrize("other_is_slow", [False, True])
@pytest.mark.parametrize(
    ("first", "second", "result"),
    [
        ("lost", "lost", "lost"),
        ("lost", "filtered", "filtered"),
        ("ok", "lost", "ok"),
        ("lost", "ok", "ok"),
        ("ok", None, "ok"),
        (None, "ok", "ok"),
        (None, "lost", None),
        ("lost", None, None),
        (None, None, None),
    ],
)
async def test_a_port_is_blocked_only_if_it_fails_in_both_rounds(monkeypatch, first, second, result, other_is_slow):
    # GIVEN a port that is always blocked for worker-3, and one whose result for worker-2 varies
    blocked, varying = {("worker-3", "4789 udp"): "lost"}, ("worker-2", "4789 udp")
    slow = {("manager-1", "7946 udp"): None} if other_is_slow else {}
    report, found = await _examine_with(monkeypatch, {**blocked, **slow, varying: first}, {**blocked, varying: second})
    assert found == ["worker-2 → worker-1"] * (result in ("lost", "filtered")) + ["worker-3 → worker-1"]
    assert report.port_checks.get(("worker-2", "worker-1", "4789 udp")) == result
    assert (report.nodes["worker-2"].method is None) == (result is None)
    assert ("gossip and manager ports" in report.passed) == (result is not None)


@pytest.mark.parametrize(("port", "kept"), [("ok", False), ("lost", True)])
def test_a_ping_that_failed_in_the_only_round_that_sent_it_does_not_pass(port, kept):
    ports, ping = {("a", "b", "4789 udp"): port}, SimpleNamespace(result="lost")
    result = measuring.confirmed(Measurements(ports), Measurements(ports, {("a", "b", "overlay"): (ping,)}))
    assert (result.port_checks, result.pings, bool(result.untested)) == (ports if kept else {}, {}, not kept)


async def test_a_blocked_port_is_confirmed_although_the_rounds_word_it_differently(monkeypatch):
    # GIVEN that the first round alone would say "from the other nodes"
    async with world() as w:
        others = [node.hostname for node in w.cluster.snapshot.nodes.values() if node.hostname != "worker-1"]
    first = {(name, "4789 udp"): "lost" for name in others}
    _, found = await _examine_with(monkeypatch, first, {("worker-2", "4789 udp"): "lost"})
    assert found == ["worker-2 → worker-1"]


@pytest.mark.parametrize(("failure", "needed"), [(RouteFailed(), True), (RelayFailed("lacks the image"), False)])
async def test_only_a_link_without_a_route_gets_tasks_and_only_while_the_consent_lasts(failure, needed):
    async with world() as w:
        w.failures = dict.fromkeys(Route, failure)
        await w.agree("worker-2")
        with pytest.raises(BackendError):
            await w.cluster.engine_at(w.id("worker-2"))
        assert [w.relay_service.needs_one_shots(w.id(name)) for name in ("worker-2", "worker-3")] == [needed, False]
        await w.relay_service.end()
        assert not w.relay_service.needs_one_shots(w.id("worker-2"))


@pytest.mark.parametrize("mode", [ViaSwarm.ASK, ViaSwarm.NEVER])
async def test_no_task_starts_without_consent(mode):
    async with world(mode) as w:
        assert not w.relay_service.needs_one_shots(w.id("worker-2"))
        with pytest.raises(BackendError, match="has ended"):
            await anext(w.relay_service.run_once(w.id("worker-2"), b""))


async def test_unfinished_port_tests_are_neither_passed_nor_failed():
    def respond(request):
        if request["do"] == "connect":
            return {"connected": [{"host": host, "port": port, "result": "open"} for host, port in request["to"]]}
        return {"forwards": True}  # a listener that ends at once

    async with world() as w:
        w.cluster.inside.one_shots = Tasks(respond)
        report = await examine(w.cluster)
    assert not report.port_checks
    assert "gossip and manager ports" not in report.passed
    assert "gossip peer lists" not in report.passed
    assert {FaultCause.VXLAN_BLOCKED, FaultCause.ENGINE_HUNG}.isdisjoint(fault.cause for fault in report.faults)
    assert report.nodes["worker-2"].problem == "the temporary diagnostic tasks did not finish the port tests"
