"""Empty and error states shown in place of content: a message, its evidence and the next key. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum
from typing import TYPE_CHECKING

from msgspec import Struct

from backends.model import Kind, LinkState, Node, Snapshot
from backends.quoting import command_line
from tui.frame import tabs, titles
from tui.look.symbols import sym
from tui.tables.spec import RenderContext
from tui.text.ago import clock, duration, plural
from tui.text.fit import line_width, wrap, wrap_line
from tui.text.span import BLANK, Line, Span, line

if TYPE_CHECKING:
    from tui.frame.session import Session


class ScreenState(Enum):
    """State of the whole screen."""

    CONNECTING = "connecting"
    LIVE = "live"
    STALE = "stale"
    DENIED = "denied"
    UNREACHABLE = "unreachable"


_STATE_BY_LINK = {
    LinkState.CONNECTING: ScreenState.CONNECTING,
    LinkState.LIVE: ScreenState.LIVE,
    LinkState.STALE: ScreenState.STALE,
    LinkState.DENIED: ScreenState.DENIED,
    LinkState.UNREACHABLE: ScreenState.UNREACHABLE,
}


def state_of(snapshot: Snapshot) -> ScreenState:
    """Returns the state of the connection to the primary engine.

    An engine that has never responded stays unreachable during a retry, so that the error stays on screen.
    """
    link = snapshot.link
    if link.state is LinkState.CONNECTING and link.problem and not link.fresh:
        return ScreenState.UNREACHABLE
    return _STATE_BY_LINK[link.state]


class WholeScreen(Struct, frozen=True):
    """A state that takes the whole page."""

    title: str
    lines: tuple[Line, ...]
    copies: tuple[str, ...] = ()
    """Commands that ``c`` copies, in the order they are numbered on screen."""


def whole_screen(ctx: RenderContext, session: Session, width: int) -> WholeScreen | None:
    """Returns the page that replaces all others until an engine responds, or ``None`` if there is data to show."""
    state = state_of(ctx.snapshot)
    if state is ScreenState.DENIED:
        return _error_page("No access to the engine", ctx, session, width)
    if state is ScreenState.UNREACHABLE:
        return _error_page("No engine", ctx, session, width)
    return None


def _error_page(title: str, ctx: RenderContext, session: Session, width: int) -> WholeScreen:
    link = ctx.snapshot.link
    room = max(20, min(100, width - 8))
    lines: list[Line] = [BLANK]
    lines += [line("  ", (text, "strong bold")) for text in wrap(link.problem or "No engine answers.", room)]
    lines += [line("  ", text) for text in wrap(link.hint, room)]
    endpoint = link.endpoint or session.endpoint
    if "://" in endpoint:
        # Otherwise it is the name of an unknown context, not an address.
        lines += [line("  ", (text, "muted")) for text in wrap(f"Asked at {endpoint}.", room)]
    lines.append(BLANK)
    commands = [(text, command) for text, command in _suggestions(link.hint)]
    label = max((len(text) for text, _ in commands), default=0) + 2
    for number, (text, command) in enumerate(commands, 1):
        head = line("  ", (str(number), "strong bold"), "  ", (text + ":").ljust(label))
        if label + 9 + len(command) <= width:
            lines.append(line(head, (command, "accent")))
        else:
            lines += [line("  ", (str(number), "strong bold"), "  ", text + ":"), line("     ", (command, "accent"))]
    lines.append(BLANK)
    if link.next_try is not None:
        left = max(0.0, link.next_try - ctx.now)
        when = f"next try in {duration(int(left))}" if left >= 1 else "trying now"
        lines.append(line("  ", (f"Asked {_times(link.attempt)}; {when}.", "muted")))
    elif link.state is LinkState.UNREACHABLE and link.attempt:
        again = f"{ctx.hint('ctrl+r')} tries again"
        lines.append(line("  ", (f"Not tried again automatically; {again}.", "muted")))
    if link.state is LinkState.DENIED and "docker" in link.problem + link.hint:
        lines.append(line("  ", ("Being in group docker means being root on this machine.", "muted")))
    return WholeScreen(title, tuple(lines), tuple(command for _, command in commands))


def _suggestions(hint: str) -> list[tuple[str, str]]:
    """Returns suggested fixes as (label, command). The engine library's hint may contain a command."""
    suggestions: list[tuple[str, str]] = []
    for start in ("sudo usermod", "sudo systemctl", "systemctl start", "newgrp"):
        at = hint.find(start)
        if at >= 0:
            command = hint[at:].split(",")[0].rstrip(". ")
            label = "Join the group, then log in again" if "usermod" in command else "Start the engine"
            suggestions.append((label if start != "newgrp" else "Use the group in this session", command))
            break
    suggestions.append(("Connect to another machine over SSH", "dnet-tui -H ssh://USER@MANAGER"))
    suggestions.append(("Try the demo without an engine", "dnet-tui --demo"))
    return suggestions


