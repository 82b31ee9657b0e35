"""The table model stays consistent while grouped rows change, fold and are filtered."""

from __future__ import annotations

import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from backends.model import Key, Kind
from tests.unit.tui.views.tables.table_sample import LOCATION, Thing, World, key
from tui.views.tables.model import TableModel
from tui.views.tables.spec import ByStack

_BY_STACK = ByStack(lambda thing, _: Key(Kind.STACK, thing.group) if thing.group else None, lambda thing, _: "healthy")
_STEPS = st.sampled_from(["put", "drop", "fold", "move", "go", "filter", "sort", "mark", "range"])


@settings(max_examples=300, deadline=None)
@given(st.lists(st.tuples(_STEPS, st.integers(0, 5), st.sampled_from(["", "a", "b"]), st.booleans()), min_size=10))
def test_positions_cursor_and_marks_stay_valid(steps):
    world = World(*(Thing(str(at), str(at), group="ab"[at % 2]) for at in range(4)))
    ctx = world.render_context()
    model = TableModel(world.spec(by_stack=_BY_STACK, group=lambda thing, _: "Past" * (thing.id > "3")), LOCATION)
    model.set(ctx)
    for step, number, stack, flag in steps:
        id = str(number)
        match step:
            case "put":
                model.update(ctx, world.put(Thing(id, id, group=stack)), hold=flag)
            case "drop" if key(id) in world.things:
                model.update(ctx, world.drop(id))
            case "fold":
                model.fold(list(model.groups)[flag:])
            case "move":
                model.move(number - 3)
            case "go":
                model.move_to(key(id))
            case "filter":
                model.filter_by((lambda thing, _, least=id: thing.id >= least) if flag else None)
                assert not flag or model.cursor not in model.groups
            case "sort":
                model.sort_by("cpu" if flag else "")
            case "mark":
                model.mark()
            case "range":
                model.mark_range()
        assert [model.index(one) for one in model.order] == list(range(len(model.order)))
        assert model.cursor in (None, *model.order)
        assert model.marks.keys() <= model.rows.keys()
        leaves = [one for one in model.order if one not in model.groups or one in model.folded]
        assert [member for one in leaves for member in model.members(one)] == model.matches


@pytest.mark.parametrize("seed", range(20))
def test_a_new_filter_with_matches_selects_a_row(seed):
    # GIVEN rows that change, vanish and fold, and a cursor that may wait for a missing row
    dice, world = random.Random(seed), World(*(Thing(str(at), str(at), group="ab"[at % 2]) for at in range(4)))
    ctx, model = world.render_context(), TableModel(world.spec(by_stack=_BY_STACK), LOCATION)
    model.set(ctx)
    for _ in range(60):
        id, name = dice.choices("012345", k=2)
        match dice.choice(["put", "drop", "fold", "go", "filter"]):
            case "put":
                model.update(ctx, world.put(Thing(id, name, group=dice.choice("ab"))))
            case "drop" if key(id) in world.things:
                model.update(ctx, world.drop(id))
            case "fold":
                model.fold(list(model.groups)[:1])
            case "go":
                model.move_to(key(id))
            case "filter":
                # WHEN the user types another filter THEN one of its matches is selected
                model.filter_by(lambda thing, _, least=name: thing.name >= least, is_new=True)
                assert model.cursor in (model.matches or [None])


def test_the_same_filter_selects_no_row_in_place_of_one_that_stopped_matching():
    # GIVEN a selected row that no longer matches
    world = World(Thing("1", "a"), Thing("2", "a"))
    ctx, model = world.render_context(), TableModel(world.spec(), LOCATION)
    model.set(ctx)
    model.filter_by(lambda thing, _: thing.name == "a", is_new=True)
    model.update(ctx, world.change("1", name="b"))
    # WHEN the filter is applied again THEN no key can hit another row
    model.filter_by(model.predicate)
    assert model.targets() == ()
