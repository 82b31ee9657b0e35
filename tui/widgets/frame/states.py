"""Renders the screens that replace a view's content when there is an error or nothing to show.

Each has a message, details and key hints. Does no I/O.
"""

from __future__ import annotations

from collections.abc import Sequence, Set
from typing import TYPE_CHECKING

from msgspec import Struct

from backends.model import Kind, LinkState, Node, Snapshot
from backends.util.errors import SuggestedAction, SuggestedCommand
from backends.util.quoting import command_line
from backends.util.wording import listing, times
from tui.text import hints
from tui.text.ago import clock, duration, plural
from tui.text.fit import line_width, wrap, wrap_line
from tui.text.span import BLANK, Line, Span, line
from tui.text.symbols import bullet, sym
from tui.views import tabs
from tui.views.catalog import VIEWS
from tui.views.render import RenderContext

if TYPE_CHECKING:
    from tui.widgets.frame.session import Session


def state_of(snapshot: Snapshot) -> LinkState:
    """Returns the state of the connection to the Docker engine that dnet-tui was started on.

    If that engine has never responded, the state stays ``UNREACHABLE`` during a retry. This keeps the error on screen.
    """
    link = snapshot.link
    if link.state is LinkState.CONNECTING and link.problem and not link.fresh:
        return LinkState.UNREACHABLE
    return link.state


class FullPageError(Struct, frozen=True):
    title: str
    lines: tuple[Line, ...]
    copies: tuple[str, ...] = ()
    """Suggested shell commands that the user can copy with the ``c`` key, in the order they are numbered on screen."""


def whole_screen(ctx: RenderContext, session: Session, width: int) -> FullPageError | None:
    """Returns the full-page error for an engine that is unreachable or denies access, otherwise ``None``."""
    state = state_of(ctx.snapshot)
    if state is LinkState.DENIED:
        return _error_page("No access to the engine", ctx, session, width)
    if state is LinkState.UNREACHABLE:
        return _error_page("No engine", ctx, session, width)
    return None


def _error_page(title: str, ctx: RenderContext, session: Session, width: int) -> FullPageError:
    link = ctx.snapshot.link
    room = max(20, min(100, width - 8))
    lines: list[Line] = [BLANK]
    lines += [line("  ", (text, "strong bold")) for text in wrap(link.problem or "No engine responds.", room)]
    lines += [line("  ", text) for text in wrap(link.hint, room)]
    endpoint = link.endpoint or session.endpoint
    if "://" in endpoint:
        # Otherwise it is the name of an unknown context, not an address.
        lines += [line("  ", (text, "muted")) for text in wrap(f"Endpoint: {endpoint}.", room)]
    lines.append(BLANK)
    commands = _suggestions(link.suggestion)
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
        when = f"retry in {duration(int(left))}" if left >= 1 else "retrying now"
        lines.append(line("  ", (f"Tried {times(max(1, link.attempt))}; {when}.", "muted")))
    elif link.state is LinkState.UNREACHABLE and link.attempt:
        again = f"{ctx.hint('ctrl+r')} to retry"
        lines.append(line("  ", (f"No automatic retry; {again}.", "muted")))
    if link.suggestion and link.suggestion.action in (SuggestedAction.JOIN_GROUP, SuggestedAction.ACTIVATE_GROUP):
        lines.append(line("  ", ("The docker group grants root privileges on this machine.", "muted")))
    return FullPageError(title, tuple(lines), tuple(command for _, command in commands))


_ACTION_LABELS = {
    SuggestedAction.START_ENGINE: "Start the engine",
    SuggestedAction.JOIN_GROUP: "Join the group, then log in again",
    SuggestedAction.ACTIVATE_GROUP: "Activate the group in this shell",
}


def _suggestions(first: SuggestedCommand | None) -> list[tuple[str, str]]:
    """Returns (label, command) pairs."""
    suggestions = [(_ACTION_LABELS[first.action], first.command)] if first else []
    suggestions.append(("Connect to another machine over SSH", "dnet-tui -H ssh://USER@MANAGER"))
    suggestions.append(("Try the demo without an engine", "dnet-tui --demo"))
    return suggestions


