"""Revisions and locks in the fold, and the health of stopped services."""

import pytest

from backends.change.names import find
from backends.model import EMPTY, LOCK_LABEL, REVISION_LABEL, STACK_LABEL, STOPPED_LABEL, Config, Event, Key, Kind
from backends.model.base import STOPPED_CONSTRAINT
from backends.model.service import Mode, Service
from backends.state.findings import findings
from backends.state.fold.fold import fold
from backends.state.fold.inputs import EngineEvents, Listing
from backends.state.service_health import service_health

REVISION = Config(id="r", name="dnet-tui.shop.revision-4", labels={STACK_LABEL: "shop", REVISION_LABEL: "4"})
LOCK = Config(id="l", name="dnet-tui.shop.lock", labels={LOCK_LABEL: "shop"})
NAMESAKE = Config(id="n", name="dnet-tui.blog.lock")


def listed():
    return fold(EMPTY, [Listing(Kind.CONFIG, [REVISION, LOCK, NAMESAKE], 1.0, authority=True)]).snapshot


def event(config, action):
    return Event(time=2.0, scope="swarm", type="config", action=action, id=config.id, name=config.name)


def test_revisions_and_locks_are_kept_apart_but_plans_can_name_them():
    snapshot = listed()
    assert list(snapshot.configs) == ["n"]
    assert (snapshot.stacks["shop"].configs, snapshot.stacks["shop"].own_configs) == ((), ("r",))
    assert find(snapshot, Kind.CONFIG, "r") == REVISION


def test_only_the_creation_of_a_revision_is_logged():
    events = [event(config, action) for config in (LOCK, REVISION) for action in ("create", "update", "remove")]
    result = fold(listed(), [EngineEvents([*events, event(NAMESAKE, "update")])])
    assert [(one.name, one.text) for one in result.events] == [("shop", "revision 4 recorded"), (NAMESAKE.name, "")]
    assert not result.snapshot.own_configs
    assert not result.snapshot.stacks
    assert Key(Kind.STACK, "shop") in result.changes.keys


@pytest.mark.parametrize("fields", [{"replicas": 0}, {"mode": Mode.GLOBAL, "constraints": (STOPPED_CONSTRAINT,)}])
def test_a_stopped_service_needs_no_attention(fields):
    service = Service(id="s", name="shop_web", labels={STOPPED_LABEL: "3"}, **fields)
    assert service_health(service, (), {}, 2.0).state == "stopped"
    assert not findings(fold(EMPTY, [Listing(Kind.SERVICE, [service], 1.0, authority=True)]).snapshot, 2.0)


def test_a_stopped_service_that_was_scaled_up_is_not_stopped():
    assert not Service(id="s", replicas=2, labels={STOPPED_LABEL: "3"}).is_stopped
