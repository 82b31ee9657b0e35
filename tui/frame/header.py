"""Row 0: whose swarm this is, how it stands with its managers, what is wrong, how fresh that is; the tabs. Pure."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec import Struct

from backends.model import Kind, Link, LinkState
from backends.state.health import quorum
from tui.details.machines.reach import logins_waiting
from tui.frame import states, tabs
from tui.frame.states import ScreenState, state_of
from tui.frame.tally import Counts, by_class
from tui.look.symbols import sym
from tui.tables.spec import Moment
from tui.text.ago import duration, plural
from tui.text.bar import BarItem
from tui.text.span import Line, Span, line

if TYPE_CHECKING:
    from tui.frame.session import Mark, Session

#: From here on row 0 has words; below, it has signs and figures.
ROOMY = 140
_SIGNS = {"err": "fail", "warn": "look", "chg": "changing", "ok": "ok", "off": "ended"}


class Banner(Struct, frozen=True):
    """The fields of a ``Session`` that row 0 shows, for the time before there is one."""

    context: str
    endpoint: str
    mark: Mark
    readonly: bool | str
    demo: bool = False


class Header(Struct, frozen=True):
    """Row 0 as it is to be shown."""

    left: tuple[BarItem, ...]
    right: tuple[BarItem, ...]
    base: str
    """Style below it: ``on_prodbar`` in a context marked production."""


def header(moment: Moment, session: Session | Banner, counts: Counts, width: int, *, events: str = "") -> Header:
    """Row 0 at a width in cells. ``events`` is what the folded events strip would say, or empty."""
    roomy = width >= ROOMY
    gap = "   " if roomy else "  "
    left = [BarItem(line(" ", ("dnet", "accent bold"), " "))]
    left += [BarItem(chip) for chip in chips(session, short=not roomy)]
    if roomy or not session.demo:
        left.append(BarItem(line(" " if len(left) == 1 else "", (session.context, "strong bold"), gap[1:])))
    state = state_of(moment.snapshot)
    if state is ScreenState.LIVE:
        left += _about(moment, session, counts, roomy)
        left += _unanswered(moment, gap)
        if events:
            left.append(BarItem(line(("events ", "muted"), events, gap), "events", 2))
    else:
        left.append(BarItem(_trouble(moment, session, state)))
    base = "on_prodbar" if session.mark == "production" else "on_surf"
    right = [*_logins(moment, roomy), BarItem(line(" ", standing(moment, session, state), " "))]
    return Header(tuple(left), tuple(right), base)


def _logins(moment: Moment, roomy: bool) -> list[BarItem]:
    """``▲ Restart web? waits  A opens``, ``▲ 3 logins wait  A opens`` and ``ssh 5 of 7``."""
    out: list[BarItem] = []
    if moment.joining:
        what = f"join of {moment.joining[0]} pending" if roomy and len(moment.joining) == 1 else "join pending"
        out.append(BarItem(line((f" {sym('look')} {what}", "warn bold"), ("  :join", "strong bold"), "  ")))
    logins, key = logins_waiting(moment), moment.hint("A")
    count = logins + len(moment.asked)
    if count:
        what = plural(count, "question" if moment.asked else "login")
        if count == 1 and moment.asked and roomy:
            what = moment.asked[0]
        words = f"{what} wait{'s' if count == 1 else ''}" if roomy else what
        opens: Line = ((f"  {key}", "strong bold"), (" opens" if roomy else "", "muted"))
        out.append(BarItem(line((f" {sym('look')} {words}", "warn bold"), opens, "  "), f"key:{key}"))
    links = moment.snapshot.links
    if links and moment.reaching:
        live = sum(1 for link in links.values() if link.state is LinkState.LIVE)
        figures = f"{live} of {len(links)}" if roomy else f"{live}/{len(links)}"
        tone = "" if live == len(links) else "warn"
        out.append(BarItem(line((" ssh ", "muted"), (figures, tone), " "), "nodes", drop=1))
    return out


def chips(session: Session | Banner, *, short: bool) -> list[Line]:
    """DEMO, PRODUCTION or STAGING, READ-ONLY, and whether that is for a configuration that is wrong, as far as they
    hold; each with a space behind it."""
    out: list[Line] = []
    if session.demo:
        out.append(line((" DEMO ", "onaccent on_accent bold"), " "))
    if session.mark == "production":
        out.append(line((" PROD " if short else " PRODUCTION ", "strong on_prodbg bold"), " "))
    elif session.mark == "staging":
        out.append(line((" STAGE " if short else " STAGING ", "strong on_stagebg bold"), " "))
    if isinstance(session.readonly, str):
        out.append(line((" CONFIG " if short else " CONFIG IS WRONG ", "onaccent on_err bold"), " "))
    if session.readonly:
        out.append(line((" R/O " if short else " READ-ONLY ", "text bold reverse"), " "))
    return out


def standing(moment: Moment, session: Session | Banner, state: ScreenState) -> Line:
    """The right end: live, stale since when, connecting for how long."""
    link = moment.snapshot.link
    match state:
        case ScreenState.LIVE if link.problem:
            return line((f"{sym('look')} live in part", "warn bold"))
        case ScreenState.LIVE if session.demo:
            return line((sym("ok"), "accent"), " simulated")
        case ScreenState.LIVE:
            return line((sym("ok"), "ok"), " live")
        case ScreenState.STALE:
            return line((f"{sym('look')} stale {_since(moment, link)}", "warn bold"))
        case ScreenState.CONNECTING:
            return line((f"{sym('changing')} connecting", "chg"), f" {_since(moment, link)}" if link.since else "")
        case _:
            return line(("? not connected", "muted"))


def _since(moment: Moment, link: Link) -> str:
    return duration(int(max(0.0, moment.now - link.since)))


def _trouble(moment: Moment, session: Session | Banner, state: ScreenState) -> Line:
    link = moment.snapshot.link
    where = link.endpoint or session.endpoint
    fail = sym("fail")
    match state:
        case ScreenState.CONNECTING:
            return line((" asking ", "muted"), where)
        case ScreenState.DENIED:
            return line((f" {fail} ", "err"), ("permission denied", "err bold"))
        case ScreenState.UNREACHABLE:
            return line((f" {fail} ", "err"), ("no engine", "err bold"), (f" at {where}", "muted"))
        case _:
            pass
    words = f" for {_since(moment, link)}; {states.part_of_sentence(link.problem) or where}"
    if link.next_try is not None:
        left = link.next_try - moment.now
        words += f"; next try in {duration(int(left))}" if left >= 1 else "; trying now"
        if link.attempt > 1:
            words += f", the {_ordinal(link.attempt)}"
    return line((f" {fail} ", "err"), ("engine gone", "err bold"), (words, "muted"))


def _ordinal(number: int) -> str:
    if 10 <= number % 100 <= 20:
        return f"{number}th"
    return f"{number}" + {1: "st", 2: "nd", 3: "rd"}.get(number % 10, "th")


def _about(moment: Moment, session: Session | Banner, counts: Counts, roomy: bool) -> list[BarItem]:
    snapshot = moment.snapshot
    gap = "   " if roomy else "  "
    out = [BarItem(row, drop=4) for row in [_here(moment, roomy)] if row]
    if session.demo:
        words = "a made-up swarm; nothing here is real" if roomy else "a made-up swarm"
        out.append(BarItem(line((words, "muted"), gap), drop=1))
    if snapshot.engine is not None and not snapshot.in_swarm:
        out.append(BarItem(line((f"{sym('look')} no swarm", "warn"), gap)))
        if snapshot.containers:
            running = sum(1 for one in snapshot.containers.values() if one.state == "running")
            text = f"{running} of {len(snapshot.containers)} run" if roomy else f"{running}/{len(snapshot.containers)}"
            out.append(BarItem(line(("containers " if roomy else "ctr ", "muted"), text, gap), "containers", 3))
        return out
    if snapshot.in_swarm and not snapshot.is_manager:
        state = snapshot.engine.swarm.state if snapshot.engine is not None else ""
        word = {"locked": "locked", "pending": "joining"}.get(state, "not a manager")
        out.append(BarItem(line((f"{sym('look')} {word}", "warn bold"), gap)))
        return out
    row = _quorum(moment, roomy)
    if row:
        out.append(BarItem(line(row, gap), "overview"))
    # A count with something wrong in it outlasts the name of this node, one without goes before.
    if snapshot.nodes:
        drop = 5 if counts.nodes else 2
        out.append(BarItem(line(_count("nodes", len(snapshot.nodes), counts.nodes, roomy), gap), "nodes", drop))
    if snapshot.services or Kind.SERVICE in snapshot.listed:
        noun, drop = "services" if roomy else "svc", 6 if counts.services else 3
        out.append(BarItem(line(_count(noun, len(snapshot.services), counts.services, roomy), gap), "services", drop))
    return out


def _unanswered(moment: Moment, gap: str) -> list[BarItem]:
    """Names what the engine fails to answer although it is connected: lists of that are as of its last answer."""
    problem = states.part_of_sentence(moment.snapshot.link.problem)
    return [BarItem(line((f"{sym('look')} ", "warn"), (problem, "warn"), gap))] if problem else []


def _here(moment: Moment, roomy: bool) -> Line:
    engine = moment.snapshot.engine
    if engine is None:
        return ()
    node = moment.snapshot.nodes.get(moment.snapshot.node_id)
    name = node.hostname if node and node.hostname else engine.name
    if not name:
        return ()
    star: list[Span] = [(f" {sym('leader')}", "accent")] if node and node.is_leader else []
    if roomy:
        return (("on ", "muted"), (name, ""), *star, ("   ", ""))
    return ((name, "muted"), *star, ("  ", ""))


def _quorum(moment: Moment, roomy: bool) -> Line:
    held = quorum(moment.snapshot)
    problem = moment.snapshot.manager_problem
    if not held.managers and not problem:
        return ()
    if not held.held or problem:
        locked = moment.snapshot.engine is not None and moment.snapshot.engine.swarm.state == "locked"
        words = "locked" if locked else "no quorum"
        told = roomy and words == "no quorum" and held.managers
        up = f" {held.reachable} of {held.managers} managers up" if told else ""
        return line((f"{sym('fail')} {words}", "err bold"), (up, "muted"))
    whole = held.reachable == held.managers
    sign: Span = (sym("ok" if whole else "look") + " ", "ok" if whole else "warn")
    figures = f"{held.reachable} of {held.managers}" if roomy else f"{held.reachable}/{held.managers}"
    text: Span = (figures, "" if whole else "warn bold")
    return line(("quorum ", "muted"), sign, text) if roomy else (sign, text)


def _count(noun: str, total: int, wrong: tuple[tuple[str, str, int], ...], roomy: bool) -> Line:
    parts: list[Span] = [(f"{noun} ", "muted"), (f"{total:,}", "")]
    if roomy:
        parts += [(f" {sym(_SIGNS[tone])} {count:,} {word}", tone) for word, tone, count in wrong]
    else:
        parts += [(f" {sym(_SIGNS[tone])}{count:,}", tone) for tone, count in by_class(wrong).items()]
    return tuple(parts)


def folded_events(new: int) -> str:
    """Counts the events that came since the strip was last seen, for row 0 where the strip has no room."""
    return plural(new, "new", "new") if new else ""


def tab_items(active: str, width: int) -> list[BarItem]:
    """Row 1: the tabs, with that of the view ``active`` lit."""
    items: list[BarItem] = [BarItem(((" ", ""),))]
    for view, key, word, on in tabs.tab_labels(active, width):
        short = word == "…"
        if on:
            text: Line = ((f" {key} {word} " if not short else f" {key}{word} ", "onaccent on_accent bold"),)
        else:
            text = ((f" {key}", "faint"), (f"{word} " if short else f" {word} ", "muted"))
        if width >= 120:
            text = (*text, (" ", "muted"))
        items.append(BarItem(text, f"tab:{view}", drop=2 if view == "more" else 0))
    return items
