"""Rows projected, filtered, grouped and sorted, with cursor and marks by key."""

from __future__ import annotations

from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from backends.model import Changes, Key, Kind
from tests.unit.tui.views.tables.table_sample import LOCATION, Thing, World, by_group, key, names, touched
from tui.views.bridge import merged
from tui.views.tables.model import TableModel


def model_of(world: World, **fields: object) -> TableModel[Thing]:
    model = TableModel(world.spec(**fields), LOCATION)
    model.set(world.render_context())
    return model


def ids(model: TableModel[Thing]) -> str:
    return " ".join(key.id for key in model.order)


def test_rows_use_the_default_order() -> None:
    # GIVEN rows in any order WHEN the list is filled THEN they are sorted by name, then by key
    world = World(Thing("2", "b"), Thing("3", "a"), Thing("1", "b"))
    assert ids(model_of(world)) == "3 1 2"


def test_a_change_of_one_row_touches_one_row() -> None:
    # GIVEN a thousand rows
    world = World(*names(1000))
    model = model_of(world)
    # WHEN one changes, and another is reported as changed but is not
    changes = merged([world.change("id00007", cpu=5.0), touched([key("id00009")])])
    delta = model.update(world.render_context(), changes)
    # THEN only that one is touched, and nothing moves
    assert delta.rows == {key("id00007")}
    assert not delta.moved
    assert not delta.everything


def test_added_and_removed_rows_keep_the_sort_order() -> None:
    world = World(Thing("a", "a"), Thing("c", "c"))
    model = model_of(world)
    # WHEN one comes in between and the first goes
    delta = model.update(world.render_context(), merged([world.put(Thing("b", "b")), world.drop("a")]))
    assert ids(model) == "b c"
    assert delta.moved


def test_column_sorts_both_ways_with_default_order_for_ties() -> None:
    world = World(Thing("1", "b", cpu=1), Thing("2", "a", cpu=9), Thing("3", "a", cpu=1))
    model = model_of(world)
    # WHEN it is sorted by load, which is from high to low at first, THEN the other way round
    model.sort_by("cpu")
    assert ids(model) == "2 3 1"
    model.sort_by("cpu", reverse=True)
    # THEN equal ones stay in the list's own order
    assert ids(model) == "3 1 2"
    model.sort_by("name", reverse=True)
    assert ids(model) == "1 2 3"
    model.sort_by("")
    assert ids(model) == "2 3 1"


def test_a_column_that_does_not_sort_is_refused() -> None:
    world = World(Thing("1", "a"))
    model = model_of(world)
    for column in ("id", "nothing"):
        with pytest.raises(LookupError):
            model.sort_by(column)


def test_groups_are_sorted_with_ungrouped_rows_first() -> None:
    world = World(
        Thing("1", "a", group="Past"), Thing("2", "b"), Thing("3", "c", group="Past"), Thing("4", "d", group="Local")
    )
    model = model_of(world, group=by_group)
    assert ids(model) == "2 4 1 3"
    assert model.sections == {1: "Local", 2: "Past"}


def test_a_filter_and_faults_only_hide_rows() -> None:
    world = World(Thing("1", "web"), Thing("2", "web", state="failing"), Thing("3", "db", state="failing"))
    model = model_of(world)
    model.filter_by(lambda thing, ctx: "web" in thing.name)
    assert ids(model) == "1 2"
    model.faults_only(True)
    assert ids(model) == "2"
    # WHEN a hidden row comes to match and a shown one does not any more
    model.update(world.render_context(), merged([world.change("1", state="down"), world.change("2", name="api")]))
    # THEN they change places
    assert ids(model) == "1"
    assert len(model.rows) == 3


def test_the_cursor_follows_its_object() -> None:
    world = World(*names(5))
    model = model_of(world)
    model.move_to(key("id00002"))
    # WHEN rows are added above, the order is reversed, and the model is rebuilt
    model.update(world.render_context(), world.put(Thing("x", "a"), Thing("y", "b")))
    model.sort_by("name", reverse=True)
    model.set(world.render_context())
    # THEN the cursor is where it was
    assert model.cursor == key("id00002")


