"""A trace's summary agrees with its hops and with the services' specs, in the recordings and in the demo."""

from __future__ import annotations

import asyncio
import re
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec import structs

from backends.demo.launch import DemoCluster, DemoTransport
from backends.diagnosis.trace import run
from backends.diagnosis.trace.destination import Destination
from backends.diagnosis.trace.report import TraceReport
from backends.engine.client import SdkEngine
from backends.model import Kind, Snapshot
from backends.model.api import Interest
from backends.state.waiting import wait_until
from tests.evidence import store
from tests.evidence.replay import Player
from tests.fake.scenario import open_scene
from tests.sampling import is_sampled, sample_or_all
from tests.unit.backends.diagnosis.trace.test_report import evidence_for
from tui.actions.network.trace_endpoints import run_trace

#: What a summary cannot say if a hop has passed.
_REFUTED = {
    "VXLAN": r"UDP 4789|Encrypted packets|% of packets",
    "gossip": r"7946|gossip",
    "size": r"MTU problem|Large TCP",
    "node": r"is down or|is down, so \S+ is down|engine on \S+ does not respond",
    "task": r"no running task|is not running|scaled to 0",
    "network": r"share no network",
    "name": r"does not resolve",
    "published": r"is not published",
    "listener": r"Nothing listens|listens on \S+ only",
    "virtual IP": r"virtual IP",
}


def check(report: TraceReport, snapshot: Snapshot) -> None:
    text, hops = report.message, report.first.hops
    assert any(hop.result == "fail" for hop in hops) == (report.verdict == "blocked"), report
    for hop in hops:
        assert not (hop.result == "pass" and re.search(_REFUTED.get(hop.name, "$^"), text)), (text, hop)
        assert report.verdict != "reached" or "were lost" not in hop.evidence or "lost" in text, (text, hop)
    services = {one.name: one for one in snapshot.services.values()}
    for name, service in services.items():
        if text.startswith(f"{name} is scaled to 0"):
            assert not service.replicas, text
        if re.search(rf"virtual IP \S+ of {name}\b", text):
            assert service.endpoint_mode == "vip", text
        if match := re.match(rf"{name} reaches .* from (?:both|all (\d+)) replicas", text):
            assert service.replicas in (None, int(match[1] or 2)), text
        if (match := re.match(rf"{name} and (\S+) share no network", text)) and match[1] in services:
            assert not set(service.networks) & set(services[match[1]].networks), text
        for port in service.ports:
            assert port.mode == "host" or f"{port.protocol.upper()} port {port.published} is not publ" not in text
        if report.target.startswith((f"http://{name}/", f"http://{name}:")):
            assert all(hop.result == "pass" for hop in hops if hop.name == "published"), report


@sample_or_all(5)
@pytest.mark.parametrize("family", store.FAMILIES)
def test_recorded_traces(family: str, one_in: int, monkeypatch) -> None:
    monkeypatch.setattr("tests.evidence.diagnoses.trace_outcome", lambda report: report)
    for name in store.load(family):
        if not is_sampled(name, one_in):
            continue
        for player in (Player(one) for one in store.diagnoses(family, name) if one.command == "trace"):
            check(player.outcome(), player.snapshot)


async def test_traces_in_the_demo() -> None:
    kinds = frozenset({Kind.SERVICE, Kind.TASK, Kind.NODE, Kind.NETWORK})
    cluster = DemoCluster(DemoTransport(open_scene("quiet")), SdkEngine, interest=Interest(kinds=kinds))
    await cluster.start()
    try:
        await wait_until(cluster, lambda: kinds <= cluster.snapshot.listed.keys(), 60)
        keys = {one.name: one.key for one in cluster.snapshot.services.values()}
        mesh = await run_trace(cluster, keys["webapp1"], ":3306")
        ends = [("webapp1", "mysql"), ("shop_web", "http://shop_api:81/"), *(("shop_web", name) for name in keys)]
        for report in (mesh, *await asyncio.gather(*(run_trace(cluster, keys[a], b) for a, b in ends))):
            check(report, cluster.snapshot)
    finally:
        await cluster.aclose()
    assert mesh.fault.cause == "vxlan-blocked"


@pytest.mark.parametrize("order", [1, -1])
async def test_loss_and_delay_are_reported_if_replicas_resolve_the_name_differently(order: int, monkeypatch) -> None:
    lossy, slow = evidence_for("web", "db"), evidence_for("db", "web")
    for evidence, fields in ((lossy, {"sent": 100, "lost": 2}), (slow, {"ms": 300.0})):
        evidence.pinged = {key: structs.replace(ping, **fields) for key, ping in evidence.pinged.items()}
    groups = [lossy, slow][::order]
    client = replace(lossy.source, name="app", endpoints=tuple(one.source.endpoints[0] for one in groups))
    monkeypatch.setattr(run, "end_of", lambda *_: client)
    monkeypatch.setattr(run.DestinationFinder, "find", AsyncMock(side_effect=[Destination(g.target) for g in groups]))
    monkeypatch.setattr(run, "Tester", Mock(return_value=Mock(evidence=AsyncMock(side_effect=groups))))

    report = await run.trace(Mock(snapshot=lossy.view.snapshot), client.key, "peer", 80)

    assert report.message == (
        "app reaches peer:80, slowly: a round trip takes 300 ms, but 2 of 100 pings from web got lost."
        " Depending on the replica, the name resolves to db:80 and web:80."
    )