def notice(ctx: RenderContext, view: str, width: int) -> tuple[Line, ...]:
    """Returns the message to show instead of a view's rows; empty if the rows can be shown.

    There is a message if the connected node is not a manager, or if the swarm has no leader.
    """
    if view == "overview":
        return ()
    if leaderless(ctx.snapshot, view):
        listed = any(kind in ctx.snapshot.listed for kind in VIEWS[view].from_manager)
        return () if listed else no_quorum(ctx, width)
    return not_a_manager(ctx, view, width)


def not_recorded(ctx: RenderContext, kinds: Set[Kind]) -> tuple[Line, ...]:
    """Returns a message for a replay that lacks some data, such as ``Not recorded at this time: volumes.``

    ``kinds`` holds the object types that the view needs.
    """
    missing = listing([f"{kind.value}s" for kind in Kind if kind in kinds and kind not in ctx.snapshot.listed])
    return (BLANK, line("  ", bullet("unknown"), (f"Not recorded at this time: {missing}.", "strong bold")))


def leaderless(snapshot: Snapshot, view: str) -> bool:
    """Returns whether ``view``, such as ``services``, cannot load current data because the swarm has no leader."""
    return bool(snapshot.manager_problem) and snapshot.is_manager and view in tabs.NEEDS_MANAGER


def read_at(snapshot: Snapshot, view: str) -> float:
    """Returns when a view's rows were last up to date, in seconds since the epoch."""
    if leaderless(snapshot, view):
        times = [at for kind, at in snapshot.listed.items() if kind in VIEWS[view].from_manager]
        if times:
            return min(times)
    return snapshot.link.fresh or snapshot.link.since


def connecting(ctx: RenderContext, session: Session) -> Line:
    """Returns the ``Connecting to …`` line that a list shows until the engine responds."""
    where = ctx.snapshot.link.endpoint or session.endpoint or "the engine"
    return line(("Connecting to ", "muted"), (where, ""), ("; waiting for a response.", "muted"))


def not_a_manager(ctx: RenderContext, view: str, width: int) -> tuple[Line, ...]:
    """Returns a message that says why a view is empty: the connected node is not a swarm manager.

    The message also says what still works. The result is empty if the node is a manager, or if the view needs no
    manager.
    """
    snapshot = ctx.snapshot
    engine = snapshot.engine
    if engine is None or view not in tabs.NEEDS_MANAGER or snapshot.is_manager:
        return ()
    if view == "stacks" and not snapshot.in_swarm:
        return ()  # its compose projects are listed
    room = max(20, min(90, width - 8))
    view_title = tabs.title(next(id for id, spec in VIEWS.items() if view in spec.modes))
    if not snapshot.in_swarm:
        head = f"{engine.name or 'This engine'} is not part of a swarm: it has no {view_title.lower()}."
        key = ctx.hint("^n")
        rest = [
            "Its containers, networks, volumes and images are listed.",
            f"Press {key} to create a swarm (docker swarm init). To join one, open Nodes on a manager and press n.",
        ]
    else:
        head = f"This node is a worker: it can list its own containers, but not {view_title.lower()}."
        managers = ", ".join(address.rpartition(":")[0] or address for _, address in engine.swarm.remote_managers)
        rest = [f"Managers of this swarm: {managers}"] if managers else []
        first = managers.partition(",")[0]
        rest.append(
            "Connect to a manager to see everything: " + command_line("dnet-tui -H", f"ssh://USER@{first or 'MANAGER'}")
        )
    if engine.swarm.state == "locked":
        head = "The swarm is locked on this manager."
        rest = [
            f"Press {ctx.hint('^n')} to enter the unlock key; until then this node is not a manager and runs no tasks."
        ]
    lines: list[Line] = [BLANK]
    for index, row in enumerate(wrap(head, room)):
        lines.append(line("  ", (sym("look") + " " if index == 0 else "  ", "warn"), (row, "strong bold")))
    lines += [line("    ", (text, "")) for part in rest for text in wrap(part, room)]
    pairs: tuple[tuple[str, str], ...] = (("6", "containers"), ("5", "networks"), (":ctx", "switch context"))
    if not snapshot.in_swarm or engine.swarm.state == "locked":
        pairs = ((ctx.hint("^n"), "start a swarm" if not snapshot.in_swarm else "unlock"), *pairs)
    lines += [BLANK, line("    ", hints.keys(*pairs))]
    return tuple(lines)