@pytest.mark.parametrize(("gone", "by", "then"), [(1, 1, 2), (1, -1, 0), (3, 1, 2), (3, -1, 2), (0, -1, 1)])
def test_cursor_is_cleared_when_its_row_is_removed(gone: int, by: int, then: int) -> None:
    world = World(*names(4))
    model = model_of(world)
    model.move_to(key(f"id0000{gone}"))
    # WHEN its object is removed THEN no neighbour is a target
    model.update(world.render_context(), world.drop(f"id0000{gone}"))
    model.sort_by("name")
    assert (model.cursor, model.targets()) == (None, ())
    # WHEN it is moved THEN it goes to the row that was next to it
    model.move(by)
    assert model.targets() == (key(f"id0000{then}"),)


def test_cursor_returns_with_its_row() -> None:
    world = World(Thing("a", "a", state="failing"), Thing("b", "b", state="failing"))
    model = model_of(world)
    model.filter_by(lambda thing, ctx: thing.state == "failing")
    # WHEN the object under the cursor does not match any more, and then does
    model.update(world.render_context(), world.change("a", state="healthy"))
    assert model.targets() == ()
    model.update(world.render_context(), world.change("a", state="failing"))
    assert model.targets() == (key("a"),)


def test_removing_the_last_marked_row_leaves_no_target() -> None:
    # GIVEN a marked row, and the cursor on the one below it
    world = World(*names(3))
    model = model_of(world)
    model.mark()
    model.move(1)
    # WHEN the marked row is removed THEN there is no target until something is selected
    model.update(world.render_context(), world.drop("id00000"))
    assert model.targets() == ()
    model.move(0)
    assert model.targets() == (key("id00001"),)
    # WHEN a filter hides what is marked THEN the cursor is no target either
    model.mark()
    model.filter_by(lambda thing, ctx: thing.id != "id00001")
    assert (model.cursor, model.targets(), model.hidden_marks) == (key("id00002"), (), 1)


def test_cursor_is_restored_after_a_filter_hides_all_rows() -> None:
    world = World(*names(4))
    model = model_of(world)
    model.move_to(key("id00002"))
    # WHEN a filter hides everything and goes again
    model.filter_by(lambda thing, ctx: False)
    assert model.cursor is None
    model.filter_by(None)
    # THEN the cursor is where it was
    assert model.cursor == key("id00002")


def test_location_cursor_waits_for_its_row() -> None:
    # GIVEN a location with a cursor on an object that is not listed yet
    world = World(Thing("a", "a"))
    model = TableModel(world.spec(), replace(LOCATION, cursor=key("z")))
    model.set(world.render_context())
    assert model.cursor is None
    # WHEN it comes
    model.update(world.render_context(), world.put(Thing("z", "z")))
    # THEN it has the cursor
    assert model.cursor == key("z")


def test_moving_cancels_the_pending_cursor() -> None:
    world = World(Thing("a", "a"), Thing("b", "b"))
    model = TableModel(world.spec(), replace(LOCATION, cursor=key("z")))
    model.set(world.render_context())
    model.move(2)
    model.update(world.render_context(), world.put(Thing("z", "z")))
    assert model.cursor == key("b")


def test_cursor_survives_a_temporarily_empty_list() -> None:
    # GIVEN the cursor on the second of two rows
    world = World(Thing("a", "a"), Thing("b", "b"))
    model = model_of(world)
    model.move(1)
    # WHEN all rows are removed and return at once THEN the cursor is restored
    model.update(world.render_context(), world.drop("a", "b"))
    assert model.targets() == ()
    model.update(world.render_context(), world.put(Thing("a", "a"), Thing("b", "b")))
    assert model.cursor == key("b")
    # WHEN all are removed and a different row appears THEN it is not a target
    model.update(world.render_context(), world.drop("a", "b"))
    model.update(world.render_context(), world.put(Thing("c", "c")))
    assert model.targets() == ()
    # AND once it was chosen it keeps the cursor
    model.move(1)
    model.update(world.render_context(), world.put(Thing("b", "b")))
    assert model.cursor == key("c")


