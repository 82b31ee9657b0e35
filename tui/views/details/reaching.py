"""Renders the dialogs for SSH problems: nodes that SSH cannot reach, missing SSH keys and unknown host keys.

For unreachable nodes, the dialog offers dnet-tui's relay service. That service has root access to the nodes.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

from msgspec import Struct

from backends.util.folders import abbreviate
from backends.util.wording import listing, plural
from tui.text.span import BLANK, Line
from tui.text.symbols import bullet
from tui.views.details.machines.access import host_label
from tui.views.details.sheet import Sheet
from tui.views.details.ssh_prompts import compare_command
from tui.views.render import RenderContext

if TYPE_CHECKING:
    from backends.model.access.questions import Question
    from backends.model.access.relay_service import RelayPlan
    from backends.model.access.status import SshObstacle

#: Maximum number of node names per row, and of rows per list. The complete lists are in the details.
_NAMES = 4
_TRYING = "still trying SSH; if that fails, you can add the relay service there"


class Choices(Struct, frozen=True, kw_only=True):
    """The contents of the dialog that asks the user how to connect to nodes that SSH cannot reach.

    The contents do not change while the dialog is open.
    """

    obstacles: Mapping[str, SshObstacle | None]
    """Maps each node's ID to the reason why SSH failed, or to ``None`` if SSH is still trying to connect."""
    plans: tuple[RelayPlan, ...] = ()
    refusal: str = ""
    """Why the dialog does not offer the relay service."""
    relay_image: str = ""
    journaled: bool = True
    """False if dnet-tui cannot write its journal."""
    confirmation: str = ""
    """The name that the user must type to confirm, if the cluster is marked as production.

    The dialog's single-letter shortcuts are then disabled.
    """
    helpers: bool = False
    """Whether the user is also asked to allow root helper containers, for metrics and network tests, on every node."""
    command: str = ""
    """The command that starts dnet-tui on the user's own machine; empty if dnet-tui is already running there."""
    purpose: str = ""
    offers_helpers_only: bool = False
    again: bool = False
    """True if the user has just retried SSH, and it failed again."""

    @property
    def servable(self) -> tuple[RelayPlan, ...]:
        return tuple(plan for plan in self.plans if not plan.problem)


def _grouped[Group: Hashable](ctx: RenderContext, pairs: Iterable[tuple[Group, str]]) -> dict[Group, list[str]]:
    """Groups nodes by a value that they share, such as an error message.

    Takes (value, node ID) pairs. Returns the sorted node names for each value, with the largest group first.
    """
    groups: dict[Group, list[str]] = {}
    for group, node_id in pairs:
        groups.setdefault(group, []).append(ctx.snapshot.node_name(node_id))
    return {group: sorted(names) for group, names in sorted(groups.items(), key=lambda item: -len(item[1]))}


def choice_rows(choices: Choices, ctx: RenderContext, cells: int, room: int | None) -> Sequence[Line]:
    """Renders the dialog that asks the user how to connect to nodes that SSH cannot reach.

    Lists and advice give way until all options and the warning about root fit in ``room`` rows. ``None`` shows all.
    """
    if room is None:
        return _choice_rows(choices, ctx, cells, len(ctx.snapshot.nodes) + _NAMES)
    versions = [_choice_rows(choices, ctx, cells, limit) for limit in (_NAMES, 2, 1, 0)]
    dense = [each for rows in versions for each in (rows, [row for row in rows if row != BLANK])]
    return next((rows for rows in dense if len(rows) <= room), dense[-1])