def _times(count: int) -> str:
    return {0: "once", 1: "once", 2: "twice"}.get(count, f"{count} times")


def notice(ctx: RenderContext, view: str, width: int) -> tuple[Line, ...]:
    """Explains why a view has no rows although the engine responds; empty if the rows can be shown."""
    if view == "overview":
        return ()
    if leaderless(ctx.snapshot, view):
        listed = any(kind in ctx.snapshot.listed for kind in _KINDS_OF.get(view, ()))
        return () if listed else no_quorum(ctx, width)
    return not_a_manager(ctx, view, width)


def leaderless(snapshot: Snapshot, view: str) -> bool:
    """Returns whether a view shows stale swarm objects because the swarm has no leader."""
    return bool(snapshot.manager_problem) and snapshot.is_manager and view in tabs.NEEDS_MANAGER


#: The kinds listed by each manager-only view.
_KINDS_OF = {
    "nodes": (Kind.NODE,),
    "services": (Kind.SERVICE,),
    "tasks": (Kind.TASK, Kind.SERVICE),
    "stacks": (Kind.SERVICE,),
    "topology": (Kind.SERVICE,),
    "configs": (Kind.CONFIG,),
    "secrets": (Kind.SECRET,),
    "rollouts": (Kind.SERVICE,),
    "rollout": (Kind.SERVICE,),
}


def read_at(snapshot: Snapshot, view: str) -> float:
    """Returns when a view's rows were last up to date, in seconds since the epoch."""
    if leaderless(snapshot, view):
        times = [snapshot.listed[kind] for kind in _KINDS_OF.get(view, ()) if kind in snapshot.listed]
        if times:
            return min(times)
    return snapshot.link.fresh or snapshot.link.since


def connecting(ctx: RenderContext, session: Session) -> Line:
    """Returns the line shown below the skeleton's grey bars."""
    where = ctx.snapshot.link.endpoint or session.endpoint or "the engine"
    return line(("Asking ", "muted"), (where, ""), ("; rows come when it has answered.", "muted"))


def not_a_manager(ctx: RenderContext, view: str, width: int) -> tuple[Line, ...]:
    """Explains why a manager-only view is empty on this node, and what still works; empty if that does not apply."""
    snapshot = ctx.snapshot
    engine = snapshot.engine
    if engine is None or view not in tabs.NEEDS_MANAGER or snapshot.is_manager:
        return ()
    if view == "stacks" and not snapshot.in_swarm:
        return ()  # its compose projects are listed
    room = max(20, min(90, width - 8))
    sign = sym("look") + " "
    what = tabs.title(view)
    if not snapshot.in_swarm:
        head = f"{engine.name or 'This engine'} is not part of a swarm: it has no {what.lower()}."
        key = ctx.hint("^n")
        rest = [
            "Its containers, networks, volumes and images are listed.",
            f"{key} starts a swarm on it (docker swarm init). To join one: on a manager, open Nodes and press n.",
        ]
    else:
        head = f"This node is a worker: it knows its own containers, not the {what.lower()}."
        managers = ", ".join(address.rpartition(":")[0] or address for _, address in engine.swarm.remote_managers)
        rest = [f"Managers of this swarm: {managers}"] if managers else []
        first = managers.partition(",")[0]
        rest.append("On a manager it shows all: " + command_line("dnet-tui -H", f"ssh://USER@{first or 'MANAGER'}"))
    if engine.swarm.state == "locked":
        head = "The swarm state of this manager is locked."
        rest = [f"{ctx.hint('^n')} unlocks it with its key; until then it is no manager, and runs no tasks."]
    lines: list[Line] = [BLANK, *_with_sign(sign, head, room)]
    lines += [line("    ", (text, "")) for part in rest for text in wrap(part, room)]
    hints: tuple[tuple[str, str], ...] = (("6", "containers"), ("5", "networks"), (":ctx", "other context"))
    if not snapshot.in_swarm or engine.swarm.state == "locked":
        hints = ((ctx.hint("^n"), "start a swarm" if not snapshot.in_swarm else "unlock"), *hints)
    lines += [BLANK, line("    ", titles.keys(*hints))]
    return tuple(lines)