def test_held_list_keeps_its_row_order() -> None:
    world = World(Thing("a", "a", cpu=3), Thing("b", "b", cpu=2), Thing("c", "c", cpu=1))
    model = model_of(world)
    model.sort_by("cpu")
    # WHEN the order is reversed and a row is added while the list is held
    changes = merged([world.change("c", cpu=9), world.put(Thing("d", "d", cpu=2.5))])
    model.update(world.render_context(), changes, hold=True)
    # THEN what was there stays where it was, and the new one comes in where it sorts
    assert ids(model) == "a d b c"
    assert not model.settled
    # WHEN it is rebuilt while held THEN the order stays; WHEN it settles THEN it is sorted
    model.set(world.render_context(), hold=True)
    assert ids(model) == "a d b c"
    assert model.settle()
    assert ids(model) == "c a d b"
    assert not model.settle()


def test_marks_are_kept_by_object() -> None:
    world = World(*names(6))
    model = model_of(world)
    model.mark()
    model.move(3)
    model.mark_range()
    # THEN all between are marked, in the order shown; hidden ones are no targets
    assert [item.id for item in model.targets()] == ["id00000", "id00001", "id00002", "id00003"]
    model.filter_by(lambda thing, ctx: thing.id >= "id00002")
    assert [item.id for item in model.targets()] == ["id00002", "id00003"]
    assert (len(model.marks), model.hidden_marks) == (4, 2)
    # WHEN a marked one goes THEN its mark goes
    model.update(world.render_context(), world.drop("id00000", "id00003"))
    assert len(model.marks) == 2


def test_without_marks_the_target_is_the_row_under_the_cursor() -> None:
    world = World(Thing("a", "a"))
    assert model_of(world).targets() == (key("a"),)
    assert model_of(World()).targets() == ()


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        (Changes(frozenset({key("a"), Key(Kind.NODE, "n")}), frozenset({Kind.SERVICE, Kind.NODE})), [key("a")]),
        (Changes(frozenset({Key(Kind.TASK, "t")}), frozenset({Kind.TASK})), None),
        (Changes(links=True), None),
        (Changes(events=3), []),
    ],
)
def test_which_rows_a_change_touches(changes: Changes, expected: list[Key] | None) -> None:
    # GIVEN a list of services that also shows tasks
    world = World(Thing("a", "a"))
    model = model_of(world, depends=frozenset({Kind.TASK}))
    # THEN a change of its own kind touches that row, one of another kind it depends on touches all
    assert model.touched(world.render_context().snapshot, changes) == expected


@settings(deadline=None)
@given(st.lists(st.tuples(st.text("abc", max_size=3), st.integers(0, 3)), max_size=30), st.booleans())
def test_order_is_independent_of_insertion_history(rows: list[tuple[str, int]], reverse: bool) -> None:
    # GIVEN things put in one by one, and all at once
    things = [Thing(f"{index}", name, cpu=cpu) for index, (name, cpu) in enumerate(rows)]
    slow, fast = World(), World(*things)
    incremental, bulk = model_of(slow), model_of(fast)
    for model in (incremental, bulk):
        model.sort_by("cpu", reverse)
    # WHEN the order is compared THEN it is the same
    for thing in things:
        incremental.update(slow.render_context(), slow.put(thing))
    assert incremental.order == bulk.order


