"""The entries of the action menu, and its search."""

from __future__ import annotations

from dataclasses import replace

import msgspec
import pytest

from backends.model import Attachment, Container, Key, Kind, MountSpec, PublishedPort, Snapshot
from tests.unit.tui.actions.support import DB, MANAGER, WEB, FakeUi, by_id, on, swarm
from tui.actions.keys.keymap import Keymap
from tui.actions.line.command import parse
from tui.actions.line.context import LineContext
from tui.actions.menu.entries import all_entries, first_page
from tui.actions.menu.layout import in_sections
from tui.actions.menu.search import find_objects, search
from tui.actions.registry import actions_for
from tui.actions.views import ROW_KINDS, list_of
from tui.views.locations import Location
from tui.views.tables.registry import TABLES

KEYMAP = Keymap(actions_for(TABLES))
NODE, TASK, STACK = Key(Kind.NODE, MANAGER), Key(Kind.TASK, "task-web-1"), Key(Kind.STACK, "shop")
CONTAINER = Key(Kind.CONTAINER, "ctr-web-1")
MANY = [f"shop_worker.{number}" for number in range(10_000)]


def best(text, context):
    return search(all_entries(KEYMAP, context), (), context, text)[0]


def shown(context):
    return [entry for section in first_page(all_entries(KEYMAP, context)) for entry in section]


def named(text, *names):
    containers = by_id(*(Container(id=str(at), name=name) for at, name in enumerate(names)))
    return [name for name, *_ in find_objects(Snapshot(containers=containers), text)]


@pytest.mark.parametrize("view", [view for view in ROW_KINDS if not KEYMAP.mode_keys.of_view(view)])
def test_an_object_has_its_actions_in_every_view(view: str) -> None:
    for kind in ROW_KINDS[view] - {Kind.SWARM}:
        here = {action.id: action for action in KEYMAP.actions_in(view=view, kind=kind)}
        for action in KEYMAP.actions_in(view=list_of(kind), kind=kind):
            if not action.kinds or action.needs_page or view in (action.verb, *action.id.split(".")):
                continue
            for key in action.keys:
                resolved = KEYMAP.resolve(key, view=view, kind=kind)
                # The menu shows a key exactly if it runs the action.
                assert (key in here[action.id].keys) == (resolved is not None and resolved.id == action.id)
                assert resolved or key == "enter" or KEYMAP.resolve(key, view=view)
            assert action.id in here


@pytest.mark.parametrize("key", [WEB, NODE, TASK, STACK, CONTAINER])
@pytest.mark.parametrize("view", ["", "overview", "describe", "events"])
def test_the_first_page_fits_80x24_and_loses_nothing_when_narrower(key: Key, view: str) -> None:
    sections = first_page(all_entries(KEYMAP, on(key, view=view or list_of(key.kind))))
    assert max(map(len, in_sections(sections, 74, 17))) <= 17
    assert sum(bool(entry) for column in in_sections(sections, 10, 1) for _, entry in column) == sum(map(len, sections))


def test_keys_of_the_page_and_of_the_user_win() -> None:
    assert KEYMAP.resolve("s", view="why", kind=Kind.SERVICE).id == "service.scale"
    assert KEYMAP.resolve("s", view="logs", kind=Kind.SERVICE).id == "logs.follow"
    # Among endpoints, this key disconnects, so it must not remove a service.
    assert KEYMAP.resolve("ctrl+d", view="endpoints", kind=Kind.SERVICE) is None
    keymap = Keymap(actions_for(TABLES), {"cause.again": ["s"]})
    assert (keymap.clashes, keymap.resolve("s", view="why", kind=Kind.SERVICE).id) == ([], "cause.again")


@pytest.mark.parametrize("key", [WEB, NODE, TASK, STACK, CONTAINER])
@pytest.mark.parametrize("view", ["", "logs", "why", "events"])
def test_a_shown_key_finds_its_action_first(key: Key, view: str) -> None:
    context = on(key, view=view or list_of(key.kind))
    for entry in shown(context):
        assert len(entry.key) != 1 or best(entry.key, context).is_same(entry)