def _choice_rows(choices: Choices, ctx: RenderContext, cells: int, limit: int) -> Sequence[Line]:
    """``limit`` is the length of each list."""
    sheet, full = Sheet(ctx, cells), limit > _NAMES
    reasons = _grouped(
        ctx, ((obstacle.reason if obstacle else _TRYING, id) for id, obstacle in choices.obstacles.items())
    )
    pulls = _grouped(ctx, ((plan.image, plan.node_id) for plan in choices.servable if plan.may_pull))
    unserved = _grouped(ctx, ((f"{p.problem}. {p.hint}".strip(), p.node_id) for p in choices.plans if p.problem))
    fixes = _grouped(
        ctx, ((obstacle.fix, id) for id, obstacle in choices.obstacles.items() if obstacle and obstacle.fix)
    )

    def nodes(names: Sequence[str]) -> str:
        return listing(names, max(2, limit)) if limit else plural(len(names), "node")

    def add(groups: Mapping[str, list[str]], symbol: str, indent: int = 0) -> None:
        for text, names in list(groups.items())[:limit]:
            sheet.text(bullet(symbol), (nodes(names), "strong"), f": {text}", indent=indent, hang=2)
        if limit and (rest := sum(map(len, list(groups.values())[limit:]))):
            sheet.note(f"{plural(rest, 'more node')} in the details", indent=indent + 2)

    def choice(title: str, *text: str) -> None:
        sheet.gap()
        sheet.text((title, "accent bold"), *text, hang=2)

    if choices.purpose:
        sheet.text(f"A connection is needed to {choices.purpose}.")
    add(reasons, "look")
    if choices.servable:
        choice("Connect through the relay", " (temporary)")
        _consent(sheet, choices, nodes(sorted(ctx.snapshot.node_name(plan.node_id) for plan in choices.servable)))
        later = f" Nodes added later may pull {choices.relay_image}." * (choices.relay_image not in ("", *pulls))
        images = "; ".join(f"{image} on {nodes(names)}" for image, names in pulls.items())
        images = images if full or (limit > 1 and len(pulls) == 1) else plural(len(pulls), "image")
        if limit and choices.relay_image not in pulls:
            sheet.text("It borrows an image that the node already uses.", indent=2)
        if pulls:
            sheet.text(("May pull", "warn bold"), f" {images}; a tag may then mean a newer image.", later, indent=2)
        else:
            sheet.text("Pulls nothing now." if later else "Pulls nothing.", later, indent=2)
    else:
        choice("The relay service is not available", choices.refusal and f": {choices.refusal}")
    add(unserved, "fail", 2)
    advice = " ".join(f"{nodes(names)}: " * (len(fixes) > 1) + fix for fix, names in fixes.items())
    advice = advice if full or len(advice) < cells * limit // 4 else "see the details for how to set it up."
    choice("Use SSH", " (just tried, without success)" * choices.again, advice and f": {advice}")
    if choices.offers_helpers_only:
        choice("Helpers only", ": skips these nodes, and allows root helpers on the others.")
    if choices.command:
        choice("Run on your own machine", f": {choices.command}")
    return sheet.lines


def _consent(sheet: Sheet, choices: Choices, nodes: str) -> None:
    snapshot = sheet.ctx.snapshot
    sheet.text(
        "Runs ",
        ("with root rights", "warn bold"),
        f" on {nodes}, on nodes that become available later, and on {snapshot.node_name(snapshot.node_id)}. This ",
        ("bypasses their SSH access controls and login logs", "warn bold"),
        ". It stops when you quit",
        ", and is journaled." if choices.journaled else (", but the journal cannot be written.", "warn bold"),
        " Metrics and network tests may run root helper containers ",
        "on any node." if choices.helpers else "on those nodes.",
        indent=2,
    )


def missing_key_rows(obstacles: Mapping[str, SshObstacle], ctx: RenderContext, cells: int) -> Sequence[Line]:
    """Renders instructions for a user who has no SSH key for the nodes: provide a key, or else use a password."""
    sheet = Sheet(ctx, cells)
    for obstacle, names in _grouped(ctx, ((obstacle, id) for id, obstacle in obstacles.items())).items():
        sheet.text(bullet("look"), (listing(names, _NAMES), "strong"), f": {obstacle.reason}", hang=2)
        sheet.gap()
        sheet.text((obstacle.fix, "strong bold"), indent=2)
        sheet.gap()
    sheet.note("Without a key, SSH works only if the nodes accept passwords. You confirm their host keys first.")
    return sheet.lines


def host_key_rows(questions: Sequence[Question], ctx: RenderContext, cells: int) -> Sequence[Line]:
    """Renders unknown host keys with their complete fingerprints, and how to verify them."""
    sheet = Sheet(ctx, cells)
    sheet.rows.append(BLANK)
    sheet.text(bullet("look"), "First connection to these hosts. Nothing has been sent to them yet.", hang=2)
    sheet.note("To verify, run this on each host's console; it must print the same fingerprint:")
    for command in dict.fromkeys(compare_command(question.algorithm) for question in questions):
        sheet.text(command, indent=2)
    if files := dict.fromkeys(abbreviate(question.files[0]) for question in questions if question.files):
        sheet.note(f"If you trust them, the keys are added to {', '.join(files)} (also used by ssh).")
    sheet.gap()
    for question in questions:
        name = host_label(question.host, ctx)
        via = f" via {question.via}" if question.via else ""
        sheet.text((name, "strong"), (f"  {question.wanted_by}{via}  {question.algorithm}", "muted"))
        sheet.verbatim(question.fingerprint, "strong bold", indent=2)
        if question.known_as:
            sheet.text(bullet("look"), f"also used by {listing(question.known_as, max_items=3)}", indent=2)
    return sheet.lines