class Lists(RuleBasedStateMachine):
    """Applies random operations to a list and checks its invariants."""

    @initialize(count=st.integers(0, 20))
    def start(self, count: int) -> None:
        self.world = World(*names(count))
        self.model = model_of(self.world, group=by_group)
        self.needle = ""

    def _update(self, changes: Changes, hold: bool) -> None:
        before = self.model.cursor
        order = list(self.model.order)
        self.model.update(self.world.render_context(), changes, hold)
        if before is not None and self.model.shows(before):
            assert self.model.cursor == before
        elif before in order:
            assert self.model.cursor is None
            assert self.model.targets() == ()

    @rule(id=st.text("xyz", min_size=1, max_size=3), name=st.text("abt", max_size=2), hold=st.booleans())
    def put(self, id: str, name: str, hold: bool) -> None:
        self._update(self.world.put(Thing(id, name, group=name[:1])), hold)

    @rule(data=st.data(), cpu=st.integers(0, 9), hold=st.booleans())
    def change(self, data: st.DataObject, cpu: int, hold: bool) -> None:
        if self.world.things:
            id = data.draw(st.sampled_from(sorted(item.id for item in self.world.things)))
            self._update(self.world.change(id, cpu=float(cpu)), hold)

    @rule(data=st.data())
    def drop(self, data: st.DataObject) -> None:
        if self.world.things:
            count = data.draw(st.integers(1, min(3, len(self.world.things))))
            gone = data.draw(st.permutations(sorted(item.id for item in self.world.things)))[:count]
            self._update(self.world.drop(*gone), hold=False)

    @rule(column=st.sampled_from(["", "name", "cpu", "age"]), reverse=st.booleans())
    def sort(self, column: str, reverse: bool) -> None:
        before = self.model.cursor
        self.model.sort_by(column, reverse)
        assert self.model.cursor == before

    @rule(needle=st.sampled_from(["", "t", "a", "zzz"]))
    def filter(self, needle: str) -> None:
        self.needle = needle
        self.model.filter_by((lambda thing, ctx: needle in thing.name) if needle else None)

    @rule(by=st.integers(-5, 5))
    def move(self, by: int) -> None:
        self.model.move(by)

    @rule(hold=st.booleans())
    def again(self, hold: bool) -> None:
        self.model.set(self.world.render_context(), hold)

    @invariant()
    def holds(self) -> None:
        if not hasattr(self, "model"):
            return
        model = self.model
        shown = {name for name, thing in self.world.things.items() if self.needle in thing.name}
        assert set(model.order) == shown
        assert len(model.order) == len(shown)
        assert model.cursor in shown or model.cursor is None
        assert model.cursor is not None or not shown or model.lost is not None
        assert [model.index(name) for name in model.order] == list(range(len(shown)))
        if model.settled:
            fresh = TableModel(self.world.spec(group=by_group), LOCATION)
            fresh.set(self.world.render_context())
            fresh.filter_by(model.predicate)
            fresh.sort_by(model.sort, model.reverse)
            assert fresh.order == model.order


TestLists = Lists.TestCase
TestLists.settings = settings(deadline=None, max_examples=60)


def test_numbers_that_end_a_word_sort_by_value() -> None:
    names = ["a.2", "a.2.x", "a.10", "a.10b", "a.9b", "a.٣", "web2.1", "web2.3", "web10.2", "web10.11"]
    model = model_of(World(*(Thing(f"{-index}", name) for index, name in enumerate(names))))
    for reverse in (False, True):
        model.sort_by("name", reverse)
        assert [model.rows[key].name for key in model.order] == names[:: -1 if reverse else 1]


@pytest.mark.parametrize("hold", [False, True])
@pytest.mark.parametrize("is_filtered", [False, True])
def test_a_large_change_gives_the_order_of_many_small_ones(hold: bool, is_filtered: bool) -> None:
    world = World(*names(400))
    at_once, one_by_one = model_of(world), model_of(world)
    for model in (at_once, one_by_one) * is_filtered:
        model.filter_by(lambda thing, _: "7" not in thing.name)
    changes = [
        *(world.put(Thing(f"new{number}", f"m{number}")) for number in range(50)),
        *(world.put(Thing(f"id{number:05}", f"z{99 - number}")) for number in range(50)),
        *(world.drop(f"id{number:05}") for number in range(100, 150)),
    ]
    at_once.update(world.render_context(), merged(changes), hold)
    for change in changes:
        one_by_one.update(world.render_context(), change, hold)
    assert (at_once.order, at_once.settled) == (one_by_one.order, not hold)
