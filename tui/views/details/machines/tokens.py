"""Renders the Swarm page: join commands, unlock key, autolock, settings and certificates.

Secrets stay hidden until the user reveals them. This module does no I/O.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from backends.operations.joining.preflight import join_address
from backends.util.quoting import command_line
from tui.text.ago import duration
from tui.text.fit import wrap_line
from tui.text.hints import keys
from tui.text.span import BLANK, Line, line
from tui.text.symbols import bullet, sym
from tui.views.details.machines.join_progress import paragraph, rule
from tui.views.render import RenderContext

#: Seconds for which a secret is shown.
SHOWN_FOR = 30.0
#: The kinds of secret: the two join tokens and the unlock key.
WORKER, MANAGER, UNLOCK = "worker", "manager", "unlock"
_PREFIX = {WORKER: "SWMTKN-1-", MANAGER: "SWMTKN-1-", UNLOCK: "SWMKEY-1-"}


@dataclass(frozen=True, slots=True)
class RevealedToken:
    """The join token or unlock key that is currently revealed on screen, if any."""

    which: str = ""
    """``worker``, ``manager`` or ``unlock``; empty if none is revealed."""
    value: str = field(default="", repr=False)
    until: float = 0.0
    """When the secret is hidden again, in seconds since the epoch."""
    problem: str = ""
    """Error message if the secret could not be fetched."""


def tokens_rows(secrets: RevealedToken, ctx: RenderContext, cells: int) -> list[Line]:
    """Renders the Swarm page. ``cells`` is its full width."""
    address, room = join_address(ctx.snapshot), cells - 2
    warning = f"Anyone who has a token and can reach {address or 'a manager'} can join this swarm."
    out = paragraph(warning, "strong bold", room) + problem_rows(secrets, room)
    autolock = ctx.snapshot.swarm is not None and ctx.snapshot.swarm.autolock
    for which in (WORKER, MANAGER, UNLOCK) if autolock else (WORKER, MANAGER):
        title = "To unlock a restarted manager" if which == UNLOCK else f"To join as a {which}"
        labels = {"copy": "copy", "show": "hide" if secrets.which == which else "show", "rotate": "rotate"}
        out += secret_rows(which, title, secrets, ctx, cells)
        out.append(line("  ", keys(*((_key(ctx, f"{name}-{which}"), label) for name, label in labels.items()))))
    return out + _swarm(autolock, ctx, room)


def _key(ctx: RenderContext, name: str) -> str:
    return ctx.keys.get(f"tokens.{name}", "")


def problem_rows(secrets: RevealedToken, cells: int) -> list[Line]:
    return paragraph(f"{sym('fail')} {secrets.problem}", "err", cells) if secrets.problem else []


def secret_rows(which: str, title: str, secrets: RevealedToken, ctx: RenderContext, cells: int) -> list[Line]:
    """Renders a join command or the unlock key under a heading, masked unless it is the revealed one."""
    if secrets.which != which:
        masked = clipboard_text(which, _PREFIX[which], ctx).replace(_PREFIX[which], _PREFIX[which] + "•" * 12)
        return [rule(title, "hidden", cells - 2), *paragraph(masked, "", cells - 2)]
    left = max(0, min(round(SHOWN_FOR), round(secrets.until - ctx.now)))
    rows = continued(clipboard_text(which, secrets.value, ctx), cells)
    return [
        rule(title, f"shift+drag selects; shown, hides in {left} s", cells - 2),
        *(((row, "strong bold"),) for row in rows),
    ]


def continued(command: str, cells: int) -> list[str]:
    """Splits a join command into shell continuation lines that survive a mouse selection.

    Each backslash is in the last column, because terminals would copy the blanks after it. The address may be quoted,
    so it stays whole.
    """
    rows = []
    while len(command) > cells and (end := min(cells - 1, command.rfind(" ") + 1)) > 0:
        rows.append(command[:end].ljust(cells - 1) + "\\")
        command = command[end:]
    return [*rows, command]


def _fact(label: str, value: Line, cells: int) -> list[Line]:
    rows = wrap_line(value, max(20, cells - 14))
    return [line((f"  {label if number == 0 else '':<11} ", "muted"), *row) for number, row in enumerate(rows)]


def _swarm(autolock: bool, ctx: RenderContext, cells: int) -> list[Line]:
    swarm = ctx.snapshot.swarm
    room = max(20, cells)
    out: list[Line] = [BLANK, rule("This swarm", "", cells)]
    toggle_key = _key(ctx, "autolock")
    if autolock:
        status = line(
            bullet("check"), "on: a restarted manager needs the unlock key   ", keys((toggle_key, "turn off"))
        )
    else:
        status = line("off: a restarted manager needs no key   ", keys((toggle_key, "turn on")))
    out += _fact("autolock", status, room)
    if swarm is not None:
        settings = (
            f"task history {swarm.task_history}, heartbeat {swarm.heartbeat:g} s, cert validity "
            f"{duration(swarm.cert_expiry)}   "
        )
        out += _fact("settings", line(settings, keys((_key(ctx, "settings"), "edit"))), room)
        if swarm.root_rotation:
            out += _fact("root CA", line(bullet("changing"), "rotation in progress"), room)
        elif swarm.ca_expires is not None:
            left = swarm.ca_expires - ctx.now
            style = "warn" if left < 30 * 86400 else ""
            valid = f"valid for {duration(left)}   " if left > 0 else "expired   "
            out += _fact("root CA", line((valid, style), keys((_key(ctx, "authority"), "rotate"))), room)
    nodes = keys((_key(ctx, "join"), "add a node"), (_key(ctx, "leave"), "make this node leave"))
    recovery = keys((":force-new-cluster", "if quorum is lost for good"))
    return out + _fact("nodes", nodes, room) + _fact("last resort", recovery, room)


def secret_of(response: object, which: str) -> str:
    """Extracts a join token or the unlock key from the response to ``GET /swarm`` or ``GET /swarm/unlockkey``.

    Returns an empty string if the response does not contain it.
    """
    if not isinstance(response, Mapping):
        return ""
    if which == UNLOCK:
        return str(response.get("UnlockKey") or "")
    tokens = response.get("JoinTokens")
    return str(tokens.get(which.capitalize()) or "") if isinstance(tokens, Mapping) else ""


def clipboard_text(which: str, secret: str, ctx: RenderContext) -> str:
    """Returns the clipboard text for ``secret``, which is a swarm join token or the swarm's unlock key.

    A token is wrapped in a ``docker swarm join`` command. The unlock key (``which == UNLOCK``) is returned unchanged.
    """
    if which == UNLOCK:
        return secret
    return command_line("docker swarm join --token", secret, *filter(None, [join_address(ctx.snapshot)]))
