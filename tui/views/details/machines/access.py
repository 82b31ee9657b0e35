"""Formats the state of the connection to each node, for lists, the detail pane and the SSH settings page."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, NamedTuple

from backends.model import Link, LinkState, Node
from backends.model.snapshot import AccessMethod
from backends.state.grouping import Memo
from backends.util import errors
from backends.util.wording import with_port
from tui.text.ago import age, clock, duration, plural
from tui.text.span import Line, line, plain
from tui.text.symbols import bullet, state, sym
from tui.views.details.sheet import Sheet, grid, spaced
from tui.views.render import RenderContext

if TYPE_CHECKING:
    from backends.model.access.questions import Question
    from backends.model.access.relay_service import RelayStatus
    from backends.model.access.status import NodeAccessStatus
    from backends.model.access.target import SshTarget

#: Display text for the input that an SSH login is waiting for, by kind of prompt.
_AWAITED = {
    "passphrase": "a passphrase",
    "password": "a password",
    "prompt": "your SSH input",
    "host key": "host key approval",
}
#: Display text for each error that rejects a connection. Subclasses must come before their base class.
_REFUSALS = (
    (errors.HostKeyChanged, "host key changed"),
    (errors.HostKeyRevoked, "host key revoked"),
    (errors.HostKeyUnknown, "host key unknown"),
    (errors.HostKeyRefused, "host key refused"),
    (errors.AuthRefused, "login refused"),
    (errors.PermissionRefused, "access denied"),
)
#: Display text for each method of reaching the engine after login.
_ENGINE_ACCESS: dict[str, str] = {
    AccessMethod.FORWARDED: "forwarded socket",
    AccessMethod.DIAL_STDIO: "docker system dial-stdio",
    AccessMethod.SUDO: "sudo -n docker system dial-stdio",
}


def is_blocked(node_id: str, ctx: RenderContext) -> bool:
    """Returns whether a node is up but unreachable over SSH, and the user has not yet chosen how to connect to it."""
    status, node = ctx.access_status.get(node_id), ctx.snapshot.nodes.get(node_id)
    if status is None or status.obstacle is None or status.relay is not None:
        return False
    return node is not None and node.state != "down"


def blocked_reason(node_id: str, ctx: RenderContext) -> str:
    obstacle = ctx.access_status[node_id].obstacle if is_blocked(node_id, ctx) else None
    return obstacle.reason if obstacle else ""


def blocked_nodes(ctx: RenderContext) -> list[str]:
    return [node_id for node_id in ctx.access_status if is_blocked(node_id, ctx)]


def linked_nodes(ctx: RenderContext) -> list[str]:
    """Returns the IDs of the nodes that use, or are trying to use, dnet-tui's relay service."""
    return [node_id for node_id, status in ctx.access_status.items() if status.relay is not None]


def link_summary(ctx: RenderContext, *, short: bool = False) -> str:
    """Returns a text such as ``relay service to 2 of 3 nodes``, or ``relay 2/3`` with ``short``.

    The text is empty if no node uses the relay service.
    """
    phases = [status.relay.phase for status in ctx.access_status.values() if status.relay is not None]
    if not phases:
        return ""
    part = "" if (up := phases.count("up")) == len(phases) else f"{up}/" if short else f"{up} of "
    return f"relay {part}{len(phases)}" if short else f"relay service to {part}{plural(len(phases), 'node')}"


def held_questions(ctx: RenderContext) -> set[Question]:
    """Returns the pending SSH prompts (host key, password) that must not be shown yet.

    If SSH to a node needs user input, the user first chooses how to connect: over SSH, or through dnet-tui's relay
    service. The node's prompts stay hidden until the user chooses SSH.
    """
    node_ids = (*blocked_nodes(ctx), *linked_nodes(ctx)) if ctx.ssh_prompts else ()
    questions = (question_of(ctx.access_status[node_id], ctx) for node_id in node_ids)
    return {question for question in questions if question is not None}


