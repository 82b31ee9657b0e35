"""Output of the non-interactive commands: tables on stdout and messages on stderr.

Rows are aligned and sanitised. They are coloured only on a terminal.
"""

from __future__ import annotations

import asyncio
import json
import os
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from backends.model.api import Json
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.wording import listing, spelled_out
from tui.text.clean import clean
from tui.text.fit import cut_line, width
from tui.text.span import Line, Span, plain

if TYPE_CHECKING:
    from backends.model.access.status import SshObstacle
    from backends.nodes.cluster_api import Cluster

#: ANSI codes for the style names of the UI's theme.
_COLOURS = {"ok": "32", "chg": "36", "warn": "33", "err": "31", "muted": "2", "faint": "2", "bold": "1"}
_END = "\x1b[0m"
#: Maximum number of nodes named in one message; the JSON has all of them.
MAX_NAMES = 12
#: The SSH steps at which a login stops to ask the user.
_PROMPTS = ("host key", "password")
#: Gap between columns, and the maximum width that a column is padded to.
_GAP, _MAX_COLUMN_WIDTH = 3, 72


@dataclass(frozen=True, slots=True)
class SkippedNode:
    """A swarm node that a command could not get current data from, and the reason.

    ``node`` and ``node_id`` are empty if the list of nodes itself could not be loaded.
    """

    node: str
    node_id: str
    reason: str
    hint: str = ""


@dataclass(frozen=True, slots=True)
class Style:
    """Terminal output settings: whether to use colour, and the width at which rows are truncated."""

    colour: bool = False
    width: int = 0
    """Maximum row width; 0 disables truncation."""

    @staticmethod
    def detect(environ: Mapping[str, str], *, no_color: bool = False, wide: bool = False) -> Style:
        """Returns the colour and width settings for stdout.

        Colour is used only on a terminal, and only if ``NO_COLOR`` is not set.
        """
        if not sys.stdout.isatty():
            return Style()
        colour = not no_color and not environ.get("NO_COLOR") and environ.get("TERM", "dumb") != "dumb"
        try:
            width = 0 if wide else os.get_terminal_size(sys.stdout.fileno()).columns
        except OSError, ValueError:
            width = 0
        return Style(colour, width)


def table(titles: Sequence[str], rows: Sequence[Sequence[Line]], style: Style, aligns: str = "") -> None:
    """Writes a table with a header. ``aligns`` has ``l`` or ``r`` per column.

    Columns are as wide as their widest cell, up to a limit; a longer cell overflows instead of being truncated.
    """
    cells = [[((title, "bold"),) for title in titles], *rows]
    cleaned = [[tuple((clean(text), tokens) for text, tokens in cell) for cell in row] for row in cells]
    sizes = [[sum(width(text) for text, _ in cell) for cell in row] for row in cleaned]
    widths = [min(_MAX_COLUMN_WIDTH, max(column)) for column in zip(*sizes, strict=True)]
    for row, used in zip(cleaned, sizes, strict=True):
        spans: list[Span] = []
        for number, (cell, size, column_width) in enumerate(zip(row, used, widths, strict=True)):
            pad: Span = (" " * max(0, column_width - size), "")
            right = number < len(aligns) and aligns[number] == "r"
            spans += [(" " * _GAP if number else "", ""), *((pad, *cell) if right else (*cell, pad))]
        line(tuple(spans), style)


def line(row: Line, style: Style) -> None:
    """Writes one row of styled text to stdout, after sanitising its control characters."""
    if style.width:
        row = cut_line(row, style.width)
    if not style.colour:
        write(clean(plain(row)).rstrip() + "\n")
        return
    out = ""
    for text, tokens in row:
        codes = ";".join(_COLOURS[word] for word in tokens.split() if word in _COLOURS)
        out += f"\x1b[{codes}m{clean(text)}{_END}" if codes and text.strip() else clean(text)
    write(out.rstrip() + "\n")


