"""Changes by hand are told from rollbacks by Swarm."""

import pytest

from backends.change.stack.drift import drift_of
from backends.change.stack.revisions import Revision, RevisionData, StackState


def spec(image):
    return {"Name": "s_web", "TaskTemplate": {"ContainerSpec": {"Image": image}}}


@pytest.mark.parametrize(
    ("status", "image", "service", "by_hand"),
    [
        ("unconfirmed", "web:1", {"UpdateStatus": {"State": "rollback_completed"}}, False),
        ("failed", "web:1", {}, False),
        ("deployed", "web:1", {"UpdateStatus": {"State": "rollback_completed"}, "PreviousSpec": spec("web:2")}, True),
        ("deployed", "web:1", {}, True),
        ("failed", "web:3", {"UpdateStatus": {"State": "rollback_completed"}}, True),
    ],
)
def test_cause_of_a_difference(status, image, service, by_hand):
    revisions = tuple(
        Revision(str(n), "", n, each, None, RevisionData(services={"s_web": spec(f"web:{n}")}))
        for n, each in ((1, "deployed"), (2, status))
    )
    drift = drift_of(StackState("s", revisions, {"s_web": {"Spec": spec(image), **service}}, ()))
    assert (len(drift.by_hand), len(drift.rolled_back)) == (by_hand, not by_hand)