def access_line(node: Node, ctx: RenderContext) -> Line:
    """Formats the status of dnet-tui's connection to a node.

    Examples: ``● this engine``, ``● ssh deploy``, ``● ssh via manager-1``, ``✗ host key changed``, ``? no response,
    6m``, ``◐ connecting``, ``▲ needs a passphrase``, ``● relay (overlay)``.
    """
    if node.id == ctx.snapshot.node_id:
        return state("ready", "this engine")
    link, access_status = ctx.snapshot.links.get(node.id), ctx.access_status.get(node.id)
    if link is None:
        return (("via the managers", "muted"),)
    if access_status is not None and access_status.relay is not None:
        return _relay_line(link, access_status.relay, ctx)
    if access_status is not None and access_status.obstacle is not None and access_status.obstacle.step == "key":
        return ((f"{sym('look')} {access_status.obstacle.reason}", "warn"),)
    if _phase(access_status) == "asking":
        return ((f"{sym('look')} needs {awaited_input(access_status, ctx)}", "warn"),)
    if link.state is LinkState.LIVE:
        return state("ready", _connection_label(link, access_status, ctx))
    if link.state is LinkState.CONNECTING or (link.state is LinkState.DENIED and _phase(access_status) == "opening"):
        return state("connecting")
    return access_problem_line(link, access_status, ctx)


def _relay_line(link: Link, relay: RelayStatus, ctx: RenderContext) -> Line:
    label = "relay (overlay)" if relay.route == "overlay" else "relay"
    if relay.phase == "failed":
        return state("unreachable", f"no relay: {relay.reason or 'failed'}")
    if link.state is LinkState.LIVE:
        return state("ready", label)
    if link.state is LinkState.STALE:
        return state("unknown", f"relay, no response, {age(link.fresh or link.since, ctx.now)}")
    return state("connecting", f"{label}, starting")


def access_text(node: Node, ctx: RenderContext) -> str:
    """Describes dnet-tui's connection to a node in plain text, including the SSH address or the error."""
    status = plain(access_line(node, ctx))
    link, access_status = ctx.snapshot.links.get(node.id), ctx.access_status.get(node.id)
    if link is None:
        return status.partition(" ")[2] if node.id == ctx.snapshot.node_id else status
    status = status.partition(" ")[2]
    if link.state is not LinkState.LIVE:
        problem = str((access_status.problem if access_status is not None else None) or link.problem)
        return status if not problem or problem == status else f"{status}: {problem}"
    if access_status is None or access_status.link is None:
        return status
    target = access_status.link.target
    parts = (
        address(target) + _via(target, ctx),
        f"from {origin}" if (origin := _origin(target)) else "",
        _ENGINE_ACCESS.get(access_status.access_method, access_status.access_method),
    )
    return f"{status}: {'; '.join(part for part in parts if part)}"


def access_problem_line(link: Link, access_status: NodeAccessStatus | None, ctx: RenderContext) -> Line:
    """Returns the reason why a node is unreachable, as a text that is short enough for a table cell."""
    problem = access_status.problem if access_status is not None else None
    for error, text in _REFUSALS:
        if isinstance(problem, error):
            return state("refused", text)
    if link.state is LinkState.DENIED:
        return state("refused", link.problem or "refused")
    since = age(link.fresh or link.since, ctx.now)
    if link.state is LinkState.STALE or isinstance(problem, errors.TimedOut):
        return state("unknown", f"no response, {since}" if since else "no response")
    return state("unreachable", "unreachable" if problem is not None else link.problem or "unreachable")


def awaited_input(access_status: NodeAccessStatus | None, ctx: RenderContext) -> str:
    """Returns the kind of input that a node's login is waiting for, e.g. ``a passphrase`` or ``your SSH input``."""
    question = question_of(access_status, ctx)
    return _AWAITED.get(question.kind, "your SSH input") if question is not None else "your SSH input"


