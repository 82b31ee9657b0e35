"""A name in words: what was asked and answered, the mend, and what is behind its address."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from backends.names.ask import Names
from backends.names.behind import CHANGING, FINE, UNKNOWN, Behind
from backends.names.compare import Compared, State
from backends.state.relations import relations
from backends.state.wording import listing, plural
from tui.details.command import command_lines
from tui.details.sheet import Sheet
from tui.look.symbols import sym
from tui.tables.spec import Detail, Moment
from tui.text.span import Line, Span, line

SIGNS = {
    State.WRONG: ("fail", "err"),
    State.LOOK: ("look", "warn"),
    State.CHANGING: ("changing", "chg"),
    State.UNKNOWN: ("unknown", "muted"),
    State.IDLE: ("ended", "muted"),
    State.FINE: ("ok", "ok"),
}
#: Cells of the columns before those of the nodes, and of one of these.
_BEFORE, _NODE = 44, 12


def sign(state: State) -> Span:
    """The sign of a row."""
    name, tone = SIGNS[state]
    return (sym(name), tone)


def answered(row: Compared) -> str:
    """``10.0.11.3``, ``7 addresses``, ``no such name``."""
    if not row.answers:
        return "not asked"
    first = row.answers[0]
    if len(first.addresses) > 1:
        return plural(len(first.addresses), "address", "addresses")
    return first.addresses[0] if first.addresses else first.result


def meant(row: Compared, moment: Moment) -> str:
    """``the same``, ``10.0.10.5``, ``8 tasks, 1 is starting``, ``on shop_backend``."""
    key, place = row.known.key, row.place
    if key is None:
        if moment.snapshot.in_swarm and not moment.snapshot.is_manager:
            return "only managers know"
        return "nothing is called so" if row.state is State.WRONG else "a name outside"
    if place is None:
        service = moment.snapshot.services.get(key.id)
        on = [one.name for one in relations(moment.snapshot).networks_of(service) if not one.ingress] if service else []
        return f"on {listing(on)}" if on else "on no network"
    if row.state is State.CHANGING:
        changing = f"{plural(len(place.changing), 'task')} changing"
        return f"{plural(len(place.tasks), 'task')}, {len(place.changing)} changing" if place.tasks else changing
    if not place.tasks:
        return "nothing of it runs"
    if row.state is State.FINE:
        return "the same"
    return place.virtual or listing([*place.tasks], 2)


def detail(row: Compared, names: Names, moment: Moment, cells: int) -> Detail:
    """A row in words; ``c`` copies the mend."""
    sheet, fault, host = Sheet(moment, cells), row.fault, row.known.host
    if names.problem:
        sheet.text((f"{sym('look')} ", "warn"), f"Not asked: {names.problem}", hang=2)
    if fault is not None:
        sheet.text((f"{sym(SIGNS[row.state][0])} ", SIGNS[row.state][1]), (fault.sentence, "strong bold"), hang=2)
    if fault is not None and fault.mend:
        on = f" on {fault.mend_on}" if fault.mend_on else ""
        sheet.rows += command_lines(fault.mend, cells, "strong")
        restarts = "service update --" in fault.mend and "--publish" not in fault.mend
        price = ", and replaces its tasks one by one" if restarts else ""
        sheet.text((f"mends it{on}{price}; ", "muted"), (moment.hint("c"), "strong bold"), (" copies", "muted"))
    compact = sheet.lines
    if fault is not None:
        for text in fault.evidence:
            sheet.text((text, "muted"), hang=2)
    if host is not None:
        sheet.fact("used by", host.variable, (f", port {host.port}" if host.port else "", "muted"))
    rows = [
        (
            one.name,
            listing(one.addresses, 3) or one.result,
            line((one.by if one.by != "hosts" else "/etc/hosts", "muted")),
            f"{one.ms:.0f} ms",
        )
        for one in row.answers
    ]
    sheet.grid(("Asked for", "answer", "by", "after"), rows, "lllr")
    inside = names.inside
    if inside is not None:
        sheet.head("Its resolver")
        if inside.servers or "resolv.conf" not in inside.warning:
            sheet.fact("asks", listing(inside.servers) or "nobody", _whose(inside.servers))
            sheet.fact("search", listing(inside.domains) or "none")
        if inside.warning:
            sheet.words(inside.warning, "warn")
    return Detail(row.known.name, sheet.lines, compact, fault.mend if fault is not None else "")


def _whose(servers: Sequence[str]) -> Span:
    return (", docker's own" if "127.0.0.11" in servers else ": not docker's own", "muted")


def targets(found: Sequence[Behind], names: Names, moment: Moment, cells: int) -> Sequence[Line]:
    """Targets of a name, each with the nodes that have it in their list and reach it."""
    sheet, view = Sheet(moment, cells), names.view
    for one in found:
        all = {**one.place.tasks, **one.place.changing}
        states = {(node, address): one.state(view, node, address) for node in one.nodes for address in all}
        wide = len(one.nodes) * _NODE <= cells - _BEFORE
        heads = [view.name(node) for node in one.nodes] if wide else ["reached from"]
        where = {address: view.name(node) for address, node in _homes(one, names).items()}
        rows: list[Sequence[Line | str]] = []
        for address, task in sorted(all.items(), key=lambda item: (len(item[1]), item[1])):
            given = [states[node, address] for node in one.nodes]
            told = [_cell(state) for state in given] if wide else [_summed(given, [view.name(n) for n in one.nodes])]
            rows.append((address, task, where.get(address, ""), *told))
        sheet.grid((f"Behind {one.what}", "task", "runs on", *heads), rows)
    if any(one.nodes for one in found):
        lacking = {view.name(node) for (node, _), balancer in view.balancers.items() if not balancer.balances}
        why = f"answers that node; no IPVS in the kernel of {listing(sorted(lacking))}, so no list to compare"
        sheet.text(
            (f"{sym('check')} {why if lacking else 'in the list of that node, and answers it'}", "muted"), hang=2
        )
    return sheet.lines


def _homes(one: Behind, names: Names) -> dict[str, str]:
    tasks = relations(names.view.snapshot).tasks_in(one.place.network.id)
    return {
        attachment.addresses[0].partition("/")[0]: task.node_id
        for task in tasks
        for attachment in task.networks
        if attachment.network_id == one.place.network.id and attachment.addresses
    }


def _cell(state: str) -> Line:
    if state == FINE:
        return ((sym("check"), "ok"),)
    if state in (CHANGING, UNKNOWN):
        return ((f"{sym('changing')} changing", "chg"),) if state == CHANGING else ((state, "muted"),)
    return ((f"{sym('fail')} {state}", "err"),)


def _summed(states: Sequence[str], nodes: Sequence[str]) -> Line:
    """``✓ all 12 nodes``, ``✗ silent from worker-4``."""
    by = defaultdict[str, list[str]](list)
    for state, node in zip(states, nodes, strict=True):
        by[state].append(node)
    if not by or set(by) == {FINE}:
        return line((f"{sym('check')} ", "ok"), f"all {plural(len(nodes), 'node')}") if nodes else ()
    worst = next((state for state in by if state not in (FINE, CHANGING, UNKNOWN)), next(s for s in by if s != FINE))
    return (*_cell(worst), (f" from {listing(by[worst], 3)}", ""))


def elsewhere(names: Names, moment: Moment, cells: int) -> Sequence[Line]:
    """What the other replicas were answered."""
    sheet, groups = Sheet(moment, cells), defaultdict[tuple[str, str], list[str]](list)
    for one in names.siblings:
        said = one.problem or (f"other answers for {listing(one.differs)}" if one.differs else "")
        groups[names.view.name(one.spot.node_id), said].append(one.spot.name)
    rows = [
        (listing(who, 4), node, line(sign(State.LOOK if said else State.FINE), f" {said or 'the same'}"))
        for (node, said), who in groups.items()
    ]
    if rows:
        sheet.grid(("The same names elsewhere", "on", "answers"), rows)
    return sheet.lines
