"""Names that a container may use: what its resolver answers, beside what the swarm means."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from backends.model import Key, Kind
from tui.tables.cells import text_column
from tui.tables.spec import Column, Detail, Moment, SortKey, TableSpec
from tui.text.span import Line

if TYPE_CHECKING:
    # Loaded when somebody looks at names, not at every start.
    from backends.names.ask import Names
    from backends.names.compare import Compared


def _name(row: Compared, _: Moment) -> Line:
    from tui.details.names import sign

    aliases = " ".join(one for one in row.known.aliases if one != row.answers[0].name) if row.answers else ""
    shown = row.answers[0].name if row.answers else row.known.name
    return (sign(row.state), (f" {shown}", ""), (f"  {aliases}" if aliases else "", "muted"))


def _rank(row: Compared, _: Moment) -> SortKey:
    return row.state, row.known.host is None, row.known.name


def _answered(row: Compared, _: Moment) -> Line:
    from tui.details.names import SIGNS, answered

    return ((answered(row), SIGNS[row.state][1] if row.fault is not None else ""),)


def _meant(row: Compared, moment: Moment) -> str:
    from tui.details.names import meant

    return meant(row, moment)


def _group(row: Compared, _: Moment) -> tuple[int, str]:
    if row.fault is not None:
        return 0, "Faults"
    if row.known.host is not None:
        return 1, "Used by it"
    network = row.place.network if row.place is not None else None
    return 2, "  ".join((network.name, *network.subnets[:1])) if network is not None else ""


def names_table(names: Callable[[], Names | None]) -> TableSpec[Compared]:
    """The list of one session; ``names`` gives what is known, ``None`` while it is being asked."""

    def rows() -> Sequence[Compared]:
        found = names()
        return found.rows if found is not None else ()

    def detail(row: Compared, moment: Moment, cells: int) -> Detail:
        from tui.details.names import detail

        found = names()
        return detail(row, found, moment, cells) if found is not None else Detail("", ())

    def empty(_: Moment) -> tuple[str, str] | None:
        found = names()
        return (found.problem, "") if found is not None and found.problem else None

    return TableSpec(
        id="names",
        title="Names",
        kind=None,
        rows=lambda _, __: rows(),
        key=lambda r: Key(Kind.ENGINE, f"name/{r.known.name}"),
        subject=lambda _: None,
        affected=lambda _, __, ___: (),
        columns=(
            Column("name", "NAME", 0, _name, _rank, keep=True, sort_key="N"),
            Column("answered", "RESOLVER ANSWERS", 19, _answered, keep=True, narrow=16),
            text_column("meant", "THE SWARM MEANS", 27, _meant, "muted", keep=True, narrow=20),
            text_column(
                "used", "USED BY", 14, lambda r, m: r.known.host.variable if r.known.host else "", "muted", narrow=10
            ),
        ),
        order=("name",),
        group=_group,
        haystack=lambda r, m: "\n".join((*r.known.questions, *(a for one in r.answers for a in one.addresses))),
        fault=lambda r, m: r.fault is not None,
        detail=detail,
        empty=("It is on no network with names.", "Only overlays and bridges of your own have them."),
        empty_here=empty,
        needs=frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.NETWORK, Kind.CONTAINER}),
        live=False,
    )


#: The list without a session: its columns, for keys and help.
NAMES: TableSpec[Compared] = names_table(lambda: None)