def question_of(access_status: NodeAccessStatus | None, ctx: RenderContext) -> Question | None:
    """Returns the unanswered SSH prompt that is blocking the login to a node, such as a password prompt.

    Returns ``None`` if there is none.
    """
    if access_status is None:
        return None
    if access_status.relay is not None:
        targets = access_status.targets  # SSH is also tried if the relay service has failed
    elif access_status.link is not None and _phase(access_status) == "asking":
        targets = (access_status.link.target,)
    else:
        return None
    if not ctx.ssh_prompts:
        return None
    first = _FIRST_PROMPTS.get(ctx.snapshot, (ctx.ssh_prompts,), lambda: _first_prompts(ctx))
    hops = [hop for target in targets for hop in (*target.jump, target)]
    at = min((first[subject] for hop in hops for subject in _subjects(hop) if subject in first), default=None)
    return None if at is None else ctx.ssh_prompts[at][0]


def _first_prompts(ctx: RenderContext) -> dict[tuple[str, str], int]:
    """Returns the position of the first prompt about each subject. Every node may have one, for its host key."""
    first: dict[tuple[str, str], int] = {}
    for at, (question, _) in enumerate(ctx.ssh_prompts):
        about = {"passphrase": ("key", question.what), "host key": ("host", question.host)}
        first.setdefault(about.get(question.kind, ("login", question.wanted_by)), at)
    return first


def _subjects(target: SshTarget) -> list[tuple[str, str]]:
    return [("host", target.key_name), ("login", str(target)), *(("key", key) for key in target.keys)]


def logins_waiting(ctx: RenderContext) -> int:
    """Returns the number of SSH logins that are waiting for the user to answer a prompt.

    If three nodes are waiting for the same key passphrase, that counts as three logins.
    """

    def count() -> int:
        held = held_questions(ctx)
        shown = [(question, count) for question, count in ctx.ssh_prompts if question not in held]
        nodes = Counter(question_of(status, ctx) for status in ctx.access_status.values()) if shown else Counter()
        return sum(max(1, count, nodes[question]) for question, count in shown)

    return _LOGINS.get(ctx.snapshot, (ctx.ssh_prompts, ctx.access_status, ctx.snapshot.nodes), count)


_FIRST_PROMPTS: Memo[dict[tuple[str, str], int]] = Memo()
_LOGINS: Memo[int] = Memo()


def is_stale(node_id: str, ctx: RenderContext) -> bool:
    """True if a node's data is stale because its engine no longer responds or access is denied."""
    link = ctx.snapshot.links.get(node_id)
    return link is not None and link.state not in (LinkState.LIVE, LinkState.CONNECTING)


def _phase(access_status: NodeAccessStatus | None) -> str:
    return str(access_status.link.phase) if access_status is not None and access_status.link is not None else ""


def _connection_label(link: Link, access_status: NodeAccessStatus | None, ctx: RenderContext) -> str:
    if access_status is None or access_status.link is None:
        return link.endpoint
    target = access_status.link.target
    if access_status.access_method == AccessMethod.SUDO:
        return AccessMethod.SUDO
    if target.jump:
        return f"ssh via {host_label(target.jump[-1].host, ctx)}"
    if target.proxy_command:
        return "ssh via ProxyCommand"
    return f"ssh {target.user}"


def host_label(host: str, ctx: RenderContext) -> str:
    """Returns the name of the swarm node whose address or hostname is ``host``, or ``host`` if there is none."""
    return next((n.name for n in ctx.snapshot.nodes.values() if host in (n.address, n.hostname)), host)


# -- notices below a list -------------------------------------------------------------------------------


class Missing(NamedTuple):
    """Why a table has no live data from a node."""

    rank: int
    symbol: str
    why: str
    key: str = ""
    action: str = ""


def missing_line(node: Node, ctx: RenderContext, cached: int = 0, noun: str = "") -> tuple[Line, Line]:
    """Returns a message and a key hint. The table still shows ``cached`` objects called ``noun`` from the node."""
    _, symbol, why, key, action = missing(node.id, ctx, cached, noun)
    message = line(bullet(symbol), (f"{node.name}  ", "err" if symbol == "fail" else ""), why)
    return message, ctx.key_hint(key, action) if key else ()


