"""Page for adding machines to the swarm with the join command, or over SSH through a ``JoinQueue``."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Protocol

from backends.model import Kind
from backends.operations.joining.join_queue import JoinCandidate, JoinQueue
from backends.operations.joining.sender import RemoteChangeSender
from backends.util.errors import BackendError, ReadOnly, Unreachable
from backends.util.quoting import command_line
from tui.actions.line.docker_lines import is_docker_text
from tui.actions.spec import ActionSpec
from tui.screens.change.protocol import ChangeUi
from tui.screens.join.force_dialog import JoinAnyway
from tui.screens.join.tokens import RevealingPage
from tui.screens.own_keys import OwnKeysUi
from tui.text.ago import plural
from tui.text.line_edit import LineEdit
from tui.text.span import BLANK, Line, line
from tui.views.details.machines.join import Candidates, fixes, invitation_rows, join_rows
from tui.views.details.machines.tokens import MANAGER, WORKER
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.widgets.frame import states
from tui.widgets.lines import LinesView

if TYPE_CHECKING:
    from backends.model.access.questions import Question


class JoinUi(OwnKeysUi, ChangeUi, Protocol):
    joining: Callable[[], tuple[str, ...]]
    """Returns the names of the hosts that are still joining the swarm, which the app's header shows. ``JoinPage`` sets
    this attribute.
    """


class JoinPage(RevealingPage):
    """Page for adding machines to the swarm.

    It has an input line for a machine's address, and a list of the machines added so far. Keys go to the input line
    while it is open, and otherwise to the list. The list is kept when the user leaves the page.
    """

    ui: JoinUi
    NEEDS = frozenset({Kind.NODE, Kind.ENGINE})
    """The Docker object types to load for this page. It needs the nodes and their engines, because it tests the ports
    between a new machine and the existing nodes.
    """

    def __init__(self, location: Location) -> None:
        super().__init__(location)
        self.queue: JoinQueue | None = None
        """The machines queued to join; ``None`` if joining is unavailable in this session."""
        self._unavailable = ""
        """Why joining is unavailable in this session."""
        self._at = 0
        self._edit: LineEdit | None = LineEdit()
        """The input line for adding a machine; ``None`` while the list has focus."""
        self._problem = ""
        self._announced: dict[int, str] = {}
        """The join status last reported to the user, by machine ID, so that each status is reported only once."""
        self._role = WORKER
        self._known: frozenset[str] = frozenset()
        """IDs of the nodes that the swarm had when the page first showed."""
        self._first = 0
        """Index of the line on which the first machine is listed."""

    @property
    def _rows(self) -> tuple[JoinCandidate, ...]:
        return self.queue.rows if self.queue is not None else ()

    @property
    def _row(self) -> JoinCandidate | None:
        rows = self._rows
        return rows[min(self._at, len(rows) - 1)] if rows else None

    # Called by the screen

    def open(self, location: Location, ctx: RenderContext) -> None:
        """Shows the page for adding machines to the swarm, keeping any machines that the user entered earlier.

        If ``location.argument`` is set, that machine is added to the list.
        """
        self.location, self._ctx = location, ctx
        if self.queue is None:
            self._create_queue()
        if location.argument:
            self.location = replace(location, argument="")
            self._add(location.argument)
        self._show()

    def _create_queue(self) -> None:
        ui = self.ui
        try:
            if ui.session.host_connector is None:
                raise Unreachable("This session has no SSH access to other machines.")
            changer = ui.parts.change_flow.changer
            sender = RemoteChangeSender(changer.journal, changer.context, changer.readonly)
            self.queue = queue = JoinQueue(ui.cluster, ui.session.host_connector(), sender)
            queue.on_change = self._changed
            ui.joining = lambda: tuple(row.name for row in queue.pending)
            self._unavailable = ""
        except BackendError as error:
            self._unavailable = error.with_hint

    def _changed(self) -> None:
        """Redraws the page after a change to the list of machines that are joining the swarm.

        Also announces the result of each finished join. Each result is announced once, even if the user is on another
        page.
        """
        for row in self._rows:
            if row.progress is not None and self._announced.get(row.id) != row.status:
                self._announced[row.id] = row.status
                self._announce(row, row.progress.message, row.progress.hint)
        if self.display and self.is_mounted:
            self._show()

    def _announce(self, row: JoinCandidate, message: str, hint: str) -> None:
        ui = self.ui
        if row.status == "joined":
            ui.show_message(message)
            ui.cluster.refresh()
        elif self.display:
            return  # already visible on this page
        elif row.status == "failed":
            ui.show_message(f"{row.name} did not join: {message} {hint}".strip(), bad=True)
        elif row.status in ("pending", "gave up"):
            ui.show_message(f"{row.name}: {message} Open :join to see the options.", bad=True)

    # Queried by the screen

    @property
    def pane(self) -> str:
        return "form" if self._edit is not None else "text"

    def expects_question(self, question: Question) -> bool:
        """Returns whether an SSH prompt, such as a password request, was caused by this page's machine checks."""
        hosts = {login.rpartition("@")[2] for login in (self.queue.checking if self.queue is not None else ())}
        about = f"{question.what} {question.wanted_by} {question.via}"
        return any(host and host in about for host in hosts)

    def footer(self, width: int) -> Line | None:
        pending = frozenset({"join.role", "join.check", "join.go", "join.remove"})
        without = pending if "join.pending" in self.modes else frozenset()
        leave = "" if "join.back" in self.modes else "back"
        ready = sum(row.status == "ready" for row in self._rows)
        join = f"join {ready} ready machines" if ready > 1 else "join"
        return self.mode_footer(width, labels={"join.go": join}, without=without, leave=leave)

    def act(self, name: str, arguments: Sequence[str]) -> bool:
        step = {"cursor-down": 1, "cursor-up": -1}.get(name)
        if step is not None and self._rows:
            self._at = max(0, min(self._at + step, len(self._rows) - 1))
        else:
            return super().act(name, arguments)
        self._show()
        return True

    # Keys

    @property
    def modes(self) -> tuple[str, ...]:
        return (*self._ssh_modes, "invite")

    @property
    def _ssh_modes(self) -> tuple[str, ...]:
        row = self._row
        if self.queue is None:
            return ()
        if self._edit is not None:
            return ("join.back", "join.typing") if self._rows else ("join.typing",)
        if row is None:
            return ("join.list",)
        pending = row.status in ("pending", "gave up")
        return ("join.pending" if pending else "join.mend", "join.list")

    @property
    def typing(self) -> bool:
        return self._edit is not None and self.queue is not None

    def accepts_action(self, action: ActionSpec) -> bool:
        row = self._row
        if action.mode == "join.mend":
            return row is not None and int(action.id.rpartition("-")[2]) <= len(fixes(row))
        if action.id == "join.rotate":
            return row is not None and row.status == "pending"
        return row is not None or action.id not in ("join.role", "join.check", "join.go", "join.remove")

    @property
    def action_handlers(self) -> Mapping[str, Callable[[], object]]:
        handlers: dict[str, Callable[[], object]] = {
            "invite.copy": lambda: self._start_fetch(self._role, copy=True),
            "invite.show": lambda: self._toggle(self._role),
            "invite.role": self._invite_other_role,
            "join.look": self._submit,
            "join.typed": self._join_typed,
            "join.complete": self._complete,
            "join.to-list": self._to_list,
            "join.end": self._end_typing,
            "join.add": self._start_typing,
            "join.role": self._toggle_role,
            "join.check": lambda: self._with_row(JoinQueue.check),
            "join.go": self._join,
            "join.remove": self._remove,
            "join.give-up": lambda: self._with_row(JoinQueue.abort),
            "join.rotate": self._rotate,
        }
        return {**handlers, **{f"join.mend-{number}": partial(self._copy_fix, number) for number in range(1, 10)}}

    def _invite_other_role(self) -> None:
        self._role = MANAGER if self._role == WORKER else WORKER
        self._hide()

    def type_key(self, key: str, character: str | None) -> bool:
        changed = self._edit.key(key, character) if self._edit is not None and self.typing else None
        if changed is not None:
            self._edit, self._problem = changed, ""
        return changed is not None

    def after_key(self) -> None:
        self._show()
        self.ui.redraw_footer()

    def paste(self, text: str) -> bool:
        """Handles pasted addresses of machines to add to the swarm.

        A single address is inserted into the text field. Several addresses, separated by whitespace, are added straight
        to the list of machines. Returns ``False`` and does nothing if the field is not focused or ``text`` is a docker
        command.
        """
        if self._edit is None or is_docker_text(text):
            return False
        hosts = text.split()
        if len(hosts) > 1:
            for host in hosts:
                self._add(host)
        elif hosts:
            self._edit, self._problem = self._edit.insert(hosts[0]), ""
        self._show()
        return True

    # Typing a machine

    def _submit(self) -> None:
        if self._edit is not None and self._edit.text.strip():
            self._add(self._edit.text)
        else:
            self._to_list()

    def _join_typed(self) -> None:
        if self._edit is None or not self._edit.text.strip() or self._add(self._edit.text):
            self._join()

    def _complete(self) -> None:
        suggestions = self._suggestions()
        if suggestions and self._edit is not None:
            user = self._edit.text.rpartition("@")[0]
            self._edit = LineEdit.of(f"{user}@{suggestions[0]}" if user else suggestions[0])

    def _suggestions(self) -> tuple[str, ...]:
        """Returns ssh_config hosts that complete the host name being typed. Omits the swarm's own nodes."""
        if self.queue is None or self._edit is None:
            return ()
        typed = self._edit.text.rpartition("@")[2]
        names = [node.hostname for node in self.ui.cluster.snapshot.nodes.values()]
        hosts = (host for host in self.queue.known_hosts() if host not in names)
        return tuple(host for host in hosts if host.startswith(typed) and host != typed)

    def _to_list(self) -> None:
        if self._rows:
            self._edit = None

    def _end_typing(self) -> None:
        self._edit, self._problem = None, ""

    def _start_typing(self) -> None:
        self._edit = LineEdit()

    def _add(self, text: str) -> bool:
        """Adds a machine, given as ``[USER@]HOST [worker|manager]``. Returns whether the text was valid."""
        if self.queue is None:
            return False
        role = "worker"
        parts = text.split()
        if len(parts) == 2 and parts[1] in ("worker", "manager"):
            text, role = parts
        try:
            id = self.queue.add(text, role)
        except BackendError as error:
            self._edit = LineEdit.of(text)
            self._problem = error.with_hint
            return False
        self._end_typing()
        self._at = next((number for number, row in enumerate(self._rows) if row.id == id), 0)
        return True

    # The machine under the cursor

    def _with_row(self, do: Callable[[JoinQueue, int], object]) -> None:
        if self.queue is not None and self._row is not None:
            do(self.queue, self._row.id)

    def _toggle_role(self) -> None:
        row = self._row
        if row is not None and self.queue is not None:
            self.queue.set_role(row.id, "manager" if row.role == "worker" else "worker")

    def _remove(self) -> None:
        if self._row is not None and self.queue is not None:
            self.ui.start_task(self.queue.remove(self._row.id), "remove")
            self._at = max(0, self._at - 1)

    def _rotate(self) -> None:
        row = self._row
        if row is not None and row.progress is not None:
            self.ui.change(command_line("docker swarm join-token --rotate", row.progress.role), targets=())

    def _copy_fix(self, number: int) -> None:
        if self._row is not None:
            self.ui.copy(fixes(self._row)[number - 1], "the command")

    def _join(self) -> None:
        """Joins all ready machines to the swarm.

        If the selected machine failed its checks, offers to join it anyway.
        """
        queue, row, ui = self.queue, self._row, self.ui
        if queue is None or row is None:
            return
        if ui.session.readonly:
            ui.show_message(str(ReadOnly(ui.session.readonly)), bad=True)
            return
        ready = [candidate for candidate in self._rows if candidate.status == "ready"]
        if row.status == "checking":
            queue.join(row.id)
        elif row.status in ("ended", "failed"):
            queue.check(row.id)
        elif row.status == "failed checks":
            ui.open_dialog(JoinAnyway(ui, row, lambda: queue.join(row.id)))
        elif ready:
            for candidate in ready:
                queue.join(candidate.id)
        else:
            ui.hint("no machine is ready to join")

    # Drawing

    def _show(self, *, keep: bool = True) -> None:
        ctx = self._ctx
        if ctx is None or not self.ready:
            return
        cells = max(20, self.view.size.width - 2)
        rows = self._rows
        ready = sum(row.status == "ready" for row in rows)
        note = f"{plural(ready, 'machine')} ready" if ready else plural(len(rows), "machine") if rows else ""
        title = line(("Nodes", "muted"), (" › ", "line"), "join machines")
        self.rule.show(title, ((note, "muted"),) if note else (), active=True)
        if notice := states.notice(ctx, "nodes", cells):
            self.view.show(notice)
            return
        self._known = self._known or frozenset(ctx.snapshot.nodes)
        over_ssh = {row.name for row in rows if row.progress is not None}
        arrived = [
            node for id, node in ctx.snapshot.nodes.items() if id not in self._known and node.name not in over_ssh
        ]
        brief = bool(rows) and not self.secrets.which
        top = invitation_rows(self._role, self.secrets, arrived, ctx, cells + 2, brief=brief)
        lines, cursor = join_rows(
            Candidates(rows, self._at, self._edit, self._problem, self._suggestions()), ctx, cells
        )
        if self._unavailable:
            lines = [BLANK, ((f"  {self._unavailable}", "muted"),)]
        self._first = len(top) + cursor - self._at
        self.view.show(self._selectable(top + lines))
        if self._edit is None:
            self.view.reveal(len(top) + cursor)

    def on_lines_view_clicked(self, message: LinesView.Clicked) -> None:
        """Moves the cursor to the clicked machine."""
        message.stop()
        at = message.index - self._first
        if 0 <= at < len(self._rows):
            self._at, self._edit = at, None
            self.after_key()