def no_quorum(ctx: RenderContext, width: int) -> tuple[Line, ...]:
    """Renders the no-quorum notice: the problem, the fix, and what still works. Empty if the swarm has a leader."""
    snapshot = ctx.snapshot
    if not snapshot.manager_problem or not snapshot.is_manager:
        return ()
    room = max(20, width - 22)
    managers = sorted((node for node in snapshot.nodes.values() if node.manager is not None), key=lambda n: n.name)
    lost = [node.name for node in managers if not _up(node, snapshot)]
    headline = (("The swarm keeps running, but cannot be changed.", "strong bold"),)
    block = [_block(f"{sym('fail')} no quorum", "err bold", headline)]
    names: list[Span] = []
    for node in managers:
        up = _up(node, snapshot)
        suffix = ", local" if node.id == snapshot.node_id else ""
        names += [(sym("ok" if up else "fail") + " ", "ok" if up else "err"), (node.name + suffix, ""), ("   ", "")]
    if names:
        block += _blocks("managers", wrap_line(tuple(names), room))
    needed = len(managers) // 2 + 1 - (len(managers) - len(lost))
    if needed > 0 and lost:
        block += _blocks("needs", _rows(f"{plural(needed, 'more manager')}: start {_either(lost)}", room))
    block += _blocks("error", _rows(snapshot.manager_problem, room, "muted"))
    lines: list[Line] = [
        (*((text, f"{style} on_errbg") for text, style in row), (" " * (width - line_width(row)), "on_errbg"))
        for row in block
    ]
    since = snapshot.listed.get(Kind.SERVICE) or snapshot.listed.get(Kind.NODE)
    as_of = f"as of {clock(since, ctx.now)} (leader lost)" if since else "not loaded yet"
    lines.append(BLANK)
    for label, style, text in (
        ("still works", "strong bold", "running containers; shells, logs and events on this node"),
        (f"{sym('look')} stale", "warn", f"services, tasks and networks of the swarm: {as_of}"),
        ("unavailable", "muted bold", "create, scale, drain; rescheduling tasks of down nodes"),
        (
            "last resort",
            "muted bold",
            ":force-new-cluster makes this node the only manager; it shows a plan first",
        ),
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
    """Returns the message that explains why dnet-tui shows a simulated swarm instead of a real one.

    Returns an empty string if the swarm is real, or if the user asked for the simulation.
    """
    if not session.demo or not session.reason:
        return ""
    return (
        f"{session.reason} This is the demo: a simulated swarm, nothing here is real. "
        "Use :ctx to connect to a real one."
    )


def as_clause(text: str) -> str:
    """Prepares a sentence for use inside another: ``No leader.`` becomes ``no leader``.

    A leading acronym, such as ``SSH``, keeps its capitals.
    """
    part = text.strip().rstrip(".")
    return part[0].lower() + part[1:] if part[1:2].islower() else part


def no_engine(endpoint: str, problem: str) -> str:
    """Returns the ``No engine responded at …`` message, shown when the app falls back to a simulated cluster."""
    why = as_clause(problem)
    return f"No engine responded at {endpoint}: {why}." if why else f"No engine responded at {endpoint}."


def is_loading(snapshot: Snapshot, kinds: Set[Kind]) -> bool:
    """Returns whether dnet-tui is still connecting, or is still waiting for its first data.

    ``kinds`` holds the object types to wait for, such as services and nodes.
    """
    return snapshot.link.state is LinkState.CONNECTING or (snapshot.is_manager and not kinds <= snapshot.listed.keys())