def missing(node_id: str, ctx: RenderContext, cached: int = 0, noun: str = "") -> Missing:
    link, access_status = ctx.snapshot.links.get(node_id), ctx.access_status.get(node_id)
    if ctx.replay and (link is None or link.state is not LinkState.STALE):
        return Missing(1, "unknown", f"not recorded: {_as_clause(link.problem if link else '') or 'not connected'}")
    if link is None:
        return Missing(4, "unknown", "not connected yet")
    problem = access_status.problem if access_status is not None else None
    if access_status is not None and access_status.relay is not None and link.state is not LinkState.STALE:
        if access_status.relay.phase != "failed":
            return Missing(3, "changing", "starting the relay service")
        return Missing(1, "fail", f"relay failed: {access_status.relay.reason or problem}", "t", "retry")
    obstacle = access_status.obstacle if access_status is not None and is_blocked(node_id, ctx) else None
    if obstacle is not None and not isinstance(problem, errors.HostKeyChanged):
        return Missing(0, "look", f"not connected: {obstacle.reason}", "A", "connect")
    if _phase(access_status) == "asking":
        return Missing(0, "look", f"needs {awaited_input(access_status, ctx)}", "A", "open")
    if link.state is LinkState.CONNECTING:
        return _CONNECTING
    if isinstance(problem, errors.HostKeyChanged):
        return Missing(1, "fail", "not connected: its host key has changed.", "K", "show keys")
    if isinstance(problem, errors.HostKeyUnknown):
        return Missing(1, "fail", "not connected: its host key is unknown.", "t", "verify")
    if link.state is LinkState.STALE:
        when = link.fresh or link.since
        verb = "is" if cached == 1 else "are"
        old = f" Its {plural(cached, noun)} {verb} shown as of {clock(when, ctx.now)}." if cached else ""
        since = duration(int(max(0.0, ctx.now - when)))
        return Missing(2, "unknown", f"no response for {since}.{old}", "" if ctx.replay else "t", "retry now")
    return Missing(1, "fail", f"unreachable: {_as_clause(str(problem or link.problem) or 'no response')}", "t", "retry")


_CONNECTING = Missing(3, "changing", "connecting")


def link_notes(ctx: RenderContext, *, linked: bool = False) -> list[Line]:
    """Returns notices about the nodes that SSH cannot reach.

    The first notice gives their number, and the key to press to connect to them.

    If ``linked`` is true, a second notice counts the nodes that are connected through dnet-tui's relay service. A
    notice is omitted if its count is zero.
    """
    rows: list[Line] = []
    if blocked := len(blocked_nodes(ctx)):
        rows.append(
            line(bullet("look"), f"SSH does not reach {plural(blocked, 'node')}   ", ctx.key_hint("A", "connect"))
        )
    if linked and (summary := link_summary(ctx)):
        rows.append(line(bullet("ok"), f"{summary}, with root rights   ", ctx.key_hint("D", "stop")))
    return rows


def _as_clause(text: str) -> str:
    """Turns a sentence into a clause for use in another: ``The node is down.`` gives ``the node is down``.

    Only common first words such as "The" and "It" are lowercased, so that names keep their case.
    """
    first = text.partition(" ")[0]
    clause = text[:1].lower() + text[1:] if first in ("The", "It", "No", "There", "This") else text
    return clause.removesuffix(".")


# -- the "Connection" section of the detail pane --------------------------------------------------------


def access_block(sheet: Sheet, node: Node) -> None:
    """Adds the "Connection" section to a node's detail pane: SSH login, host key, engine access, failed attempts."""
    ctx = sheet.ctx
    link, access_status = ctx.snapshot.links.get(node.id), ctx.access_status.get(node.id)
    is_local = node.id == ctx.snapshot.node_id
    keys = spaced(ctx.key_hint("s", "shell"), ctx.key_hint("M", "SSH settings"), gap=2)
    sheet.head("Connection", () if is_local or not ctx.ssh_enabled else keys)
    if is_local or link is None or access_status is None:
        sheet.fact("engine", access_line(node, ctx))
        if link is not None:
            sheet.fact("why", link.problem)
            sheet.fact("fix", link.hint)
        elif not is_local:
            sheet.note("The managers report its tasks, but not its containers.")
    elif access_status.relay is not None:
        _relay(sheet, node, access_status, access_status.relay)
    else:
        _login(sheet, node, link, access_status)
    _other_links(sheet, node, access_status.relay if access_status is not None else None)
    if (
        access_status is not None
        and access_status.steps
        and link is not None
        and (link.state is not LinkState.LIVE or sheet.full)
    ):
        sheet.head("Attempts")
        _add_steps(sheet, access_status)