@pytest.mark.parametrize(
    ("key", "text", "expected"),
    [
        (WEB, "env", "edit.environment"),
        (WEB, "label", "edit.labels"),
        (WEB, "memory", "edit.limits"),
        (WEB, "delete", "service.remove"),
        (WEB, "exec", "shell"),
        (WEB, "redeploy", "service.restart"),
        (WEB, "undo", "service.rollback"),
        (WEB, "inspect", "describe"),
        (WEB, "new secret", "secret.new"),
        (WEB, "heartbeat", "swarm.settings"),
        (WEB, "volumes", "view.volumes"),
        (NODE, "ssh", "shell.node"),
        (CONTAINER, "restart", "container.restart"),
        (CONTAINER, "restart service", "service.restart"),
    ],
)
def test_words_find_their_action(key: Key, text: str, expected: str) -> None:
    assert best(text, on(key, view=list_of(key.kind))).action.id == expected


def test_an_action_for_another_kind_leads_to_its_list() -> None:
    entry = best("promote", context := on(WEB))
    entry.action.run(entry.context)
    assert context.ui.calls == [
        ("go", Location("nodes"), False),
        ("call", "hint", "availability: select a row, then press a"),
    ]


@pytest.mark.parametrize("key", [TASK, CONTAINER])
def test_a_replica_offers_the_actions_of_its_service(key: Key) -> None:
    entry = best("scale", on(key, view=list_of(key.kind)))
    assert (entry.section, entry.key, entry.note, entry.context.targets) == ("Its service", "", "service web", (WEB,))


@pytest.mark.parametrize("ui", [FakeUi(readonly=True), FakeUi(is_replay=True)])
def test_refused_changes_are_not_offered(ui: FakeUi) -> None:
    assert {entry.action.changes for entry in shown(on(WEB, ui=ui))} == {False}


def test_a_common_action_that_the_row_rules_out_keeps_its_place() -> None:
    (shell,) = (entry for entry in shown(on(DB)) if entry.key == "x")
    assert isinstance(shell.applies, str)


def test_rollback_of_a_stack_lists_its_revisions() -> None:
    command = parse("rollback shop", LineContext(KEYMAP, FakeUi(), swarm(), Location("services"), (WEB,)))
    assert (command.action.id, command.context.targets) == ("stack.revisions", (STACK,))


def test_objects_are_found_by_port_address_and_id() -> None:
    web = msgspec.structs.replace(swarm().services[WEB.id], ports=(PublishedPort(target=80, published=8443),))
    container = Container(id="4f9c2ab", name="x", networks=(Attachment(network="n", ipv4="10.0.1.5/24"),))
    snapshot = replace(swarm(), services=by_id(web), containers=by_id(container))
    for text, key in {"8443": WEB, ":8443": WEB, "10.0.1.5": container.key, "4f9c": container.key}.items():
        assert [found[1] for found in find_objects(snapshot, text)] == [key]


def test_the_last_of_many_is_found() -> None:
    assert named("REDIS", *MANY, "Redis") == ["Redis"]


def test_few_are_shown_and_the_closest_first() -> None:
    found = named("er.12", *MANY)
    assert (found[:2], len(found)) == (["shop_worker.12", "shop_worker.120"], 30)
    assert named("web", "w-e-b", "my-web-server", "bew") == ["my-web-server"]


@pytest.mark.parametrize("query", ["]", "^", "\\", "[a-", ".*", "a b", "--", "&&", "漢", "0" * 27])
def test_query_is_literal_text(query) -> None:
    assert named(query, "plain", f"x{query}y") == [f"x{query}y"]


def test_back_finds_back_up_first() -> None:
    # GIVEN a service with data WHEN "back" is typed THEN its backup precedes "roll back" and the key esc
    web = msgspec.structs.replace(
        swarm().services[WEB.id], mounts=(MountSpec(type="volume", source="data", target="/d"),)
    )
    assert best("back", on(WEB, snapshot=replace(swarm(), services=by_id(web)))).action.title == "back up"
    assert best("esc", on(WEB)).action.id == "back"
