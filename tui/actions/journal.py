"""Actions and key bindings for the journal."""

from __future__ import annotations

from tui.actions.handlers import OpenHandler, page_action, page_key, program_command
from tui.actions.spec import ActionSpec
from tui.actions.swarm import recover, recover_preview

JOURNAL: tuple[ActionSpec, ...] = (
    program_command(
        id="change.journal",
        title="journal",
        help="Shows the changes made with dnet-tui on this machine: time, docker command, outcome.",
        verb="journal",
        run=OpenHandler("journal"),
    ),
    program_command(
        id="change.recover",
        title="unfinished changes",
        help="Finishes or undoes an interrupted multi-step change; shows the plan first.",
        verb="recover",
        changes=True,
        preview=recover_preview,
        run=recover,
    ),
    page_action(
        "journal.again",
        "repeat",
        "Repeats the change, with the same confirmation as before.",
        "R",
        footer=1,
        changes=True,
    ),
    page_key(
        "journal.review",
        "review",
        "Shows the plan for repeating the change, and always asks before it sends anything.",
        "enter",
        footer=4,
        changes=True,
    ),
    page_action(
        "journal.undo",
        "undo",
        "Undoes the change by restoring the previous values, with the usual confirmation.",
        "u",
        footer=2,
        changes=True,
    ),
    page_action(
        "journal.copy",
        "copy line",
        "Copies the docker command to your clipboard, without secrets: the journal does not store them.",
        "c",
        call="copy-command",
        panes=frozenset({"list"}),
        footer=3,
    ),
)