def _relay(sheet: Sheet, node: Node, access_status: NodeAccessStatus, relay: RelayStatus) -> None:
    sheet.fact("access", access_line(node, sheet.ctx))
    if access_status.problem is not None:
        sheet.fact("why", str(access_status.problem))
        sheet.fact("fix", access_status.problem.hint)
    sheet.fact("route", relay.route or "")
    sheet.fact("service", relay.service)
    sheet.fact("image", f"{relay.image}, already on the node" if relay.image else "")
    sheet.fact("key", relay.fingerprint)
    if access_status.obstacle is not None:
        sheet.fact("ssh error", access_status.obstacle.reason)
        sheet.fact("", (access_status.obstacle.fix, "muted"))


def _other_links(sheet: Sheet, node: Node, own: RelayStatus | None) -> None:
    """Adds a warning for each relay service that another dnet-tui process runs on ``node``.

    A relay service gives dnet-tui root access to a node without SSH.
    """
    ctx = sheet.ctx
    if not ctx.snapshot.relays or (own is not None and not own.service):
        return
    names = {status.relay.service for status in ctx.access_status.values() if status.relay is not None}
    runs = {relay.run for relay in ctx.snapshot.relays.values() if relay.name in names}
    for relay in ctx.snapshot.relays.values():
        if relay.node_id == node.id and relay.run not in runs:
            since = f" {age(relay.created, ctx.now)} ago" if relay.created is not None else ""
            sheet.fact(
                "also", bullet("look"), f"relay service started by {relay.user or 'another user'}{since}: {relay.name}"
            )


def _login(sheet: Sheet, node: Node, link: Link, access_status: NodeAccessStatus) -> None:
    ctx = sheet.ctx
    report = access_status.link
    live = link.state is LinkState.LIVE
    target = target_of(access_status)
    status = access_line(node, ctx)
    if target is not None:
        via = _via(target, ctx)
        summary = (status[0], (" ", ""), (address(target), ""), (via, "muted")) if live else status
        sheet.fact("ssh", summary)
        if not live:
            sheet.fact("to", address(target), (via, "muted"))
        sheet.fact("from", _origin(target))
    else:
        sheet.fact("ssh", status)
    if not live:
        problem, obstacle = access_status.problem, access_status.obstacle
        sheet.fact("why", str(problem or link.problem or (obstacle.reason if obstacle else "")))
        sheet.fact("fix", (obstacle and obstacle.fix) or (problem.hint if problem is not None else link.hint))
        if is_blocked(node.id, ctx):
            sheet.fact("or", ctx.key_hint("A", "shows all ways to connect"))
        if link.next_try is not None and link.state is not LinkState.DENIED:
            left = max(0.0, link.next_try - ctx.now)
            sheet.fact("retry", f"in {duration(left)}" if left >= 1 else "now")
    if report is not None:
        sheet.fact("login", report.login)
        sheet.fact("key", (f"{report.fingerprint}, known" if report.fingerprint else ""))
    if live:
        sheet.fact("engine", _ENGINE_ACCESS.get(access_status.access_method, access_status.access_method))
        sheet.fact("", (access_status.note, "muted"))
    for message in access_status.skipped:
        sheet.fact("skipped", (message, "muted"))
    if sheet.full and target is not None:
        sheet.rows += _facts_grid(target, sheet.cells)


def target_of(access_status: NodeAccessStatus | None) -> SshTarget | None:
    """Returns the SSH destination (user, host, port) of a node's current or most recent connection.

    If no connection has been attempted yet, returns the destination that will be tried first.
    """
    if access_status is None:
        return None
    return access_status.link.target if access_status.link is not None else next(iter(access_status.targets), None)


def _via(target: SshTarget, ctx: RenderContext) -> str:
    return f" via {', '.join(host_label(hop.host, ctx) for hop in target.jump)}" if target.jump else ""