def _with_sign(sign: str, text: str, room: int) -> list[Line]:
    return [
        line("  ", (sign if index == 0 else "  ", "warn"), (row, "strong bold"))
        for index, row in enumerate(wrap(text, room))
    ]


def no_quorum(ctx: RenderContext, width: int) -> tuple[Line, ...]:
    """Returns the block for a swarm without a leader: the problem, the fix, and what still works. Otherwise empty."""
    snapshot = ctx.snapshot
    if not snapshot.manager_problem or not snapshot.is_manager:
        return ()
    room = max(20, width - 22)
    managers = sorted((node for node in snapshot.nodes.values() if node.manager is not None), key=lambda n: n.name)
    lost = [node.name for node in managers if not _up(node, snapshot)]
    headline = (("The swarm runs on, but nothing in it can be changed.", "strong bold"),)
    block = [_block(f"{sym('fail')} no quorum", "err bold", headline)]
    names: list[Span] = []
    for node in managers:
        up = _up(node, snapshot)
        suffix = ", here" if node.id == snapshot.node_id else ""
        names += [(sym("ok" if up else "fail") + " ", "ok" if up else "err"), (node.name + suffix, ""), ("   ", "")]
    if names:
        block += _blocks("managers", wrap_line(tuple(names), room))
    needed = len(managers) // 2 + 1 - (len(managers) - len(lost))
    if needed > 0 and lost:
        block += _blocks("needs", _rows(f"{plural(needed, 'more manager')}: start {_either(lost)}", room))
    block += _blocks("it says", _rows(snapshot.manager_problem, room, "muted"))
    lines: list[Line] = [
        (*((text, f"{style} on_errbg") for text, style in row), (" " * (width - line_width(row)), "on_errbg"))
        for row in block
    ]
    since = snapshot.listed.get(Kind.SERVICE) or snapshot.listed.get(Kind.NODE)
    as_of = f"as of {clock(since, ctx.now)}, no leader since" if since else "none was read yet"
    lines.append(BLANK)
    for label, style, text in (
        ("still true", "strong bold", "containers run; shells, logs and events of this node work"),
        (f"{sym('look')} stale", "warn", f"services, tasks and networks of the swarm: {as_of}"),
        ("not now", "muted bold", "create, scale, drain; tasks of dead nodes do not move"),
        ("lost for good", "muted bold", ":recover goes on with this manager alone, and says first what is kept"),
    ):
        for index, part in enumerate(wrap(text, room)):
            lines.append(line("  ", ((label if index == 0 else "").ljust(14), style), part))
    return tuple(lines)


def _up(node: Node, snapshot: Snapshot) -> bool:
    return node.id == snapshot.node_id or (node.manager is not None and node.manager.reachability == "reachable")


def _rows(text: str, room: int, style: str = "") -> list[Line]:
    return [((row, style),) for row in wrap(text, room)]


def _blocks(label: str, rows: Sequence[Line]) -> list[Line]:
    return [_block(label if index == 0 else "", "muted", row) for index, row in enumerate(rows)]


def _block(label: str, style: str, rest: Line) -> Line:
    return line((sym("cursor") + " ", "err"), (label.ljust(13), style), rest)


def _either(names: Sequence[str]) -> str:
    return names[0] if len(names) == 1 else f"{', '.join(names[:-1])} or {names[-1]}"


def demo_reason(session: Session) -> str:
    """Returns the toast for a demo that was started as a fallback, or an empty string."""
    if not session.demo or not session.reason:
        return ""
    return f"{session.reason} This is the demo: a made-up swarm, nothing here is real. :ctx goes to a real one."


def as_clause(text: str) -> str:
    """Turns a sentence into a clause: no full stop, and a lowercase first word unless it is a name."""
    part = text.strip().rstrip(".")
    return part[0].lower() + part[1:] if part[1:2].islower() else part


def no_engine(endpoint: str, problem: str) -> str:
    """Returns the message that explains why the demo is shown."""
    why = as_clause(problem)
    return f"No engine answered at {endpoint}: {why}." if why else f"No engine answered at {endpoint}."
