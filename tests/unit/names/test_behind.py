"""What is behind a virtual address: whether each node has a target in its list, and reaches it."""

from __future__ import annotations

import pytest

from backends.faults.view import NetworkState
from backends.inside.responses import Balancer
from backends.model import Network, Snapshot
from backends.names.expected import ExpectedAddresses
from backends.names.targets import CHANGING, OK, UNKNOWN, UNLISTED, BackendSet

_LISTED = Balancer(targets={"10.0.1.3": ("10.0.1.31",)}, marked=("10.0.1.3",))


@pytest.mark.parametrize(
    ("balancer", "address", "pinged", "expected"),
    [
        (_LISTED, "10.0.1.31", "ok", OK),
        (_LISTED, "10.0.1.31", "silent", "silent"),
        (_LISTED, "10.0.1.31", "", UNKNOWN),
        (_LISTED, "10.0.1.32", "ok", UNLISTED),
        (_LISTED, "10.0.1.33", "silent", CHANGING),  # it is starting
        (Balancer(balances=False), "10.0.1.32", "ok", OK),  # no IPVS in the kernel, no list
    ],
)
def test_a_target_is_well_where_it_is_listed_and_answers(
    balancer: Balancer, address: str, pinged: str, expected: str
) -> None:
    place = ExpectedAddresses(
        Network(id="front"), "10.0.1.3", {"10.0.1.31": "api.1", "10.0.1.32": "api.2"}, {"10.0.1.33": "api.3"}
    )
    found = BackendSet("10.0.1.3", "10.0.1.3", place, ("n1",), {("n1", address): pinged} if pinged else {})
    assert found.state(NetworkState(Snapshot(), balancers={("n1", "front"): balancer}), "n1", address) == expected
