"""Backends of a virtual IP: whether each node's load balancer lists a target and can reach it."""

from __future__ import annotations

import pytest

from backends.diagnosis.dns.expected import ExpectedAddresses
from backends.diagnosis.dns.targets import CHANGING, OK, UNKNOWN, UNLISTED, BackendSet
from backends.diagnosis.faults.view import NetworkState
from backends.model import Network, Snapshot
from backends.nodes.probe.responses import Balancer

_LISTED = Balancer(targets={"10.0.1.3": ("10.0.1.31",)}, marked=("10.0.1.3",))


@pytest.mark.parametrize(
    ("balancer", "address", "pinged", "expected"),
    [
        (_LISTED, "10.0.1.31", "ok", OK),
        (_LISTED, "10.0.1.31", "timed out", "timed out"),
        (_LISTED, "10.0.1.31", "", UNKNOWN),
        (_LISTED, "10.0.1.32", "ok", UNLISTED),
        (_LISTED, "10.0.1.33", "timed out", CHANGING),  # it is starting
        (Balancer(has_ipvs=False), "10.0.1.32", "ok", OK),  # no IPVS in the kernel, no list
    ],
)
def test_backend_is_ok_when_listed_and_responding(balancer: Balancer, address: str, pinged: str, expected: str) -> None:
    addresses = ExpectedAddresses(
        Network(id="front"), "10.0.1.3", {"10.0.1.31": "api.1", "10.0.1.32": "api.2"}, {"10.0.1.33": "api.3"}
    )
    backends = BackendSet("10.0.1.3", "10.0.1.3", addresses, ("n1",), {("n1", address): pinged} if pinged else {})
    assert backends.state(NetworkState(Snapshot(), balancers={("n1", "front"): balancer}), "n1", address) == expected
