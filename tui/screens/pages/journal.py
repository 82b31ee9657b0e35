"""The ``:journal`` page: a log of the docker commands that dnet-tui has sent from this machine.

The user can copy, repeat or undo each command.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Protocol

from backends.change.cli.secrets import has_no_redactions
from backends.change.request import Request
from backends.change.run.journal import Journal, JournalEntry, cluster_ids
from backends.model import Snapshot
from backends.util import folders
from tui.actions.changing import request_of
from tui.actions.copy_line import cp_arguments
from tui.screens.change.protocol import ChangeUi
from tui.screens.pages.list import ListPage
from tui.screens.yes_no import YesNo
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.journal import journal_table
from tui.widgets.frame.session import SessionFactory


class JournalUi(ChangeUi, Protocol):
    settings: SessionFactory


class JournalPage(ListPage):
    """Page that lists the journal.

    Reloads when the journal file changes, since other dnet-tui processes write to it too.
    """

    ui: JournalUi

    def __init__(self, location: Location) -> None:
        super().__init__(location, journal_table(self._all, "memory"))
        self._stamp: Any = None
        self._entries: Sequence[JournalEntry] = ()
        self._page_actions |= {
            "journal-again": self._repeat,
            "journal-review": partial(self._repeat, confirm=True),
            "journal-undo": self._undo,
        }

    @property
    def _journal(self) -> Journal:
        return self.ui.parts.change_flow.changer.journal

    def _all(self) -> Sequence[JournalEntry]:
        return self._entries

    def open(self, location: Location, ctx: RenderContext) -> None:
        path = self._journal.path
        where = folders.abbreviate(str(path)) if path is not None else "memory only (lost when you quit)"
        self.spec = journal_table(self._all, where)
        self._read()
        super().open(location, ctx)
        self.reload_rows()

    def tick(self, now: float) -> bool:
        moved = super().tick(now)
        if self.ctx is None or not self._read():
            return moved
        self.reload_rows()
        return True

    def _read(self) -> bool:
        """Reloads the journal. Returns whether its content has changed."""
        journal = self._journal
        stamp: Any = None
        if journal.path is not None:
            try:
                stat = journal.path.stat()
                stamp = (str(journal.path), stat.st_size, stat.st_mtime)
            except OSError:
                stamp = str(journal.path)
        stored = self._entries if stamp is not None and stamp == self._stamp else journal.tail()
        entries = tuple(entry.as_of_now() for entry in stored)
        changed = entries != self._entries
        self._stamp, self._entries = stamp, entries
        return changed

    def _selected_command(self) -> JournalEntry | None:
        """Returns the selected entry in the journal. If that entry is not a docker command, shows a hint and returns
        ``None``.
        """
        entry: JournalEntry | None = self.one_row()
        if entry is not None and not entry.is_command:
            self.ui.hint(
                "cannot repeat or undo: start or stop the relay service in the Nodes view"
                if entry.is_relay
                else "cannot repeat or undo a network fix: to reapply it, run :trace"
            )
            return None
        return entry

    def _repeat(self, *, confirm: bool = False) -> None:
        """Previews the docker command of the selected history entry, so that the user can run it again.

        A ``cp`` command, or one with redacted secrets, opens at the ``:`` prompt for editing instead.
        """
        entry = self._selected_command()
        if entry is None:
            return
        line, ui = entry.line, self.ui
        if copied := cp_arguments(line):
            ui.edit_command(f"cp {copied}")
            return
        if has_no_redactions(line):
            self._run_if_same_cluster(entry, line, "repeat it", partial(self._plan, entry, line, confirm=confirm))
            return

        def edit() -> None:
            ui.edit_command(line)
            ui.hint("secrets are not stored: replace *** with their values")

        self._run_if_same_cluster(entry, line, "repeat it", edit)

    def _undo(self) -> None:
        entry = self._selected_command()
        if entry is None:
            return
        if entry.partial:
            self.ui.hint("this change was only partly applied: undo it manually")
        elif entry.outcome in ("refused", "cancelled", "dry run", "conflict"):
            self.ui.hint("this change was never applied: nothing to undo")
        elif not entry.undo:
            self.ui.hint(entry.lost or "this change cannot be undone")
        else:
            self._run_if_same_cluster(entry, entry.undo, "undo it", partial(self._plan, entry, entry.undo))

    def _run_if_same_cluster(self, entry: JournalEntry, line: str, what: str, go: Callable[[], None]) -> None:
        """Repeats or undoes a logged change by calling ``go()``, but only if the change was made in the current
        cluster.

        If the log entry does not record its cluster, asks the user first.
        """
        ui = self.ui
        snapshot, context = ui.cluster.snapshot, ui.parts.change_flow.changer.context
        same_cluster = entry.belongs_to(snapshot)
        if same_cluster:
            go()
        elif same_cluster is None:
            messages = (
                f"This entry is from an older dnet-tui and does not record its swarm; the context was {entry.context}.",
                f"It would now run on {_describe_cluster(snapshot)}, context {context}:",
                line,
            )

            async def ask() -> None:
                if await YesNo.ask(ui, f"{what.capitalize()} in this cluster?", messages, what):
                    go()

            ui.start_task(ask(), "journal")
        elif entry.context == context:
            ui.show_message(
                f"Context {context} pointed to another swarm when this change was made: "
                f"connect to that swarm to {what}.",
                bad=True,
            )
        elif entry.context in [row.name for row in ui.settings.contexts()]:
            ui.show_message(
                f"This change was made in another swarm: switch with :context {entry.context} to {what}.", bad=True
            )
        else:
            ui.show_message(f"This change was made in {entry.context}: connect there to {what}.", bad=True)

    def _plan(self, entry: JournalEntry, line: str, *, confirm: bool = False) -> None:
        """Plans ``line``, a docker command that repeats or undoes a logged change, on the node of that change.

        With ``confirm``, the user is asked even if the command is harmless.
        """
        ui = self.ui
        request = request_of(line, ui.cluster.engine.api_version)
        node = "" if entry.node == ui.cluster.snapshot.node_id else entry.node
        if (node or confirm) and isinstance(request, Request):
            ui.parts.change_flow.request(request, entry.keys, node=node, confirm=confirm)
        else:
            ui.change(line, targets=entry.keys, typed=line, dry=confirm)


def _describe_cluster(snapshot: Snapshot) -> str:
    """Names the connected cluster for a message: ``swarm 3xk2… (via mgr-1)``, or ``the engine of host-1``."""
    swarm, engine = cluster_ids(snapshot)
    name = snapshot.engine.name if snapshot.engine is not None else ""
    return f"swarm {swarm[:12]} (via {name})" if swarm else f"the engine of {name or engine[:12]}"
