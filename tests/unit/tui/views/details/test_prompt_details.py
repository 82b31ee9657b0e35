"""The preview shown while a value is typed: capacity, stopped tasks, images."""

from __future__ import annotations

from dataclasses import replace
from types import MappingProxyType
from typing import Any

import msgspec
import pytest

from backends.model import Image, Kind, Mode, Resources, RolloutConfig, Service, Snapshot, UpdateStatus
from tests.unit.backends.change.world import GIB, NOW, by_id, world
from tests.unit.tui.views.tables.test_tables import check_line
from tui.text.fit import line_width
from tui.text.span import joined
from tui.views.details.prompts import effect, failure_policy_text, rollout_estimate, scale_rows, tags
from tui.views.render import RenderContext


def web(snapshot: Snapshot | None = None, **fields: Any) -> tuple[Service, RenderContext]:
    base = snapshot or world()
    service: Service = msgspec.structs.replace(base.services["s-web"], **fields)
    services = MappingProxyType({**base.services, service.id: service})
    return service, RenderContext(replace(base, services=services), NOW)


def rows(now: int, cells: int = 76, snapshot: Snapshot | None = None, **fields: Any) -> str:
    service, ctx = web(snapshot, **fields)
    lines = scale_rows(service, now, ctx, cells)
    for row in lines:
        check_line(row)
        assert line_width(row) <= cells
    return joined(lines)


def test_scaling_up_shows_capacity() -> None:
    # GIVEN a service with two replicas WHEN a higher number is typed THEN the capacity is shown
    assert rows(3) == "capacity  3 nodes   memory ✓ none reserved   addresses ✓ 250 free"
    # AND if it is insufficient, how many fit and which resource is short
    short = rows(12, resources=Resources(reserve_memory=3 * GIB))
    assert "capacity  3 nodes   memory ▲ 18 GiB free" in short
    assert "▲ capacity for only 4 (memory: 18 GiB free); the rest will stay pending" in " ".join(short.split())
    # AND unknown values are marked
    base = world()
    listed: dict[Kind, float] = {kind: at for kind, at in base.listed.items() if kind is not Kind.TASK}
    unread = replace(base, listed=MappingProxyType(listed))
    assert "memory ?" in rows(3, snapshot=unread, resources=Resources(reserve_memory=GIB))


def test_scaling_up_without_eligible_nodes() -> None:
    # GIVEN a constraint that no node meets THEN that is shown
    assert "▲ no node has capacity for another task" in rows(3, constraints=("node.labels.none==x",))
    empty: Snapshot = replace(world(), nodes=MappingProxyType({}))
    assert "no nodes known" in rows(3, snapshot=empty)


def test_scaling_down_shows_stopped_tasks() -> None:
    # GIVEN two replicas WHEN scaled down THEN the tasks that stop are shown
    assert rows(1) == "stops     web.2 on w1"
    assert rows(0) == "stops     all 2 tasks on mgr and w1"
    # AND replicas without a task go first
    assert rows(2, replicas=5) == "stops     no running task"
    assert rows(1, replicas=5) == "stops     web.2 on w1"
    # AND tasks that are not loaded yet do not count as zero
    assert rows(0, snapshot=replace(world(), tasks={}, listed={})) == "stops     up to 2 tasks"
    # AND a narrow prompt wraps the message
    assert rows(0, cells=30).splitlines()[1].endswith("w1")


@pytest.mark.parametrize(
    ("was", "now", "expected"), [(3, 5, "+2 tasks; nothing restarts"), (3, 2, "−1 task"), (3, 3, "")]
)
def test_effect_of_a_new_replica_count(was: int, now: int, expected: str) -> None:
    assert effect(was, now) == expected


def test_images_are_offered_by_tag() -> None:
    # GIVEN images on two nodes, and the service's previous image
    service, ctx = web()
    images = [
        Image(image_id="a", node_id="mgr", tags=("shop/web:2", "shop/web:1"), created=NOW - 10_800),
        Image(image_id="b", node_id="w1", tags=("shop/web:2",), created=NOW - 20_000),
        Image(image_id="c", node_id="mgr", tags=("nginx:1",)),
    ]
    suggestions = tags(service, "shop/web:1", images, ctx)
    # THEN the previous image comes first, the rest by name, and the current one is omitted
    assert [(tag.reference, tag.shown, tag.description) for tag in suggestions] == [
        ("shop/web:0", "0", "previous image"),
        ("shop/web:2", "2", "created 3 h ago, on 2 nodes"),
    ]
    # WHEN another name is typed THEN it is matched as a prefix
    assert [tag.reference for tag in tags(service, "ngi", images, ctx)] == ["nginx:1"]


def test_rollout_estimate_and_failure_policy() -> None:
    # GIVEN a service with a policy and a last rollout
    last = UpdateStatus(state="completed", started=NOW - 100, completed=NOW - 59)
    service, _ = web(update=last, update_config=RolloutConfig(parallelism=1))
    assert rollout_estimate(service) == "2 tasks restart, 1 at a time, ~ 41 s"
    assert rollout_estimate(web(replicas=1)[0]) == "1 task restarts"
    assert rollout_estimate(web(replicas=0)[0]) == "no tasks: nothing restarts"
    # AND what happens where it fails
    assert failure_policy_text(service, "^l") == "pauses after the first failure; press ^l to roll back"
    rolls = RolloutConfig(failure_action="rollback", max_failure_ratio=0.25)
    assert failure_policy_text(web(update_config=rolls)[0], "^l") == "rolls back if more than 25% fail"
    goes = RolloutConfig(failure_action="continue")
    assert (
        failure_policy_text(web(update_config=goes)[0], "^l") == "update continues if tasks fail; press ^l to roll back"
    )
    assert failure_policy_text(web(mode=Mode.REPLICATED_JOB)[0], "^l") == "a job is not rolled back"


def test_hostile_image_tags_are_offered_verbatim() -> None:
    # GIVEN tags and nodes that no engine should have
    service, ctx = web()
    name = "shop/web:[red]\x1b[31m"
    suggestions = tags(service, "shop/web:1", [Image(image_id="a", node_id="mgr", tags=(name,))], ctx)
    assert [tag.reference for tag in suggestions] == ["shop/web:0", name]
    assert by_id(*ctx.snapshot.nodes.values())
