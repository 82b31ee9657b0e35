"""Renders the page with the swarm's join tokens, unlock key, autolock setting and certificates.

Secrets stay hidden until the user reveals them. This module does no I/O.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial

from backends.operations.joining.preflight import join_address
from backends.util.quoting import command_line
from tui.text.ago import duration, plural
from tui.text.fit import wrap_line
from tui.text.hints import keys
from tui.text.span import BLANK, Line, line
from tui.text.symbols import bullet, sym
from tui.views.details.machines.join_progress import paragraph, rule
from tui.views.render import RenderContext

#: Seconds for which a secret is shown.
SHOWN_FOR = 30.0
#: Placeholder of fixed length for a hidden secret.
DOTS = "•" * 40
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
    """Renders the page with the swarm's join tokens and unlock key, ``cells`` columns wide."""
    snapshot, shown = ctx.snapshot, partial(_key, ctx)
    address = join_address(snapshot)
    room = max(20, cells - 4)
    out: list[Line] = [BLANK]
    warning = f"Anyone who has a token and can reach {address or 'a manager'} can add a machine to this swarm."
    out += paragraph(warning, "strong bold", cells)
    if secrets.problem:
        out += [BLANK, *paragraph(f"{sym('fail')} {secrets.problem}", "err", cells)]
    for which, show, copy in ((WORKER, "w", "c"), (MANAGER, "m", "C")):
        out += _secret(which, f"To join as a {which}", shown("show-" + which, show), secrets, ctx, cells)
        joins = command_line("docker swarm join --token •••", *filter(None, [address]))
        out += _fact("command", line(joins, "   ", keys((shown("copy-" + which, copy), "copy with token"))), room)
    autolock = snapshot.swarm is not None and snapshot.swarm.autolock
    if autolock:
        out += _secret(UNLOCK, "To unlock a restarted manager", shown("show-unlock", "u"), secrets, ctx, cells)
        out += _fact("copy", line(keys((shown("copy-unlock", "k"), "copy without showing"))), room)
    out += _rotate(autolock, ctx, cells)
    out += _swarm(autolock, ctx, cells)
    return out


def _key(ctx: RenderContext, name: str, default: str) -> str:
    """Returns the label of the keyboard shortcut for the action ``tokens.<name>``, or ``default`` if it has none."""
    return ctx.keys.get(f"tokens.{name}", default)


def _secret(which: str, title: str, show: str, secrets: RevealedToken, ctx: RenderContext, cells: int) -> list[Line]:
    revealed = secrets.which == which
    left = max(0, min(round(SHOWN_FOR), round(secrets.until - ctx.now)))
    out: list[Line] = [BLANK, rule(title, f"shown, hides in {left} s" if revealed else "hidden", cells)]
    label = "key" if which == UNLOCK else "token"
    if not revealed:
        text = line((_PREFIX[which] + DOTS, "muted"), "  ", keys((show, "show")))
        return [*out, *_fact(label, text, cells)]
    room = max(20, cells - 16)
    # A secret has no spaces to wrap at.
    parts = [secrets.value[at : at + room] for at in range(0, len(secrets.value), room)]
    for number, part in enumerate(parts):
        out.append(line(((label if number == 0 else "").ljust(11).rjust(13), "muted"), " ", (part, "strong bold")))
    return out


def _fact(label: str, value: Line, cells: int) -> list[Line]:
    rows = wrap_line(value, max(20, cells - 14))
    return [line((f"  {label if number == 0 else '':<11} ", "muted"), *row) for number, row in enumerate(rows)]


def _rotate(autolock: bool, ctx: RenderContext, cells: int) -> list[Line]:
    nodes = len(ctx.snapshot.nodes)
    room = max(20, cells - 4)
    out: list[Line] = [BLANK, rule("Rotate", "creates a new one; the old one stops working immediately", cells)]
    shown = partial(_key, ctx)
    pairs = [(shown("rotate-worker", "r"), "worker token"), (shown("rotate-manager", "R"), "manager token")]
    pairs += [(shown("rotate-unlock", "U"), "unlock key")] if autolock else []
    out += _fact("key", line(keys(*pairs, (shown("authority", "A"), "certificate authority"))), room)
    out += _fact("unaffected", line(f"all {plural(nodes, 'node')}: tokens are needed only to join"), room)
    return out + _fact("invalidates", line("any join command that uses the old token, and joins in progress"), room)


def _swarm(autolock: bool, ctx: RenderContext, cells: int) -> list[Line]:
    swarm = ctx.snapshot.swarm
    room = max(20, cells - 4)
    out: list[Line] = [BLANK, rule("This swarm", "", cells)]
    toggle_key = _key(ctx, "autolock", "L")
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
        out += _fact("settings", line(settings, keys((_key(ctx, "settings", "E"), "edit"))), room)
        if swarm.root_rotation:
            out += _fact("root CA", line(bullet("changing"), "rotation in progress"), room)
        elif swarm.ca_expires is not None:
            left = swarm.ca_expires - ctx.now
            style = "warn" if left < 30 * 86400 else ""
            valid = f"valid for {duration(left)}   " if left > 0 else "expired   "
            out += _fact("root CA", line((valid, style), keys((_key(ctx, "authority", "A"), "rotate"))), room)
    leave = line("remove this node from the swarm   ", keys((_key(ctx, "leave", "X"), "show plan")))
    return out + _fact("leave", leave, room)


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