def record(value: Mapping[str, Json]) -> None:
    """Writes a JSON object on one line. Non-ASCII is escaped, which is lossless and safe to print."""
    write(json.dumps(value, separators=(",", ":"), allow_nan=False) + "\n")


def write(text: str) -> None:
    """Writes to stdout. Raises ``BrokenPipeError`` if the pipe is closed."""
    raw(text.encode("utf-8", "backslashreplace"))


def raw(data: bytes) -> None:
    """Writes bytes to stdout unchanged, including any control characters."""
    sys.stdout.buffer.write(data)


def flush() -> None:
    sys.stdout.flush()


def print_message(text: str) -> None:
    """Writes a message to stderr, prefixed with ``dnet-tui:``. Control characters are replaced."""
    note(f"dnet-tui: {text}")


def note(text: str) -> None:
    """Writes a detail or progress line to stderr, without the program name as a prefix.

    Control characters are replaced.
    """
    sys.stderr.write(f"{clean(text)}\n")
    sys.stderr.flush()


def can_ask() -> bool:
    """Returns whether there is a terminal on which to ask a question."""
    return os.isatty(0) and os.isatty(2)


async def prompt(question: str) -> str:
    """Prints ``question`` and reads a line from the terminal.

    The event loop keeps running meanwhile, so that ctrl-c works and connections to nodes stay open.
    """
    sys.stderr.write(clean(question))
    sys.stderr.flush()
    loop, typed = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(0, typed.set)
    try:
        await typed.wait()
    finally:
        loop.remove_reader(0)
    return os.fsdecode(os.read(0, 4096)).strip()


async def agrees(question: str) -> bool:
    return (await prompt(f"{question} [y/N] ")).lower() in ("y", "yes")


def print_error(error: BackendError) -> None:
    """Writes an error and its hint to stderr."""
    print_message(error.with_hint)


SKIPPED_FIELDS = {
    "skipped[node node_id reason]": "On a worker or without a leader: one entry, whose `node` is empty",
    "unasked": "Older name of `skipped`",
}


def print_skipped(nodes: Sequence[SkippedNode], as_json: bool, cluster: Cluster) -> None:
    """Prints to stderr which nodes could not be queried, why, and how else they can be reached.

    If ``as_json`` is true, the nodes are also written to stdout as one JSON object. Call this last, so that this object
    ends the output.
    """
    for text in _skipped_messages(nodes, cluster):
        print_message(text)
    if as_json and nodes:
        explained = (_with_ssh_cause(node, cluster) or node for node in nodes)
        skipped: Json = [{"node": n.node, "node_id": n.node_id, "reason": n.reason} for n in explained]
        record({"unasked": skipped, "skipped": skipped})


def access_hint(cluster: Cluster, names: Sequence[str]) -> str:
    """Returns advice on how to connect to the nodes that an error names.

    The result is empty unless SSH to one of those nodes fails for a reason that the user must fix.
    """
    return _on_one_line(_skipped_messages(_blocked_in(cluster, names), cluster))


def explain_access(cluster: Cluster, error: BackendError) -> None:
    """If ``error`` is about nodes that SSH cannot reach, edits it to give the root cause and the fix for each node.

    The last SSH error is not always the root cause. For example, it may be about an unknown host key, but accepting
    that key would not help if the user has no private key to log in with.
    """
    nodes = _blocked_in(cluster, error.nodes)
    message, explained = str(error), False
    if len(nodes) == 1 and (obstacle := _obstacle(cluster, nodes[0].node_id)):
        link = cluster.snapshot.links.get(nodes[0].node_id)
        problem = link.problem.removesuffix(".") if link is not None else ""
        explained = bool(problem) and problem in message
        if explained and obstacle.step not in _PROMPTS:
            error.args = (message.replace(problem, obstacle.reason),)
    error.hint = _on_one_line(_skipped_messages(nodes, cluster, fix_only=explained)) or error.hint


def _on_one_line(messages: Sequence[str]) -> str:
    """A message that ends with a command gets a semicolon, which does no harm if it is copied with the command."""
    leading = [text if text.endswith((".", "?")) else f"{text};" for text in messages[:-1] if text]
    return " ".join([*leading, *messages[-1:]])