def address(target: SshTarget) -> str:
    """Formats an SSH target as ``deploy@10.20.1.21:22``. The port is always shown, so that users can check it."""
    return f"{target.user}@{with_port(target.host, target.port)}"


def _origin(target: SshTarget) -> str:
    sources = dict.fromkeys(fact.source for fact in target.facts if fact.source and fact.field == "host")
    return ", ".join(dict.fromkeys((target.origin, *sources))) if target.origin else ", ".join(sources)


def _facts_grid(target: SshTarget, cells: int) -> list[Line]:
    """Renders a table of SSH settings: each value, where it comes from, and which other sources it overrides."""
    rows: list[list[Line | str]] = [
        [((fact.field, "muted"),), fact.value or "none", ((fact.source, "muted"),), ((fact.overridden, "muted"),)]
        for fact in target.facts
    ]
    return [(), *grid(("", "value", "source", "overrides"), rows, cells, cuts="lmrr")] if rows else []


def _add_steps(sheet: Sheet, access_status: NodeAccessStatus) -> None:
    """Adds one row for each step of the SSH connection to a node, such as ``0.1 s  ✓ login  key ~/.ssh/id``."""
    for step in access_status.steps:
        mark = (sym("check"), "ok") if step.ok else (sym("fail"), "err")
        sheet.text((f"{step.seconds:4.1f} s  ", "muted"), mark, (f" {step.name}  ", "muted"), step.text, hang=8)


# -- the report beside the SSH settings form ------------------------------------------------------------


def login_rows(
    node: Node,
    access_status: NodeAccessStatus | None,
    tested: NodeAccessStatus | None,
    trying: str,
    ctx: RenderContext,
    cells: int,
) -> list[Line]:
    """Renders a node's SSH status and settings.

    The user can test the settings with a trial login. While that test runs, the argument ``trying`` holds its progress
    message. Afterwards, the argument ``tested`` holds its result.
    """
    sheet = Sheet(ctx, cells, label=11)
    if trying:
        sheet.text(bullet("changing"), trying)
        sheet.gap()
    elif tested is not None:
        _tested(sheet, tested)
    sheet.fact("now", access_line(node, ctx))
    target = target_of(access_status)
    if access_status is not None and access_status.relay is not None:
        if access_status.obstacle is not None:
            sheet.fact("ssh error", access_status.obstacle.reason)
            sheet.fact("fix", access_status.obstacle.fix)
        sheet.gap()
        sheet.note(
            "This node is connected through dnet-tui's relay service. "
            "You can test its SSH settings now; they take effect when the relay service stops."
        )
        return list(sheet.lines)
    if access_status is None or target is None:
        sheet.text(("Not connected yet; ", "muted"), (ctx.hint("t"), "strong bold"), (" to connect.", "muted"))
        return list(sheet.lines)
    sheet.fact(
        "login", address(target), (f"  {access_status.link.login}" if access_status.link is not None else "", "muted")
    )
    others = [address(other) for other in access_status.targets if other is not target]
    sheet.fact("also tried", (", ".join(others), "muted"))
    if access_status.problem is not None:
        sheet.fact("why", (str(access_status.problem), "err"))
        sheet.fact("fix", access_status.problem.hint)
    for message in access_status.skipped:
        sheet.fact("skipped", (message, "muted"))
    sheet.head("Sources", "in order of priority")
    sheet.rows += _facts_grid(target, cells)[1:]
    if access_status.steps:
        sheet.head("Attempts")
        _add_steps(sheet, access_status)
    if access_status.note:
        sheet.note(access_status.note)
    sheet.gap()
    sheet.note("A refused login is not retried automatically: servers may ban repeated attempts.")
    return list(sheet.lines)


def _tested(sheet: Sheet, tested: NodeAccessStatus) -> None:
    sheet.head("Connection test")
    if tested.problem is None:
        sheet.text(bullet("ok"), f"The engine responds: {tested.access_method}.")
    else:
        sheet.text(bullet("fail"), str(tested.problem), hang=2)
        sheet.note(tested.problem.hint, indent=2)
    _add_steps(sheet, tested)
    sheet.gap()
