"""Incremental filtering gives the same rows as filtering from scratch."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from tests.unit.tui.views.tables.table_sample import LOCATION, Thing, World
from tui.views.bridge import merged
from tui.views.filter import compile_filter
from tui.views.tables.model import TableModel

_TEXTS = st.lists(st.text(alphabet="abAB !=.*", max_size=4), min_size=1, max_size=6)
_NAMES = st.lists(st.text(alphabet="abAB.", min_size=1, max_size=4), max_size=12)


@given(_NAMES, _TEXTS, st.sets(st.integers(0, 5)), st.sets(st.integers(0, 5)))
def test_incremental_filter_matches_a_fresh_filter(
    names: list[str], texts: list[str], changing: set[int], holding: set[int]
) -> None:
    # GIVEN a list whose filter is typed, while rows come and change
    world = World(*(Thing(f"{number}", name) for number, name in enumerate(names)))
    spec = world.spec()
    model = TableModel(spec, LOCATION)
    model.set(world.render_context())
    before = None
    for turn, text in enumerate(texts):
        row_filter = compile_filter(text, spec)
        model.filter_by(row_filter.predicate if row_filter else None, row_filter.broader_predicate(before))
        before = row_filter
        # THEN the rows and their order match a fresh model
        fresh = TableModel(spec, LOCATION)
        fresh.predicate = model.predicate
        fresh.set(world.render_context())
        assert model.order == fresh.order
        if turn in changing:
            changes = merged([world.put(Thing("new", f"ab{turn}")), world.put(Thing("0", f"bA{turn}"))])
            model.update(world.render_context(), changes, turn in holding)
            model.settle()


def test_longer_filter_checks_only_visible_rows() -> None:
    world = World(Thing("1", "alpha"), Thing("2", "beta"))
    spec = world.spec()
    model = TableModel(spec, LOCATION)
    model.set(world.render_context())
    first, second = compile_filter("lph", spec), compile_filter("lpha", spec)
    model.filter_by(first.predicate)
    checked: list[str] = []

    def counted(row: Thing, ctx: object) -> bool:
        checked.append(row.name)
        return True

    assert second.broader_predicate(first) is first.predicate
    model.filter_by(counted, second.broader_predicate(first))
    assert checked == ["alpha"]


def test_broader_filter_is_never_treated_as_narrower() -> None:
    spec = World().spec()

    def narrows(text: str, before: str) -> bool:
        return compile_filter(text, spec).broader_predicate(compile_filter(before, spec)) is not None

    assert narrows("web", "we")
    assert narrows("weB", "we")
    assert narrows("web api", "web")
    assert not narrows("web", "wE")
    assert not narrows("we", "web")
    assert not narrows("!web", "!we")
    assert not narrows("we*", "we")
    assert not narrows("id=we", "id")