def _blocked_in(cluster: Cluster, names: Sequence[str]) -> list[SkippedNode]:
    shown = spelled_out(names)
    named = (node for node in cluster.snapshot.nodes.values() if node.name in shown and _obstacle(cluster, node.id))
    return [SkippedNode(node.name, node.id, "") for node in sorted(named, key=lambda node: node.name)]


def _with_ssh_cause(node: SkippedNode, cluster: Cluster) -> SkippedNode | None:
    """Returns ``None`` if SSH is not why the node was skipped."""
    obstacle, error = _obstacle(cluster, node.node_id), _ssh_error(cluster, node.node_id)
    # If SSH works and only the engine is unreachable, the command may have skipped the node for an unrelated reason,
    # since some commands need no engine.
    if not obstacle or (
        obstacle.step == "engine" and node.reason and error and str(error).rstrip(".") not in node.reason
    ):
        return None
    # A script cannot answer a host key or password prompt, so use the SSH error's hint instead of that fix.
    if obstacle.step in _PROMPTS and error:
        return replace(node, reason=node.reason or obstacle.reason, hint=error.hint)
    return replace(node, reason=obstacle.reason, hint=obstacle.fix)


def _skipped_messages(nodes: Sequence[SkippedNode], cluster: Cluster, *, fix_only: bool = False) -> list[str]:
    """Returns messages that say why ``nodes`` could not be queried. Nodes with the same reason share a message.

    If SSH is the cause, a final message suggests other ways to connect. With ``fix_only``, the messages give only the
    fix and omit the reason.
    """
    by_reason: dict[tuple[str, str], dict[str, None]] = {}
    blocked = False
    for skipped in nodes:
        explained = _with_ssh_cause(skipped, cluster)
        node, blocked = explained or skipped, blocked or explained is not None
        by_reason.setdefault((node.reason.rstrip("."), node.hint), {})[node.node] = None
    messages = []
    for (reason, hint), names in by_reason.items():
        who = f"{listing([*names], MAX_NAMES)} could not be queried: " if any(names) else ""
        messages.append(hint if fix_only else f"{who}{reason}. {hint}".rstrip())
    if blocked and cluster.nodes is not None:
        link, alternatives = cluster.nodes.relay_service, []
        if not link.refusal and not link.automatic:
            options = command_line("--via-swarm --confirm", link.confirmation) if link.confirmation else "--via-swarm"
            alternatives.append(
                f"add {options}, which starts a temporary service with root rights on these nodes "
                '(options go before any "--" separator)'
            )
            known = (cluster.snapshot.nodes.get(each.node_id) for each in nodes)
            if idle := [each.name for each in known if each and each.availability in ("drain", "pause")]:
                command = command_line("docker node update --availability active", "NODE" if idle[1:] else idle[0])
                alternatives[0] = f"let {listing(idle, MAX_NAMES)} accept tasks ({command}) and {alternatives[0]}"
        if cluster.nodes.local:
            manager = cluster.snapshot.node_name(cluster.snapshot.node_id)
            alternatives.append(f"run dnet-tui on a machine that has your SSH keys, with -H ssh://USER@{manager}")
        messages += [f"Or {'; or '.join(alternatives)}."] if alternatives else []
    return messages


def _ssh_error(cluster: Cluster, node_id: str) -> BackendError | None:
    status = cluster.nodes.access_status(node_id) if cluster.nodes is not None else None
    return status.problem if status is not None else None


def _obstacle(cluster: Cluster, node_id: str) -> SshObstacle | None:
    """Returns the reason why dnet-tui cannot reach a node's engine over SSH, with a suggested fix.

    Returns ``None`` if SSH works, the node is down, or dnet-tui uses its temporary relay service for the node instead.
    """
    node = cluster.snapshot.nodes.get(node_id)
    if cluster.nodes is None or node is None or node.state != "ready":
        return None
    status = cluster.nodes.access_status(node_id)
    return status.blocker if status else None
