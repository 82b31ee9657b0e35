"""The page of machines that are to join: typed, checked, joined. ``backends.joining.board`` does the work."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from backends.errors import BackendError, ReadOnly, Unreachable
from backends.joining.board import Board, JoinCandidate
from backends.joining.door import Door
from backends.model import Kind
from backends.quoting import command_line
from tui.actions.line.docker_lines import is_docker_text
from tui.actions.spec import ActionSpec
from tui.details.machines.join import Candidates, join_rows, mends
from tui.frame import states
from tui.frame.line_edit import LineEdit
from tui.places import Place
from tui.screens.join.anyway import JoinAnyway
from tui.screens.own_keys import OwnKeysPage
from tui.screens.pages.facts import FactsPage
from tui.tables.spec import Moment
from tui.text.ago import plural
from tui.text.span import BLANK, Line, line
from tui.widgets.lines import LinesView

if TYPE_CHECKING:
    from backends.ssh.questions import Question
    from tui.frame.session import Session


class JoinPage(OwnKeysPage, FactsPage):
    """While a machine is typed all keys go to that line, else they are those of the list. The list is kept as long as
    the session lasts."""

    MARGIN = 0
    NEEDS = frozenset({Kind.NODE, Kind.ENGINE})
    """The nodes and their engines: ports are tried with those that are reached."""

    def __init__(self, place: Place) -> None:
        super().__init__(place)
        self._session: Session | None = None
        self.board: Board | None = None
        """The machines; ``None`` where nothing can join from here."""
        self._unavailable = ""
        """Reason why machines cannot join from here."""
        self._at = 0
        self._edit: LineEdit | None = LineEdit()
        """The machine being typed; ``None`` while the list has the keys."""
        self._problem = ""
        self._announced: dict[int, str] = {}
        """Standing of each machine when it was last told in a message."""
        self._first = 0
        """The line of the first machine."""

    @property
    def _rows(self) -> tuple[JoinCandidate, ...]:
        return self.board.rows if self.board is not None else ()

    @property
    def _row(self) -> JoinCandidate | None:
        rows = self._rows
        return rows[min(self._at, len(rows) - 1)] if rows else None

    # Told by the screen

    def open(self, place: Place, moment: Moment) -> None:
        """The list as it was left; the place's argument is a machine to add."""
        self.place, self._moment = place, moment
        session = self.ui.session
        if session is not self._session:
            self._session, self.board = session, None
            self._at, self._edit, self._announced = 0, LineEdit(), {}
        if self.board is None:
            self._make_board()
        if place.argument:
            self.place = replace(place, argument="")
            self._add(place.argument)
        self._show()

    def _make_board(self) -> None:
        screen = self.ui
        try:
            if screen.session.ways is None:
                raise Unreachable("This session has no SSH to other machines.")
            changer = screen.change_flow.changer
            door = Door(changer.journal, changer.context, changer.readonly)
            self.board = Board(screen.cluster, screen.session.ways(), door)
            self.board.told = self._changed
            screen.joining = self._pending
            self._unavailable = ""
        except BackendError as error:
            self._unavailable = f"{error} {error.hint}".strip()

    def _pending(self) -> tuple[str, ...]:
        """Names of the machines whose join has no result yet, for row 0."""
        same = self._session is self.ui.session
        return tuple(row.name for row in self.board.pending) if same and self.board is not None else ()

    def _changed(self) -> None:
        """Something was found out; a join that ended is told once, also on other pages."""
        for row in self._rows:
            if row.progress is not None and self._announced.get(row.id) != row.standing:
                self._announced[row.id] = row.standing
                self._announce(row, row.progress.sentence, row.progress.hint)
        if self.display and self.is_mounted:
            self._show()

    def _announce(self, row: JoinCandidate, sentence: str, hint: str) -> None:
        screen = self.ui
        if row.standing == "joined":
            screen.say(sentence)
            screen.cluster.refresh()
        elif screen.page is self:
            return  # it is there to be read
        elif row.standing == "failed":
            screen.say(f"{row.name} did not join: {sentence} {hint}".strip(), bad=True)
        elif row.standing in ("pending", "gave up"):
            screen.say(f"{row.name}: {sentence} :join shows the options.", bad=True)

    # Asked by the screen

    @property
    def pane(self) -> str:
        return "form" if self._edit is not None else "text"

    @property
    def filterable(self) -> bool:
        return False

    def causes(self, question: Question) -> bool:
        """True for questions of SSH about a machine that was typed here, or a hop on the way to it."""
        hosts = {login.rpartition("@")[2] for login in (self.board.asking if self.board is not None else ())}
        about = f"{question.what} {question.wanted_by} {question.via}"
        return any(host and host in about for host in hosts)

    def footer(self, width: int) -> Line | None:
        pending = frozenset({"join.role", "join.check", "join.go", "join.remove"})
        without = pending if "join.pending" in self.modes else frozenset()
        leave = "" if "join.back" in self.modes else "back"
        ready = sum(row.standing == "ready" for row in self._rows)
        join = f"join all {ready} that are ready" if ready > 1 else "join"
        return self.own_row(width, words={"join.go": join}, without=without, leave=leave)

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
        row = self._row
        if self.board is None:
            return ()
        if self._edit is not None:
            return ("join.back", "join.typing") if self._rows else ("join.typing",)
        if row is None:
            return ("join.list",)
        pending = row.standing in ("pending", "gave up")
        return ("join.pending" if pending else "join.mend", "join.list")

    @property
    def typing(self) -> bool:
        return self._edit is not None and self.board is not None

    def wants(self, action: ActionSpec) -> bool:
        """Without a row, or a command of that number, digits are views."""
        row = self._row
        if action.mode == "join.mend":
            return row is not None and int(action.id.rpartition("-")[2]) <= len(mends(row))
        if action.id == "join.rotate":
            return row is not None and row.standing == "pending"
        return row is not None or action.id not in ("join.role", "join.check", "join.go", "join.remove")

    @property
    def acts(self) -> Mapping[str, Callable[[], object]]:
        found: dict[str, Callable[[], object]] = {
            "join.look": self._look,
            "join.typed": self._join_typed,
            "join.complete": self._complete,
            "join.to-list": self._to_list,
            "join.end": self._end_typing,
            "join.add": self._begin_typing,
            "join.role": self._turn_role,
            "join.check": lambda: self._with_row(Board.check),
            "join.go": self._join,
            "join.remove": self._remove,
            "join.give-up": lambda: self._with_row(Board.end),
            "join.rotate": self._rotate,
        }
        return {**found, **{f"join.mend-{number}": partial(self._copy_mend, number) for number in range(1, 10)}}

    def type_key(self, key: str, character: str | None) -> bool:
        changed = self._edit.key(key, character) if self._edit is not None and self.typing else None
        if changed is not None:
            self._edit, self._problem = changed, ""
        return changed is not None

    def pressed(self) -> None:
        self._show()
        self.ui.focus_moved()

    def paste(self, text: str) -> bool:
        """A pasted machine, or several with a line or a blank between them."""
        if self._edit is None or is_docker_text(text):
            return False
        words = text.split()
        if len(words) > 1:
            for word in words:
                self._add(word)
        elif words:
            self._edit, self._problem = self._edit.insert(words[0]), ""
        self._show()
        return True

    # Typing a machine

    def _look(self) -> None:
        if self._edit is not None and self._edit.text.strip():
            self._add(self._edit.text)
        else:
            self._to_list()

    def _join_typed(self) -> None:
        if self._edit is None or not self._edit.text.strip() or self._add(self._edit.text):
            self._join()

    def _complete(self) -> None:
        offers = self._offers()
        if offers and self._edit is not None:
            user = self._edit.text.rpartition("@")[0]
            self._edit = LineEdit.of(f"{user}@{offers[0]}" if user else offers[0])

    def _offers(self) -> tuple[str, ...]:
        """Hosts of ssh_config that begin as what is typed."""
        if self.board is None or self._edit is None:
            return ()
        typed = self._edit.text.rpartition("@")[2]
        names = [node.hostname for node in self.ui.cluster.snapshot.nodes.values()]
        known = (host for host in self.board.known() if host not in names)
        return tuple(host for host in known if host.startswith(typed) and host != typed)

    def _to_list(self) -> None:
        if self._rows:
            self._edit = None

    def _end_typing(self) -> None:
        self._edit, self._problem = None, ""

    def _begin_typing(self) -> None:
        self._edit = LineEdit()

    def _add(self, text: str) -> bool:
        """Adds ``[USER@]HOST [worker|manager]``; whether that is a machine."""
        if self.board is None:
            return False
        role = "worker"
        words = text.split()
        if len(words) == 2 and words[1] in ("worker", "manager"):
            text, role = words
        try:
            id = self.board.add(text, role)
        except BackendError as error:
            self._edit = LineEdit.of(text)
            self._problem = f"{error} {error.hint}".strip()
            return False
        self._end_typing()
        self._at = next((number for number, row in enumerate(self._rows) if row.id == id), 0)
        return True

    # The machine under the cursor

    def _with_row(self, do: Callable[[Board, int], object]) -> None:
        if self.board is not None and self._row is not None:
            do(self.board, self._row.id)

    def _turn_role(self) -> None:
        row = self._row
        if row is not None and self.board is not None:
            self.board.set_role(row.id, "manager" if row.role == "worker" else "worker")

    def _remove(self) -> None:
        if self._row is not None and self.board is not None:
            self.ui.begin(self.board.remove(self._row.id), "remove")
            self._at = max(0, self._at - 1)

    def _rotate(self) -> None:
        row = self._row
        if row is not None and row.progress is not None:
            self.ui.change(command_line("docker swarm join-token --rotate", row.progress.role), targets=())

    def _copy_mend(self, number: int) -> None:
        if self._row is not None:
            self.ui.copy(mends(self._row)[number - 1], "the command")

    def _join(self) -> None:
        """Joins all that are ready; else the one under the cursor, where a person says so."""
        board, row, screen = self.board, self._row, self.ui
        if board is None or row is None:
            return
        if screen.readonly:
            screen.say(str(ReadOnly(screen.readonly)), bad=True)
            return
        ready = [one for one in self._rows if one.standing == "ready"]
        if row.standing == "asking":
            board.join(row.id)
        elif row.standing in ("ended", "failed"):
            board.check(row.id)
        elif row.standing == "mend":
            screen.box.open(JoinAnyway(screen, row, lambda: board.join(row.id)))
        elif ready:
            for one in ready:
                board.join(one.id)
        else:
            screen.hint("no machine is ready to join")

    # Drawing

    def _show(self, *, keep: bool = True) -> None:
        moment = self._moment
        if moment is None or not self.ready:
            return
        cells = max(20, self.view.size.width - 2)
        rows = self._rows
        ready = sum(row.standing == "ready" for row in rows)
        note = f"{plural(ready, 'machine')} ready" if ready else plural(len(rows), "machine") if rows else ""
        title = line(("Nodes", "muted"), (" › ", "line"), "join machines")
        self.rule.show(title, ((note, "muted"),) if note else (), active=True)
        notice = states.notice(moment, "nodes", cells)
        if notice or self._unavailable:
            self.view.show(notice or (BLANK, ((f"  {self._unavailable}", "strong bold"),)))
            return
        candidates = Candidates(rows, self._at, self._edit, self._problem, self._offers())
        lines, cursor = join_rows(candidates, moment, cells)
        self._first = cursor - self._at
        self.view.show(lines, keep=True)
        if self._edit is None:
            self.view.reveal(cursor)

    def on_lines_view_clicked(self, message: LinesView.Clicked) -> None:
        """A click on a machine puts the cursor there."""
        message.stop()
        at = message.index - self._first
        if 0 <= at < len(self._rows):
            self._at, self._edit = at, None
            self.pressed()
