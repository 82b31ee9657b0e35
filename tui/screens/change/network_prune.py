"""``:prune``: the networks that nothing uses on any node, what stays and why; each is removed by its name."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from backends.change.cli.flag_error import BadCommand
from backends.change.network.prune import Goes, pruning
from backends.change.network.requests import NetworkRemove
from backends.change.network.users import name_of
from backends.change.pruning import default_matcher
from backends.change.run.outcome import OutcomeState
from backends.errors import BackendError, ReadOnly
from backends.model import Snapshot
from backends.network_survey import Survey, survey
from backends.state.wording import listing, plural
from tui.details.network.prune import prune_rows, summary_rows
from tui.frame.line_edit import LineEdit
from tui.screens.box import Button, Content
from tui.screens.change.plan_box import TypedWord
from tui.screens.protocol import ScreenUi
from tui.tables.spec import Moment
from tui.text.span import BLANK, Line, line

#: Ages that ``t`` goes through, in seconds: any, an hour, a day, a week, thirty days.
AGES = (0.0, 3600.0, 86400.0, 7 * 86400.0, 30 * 86400.0)


async def open_prune(screen: ScreenUi, label: str = "") -> None:
    """Asks every node that is connected, then shows it."""
    try:
        screen.change_flow.changer.refuse()
    except ReadOnly as error:
        screen.say(str(error), bad=True)
        return
    screen.hint("checking which networks are in use")
    try:
        found = await survey(screen.cluster)
        box = PruneBox(screen, found, label)
    except BadCommand as refused:
        screen.say(f"{refused.errors[0].sentence}.", bad=True)
        return
    except BackendError as error:
        screen.say(f"{error} {error.hint}".strip(), bad=True)
        return
    screen.hint("")
    screen.asking.offer(box)


@dataclass(slots=True)
class Sent:
    """Progress of a prune."""

    done: list[str] = field(default_factory=list)
    failed: list[str] = field(default_factory=list)


class PruneBox(Content):
    """Cancel has the focus; in production the verb is typed first."""

    docked = False
    width = 122
    tone = "warn"

    def __init__(self, screen: ScreenUi, found: Survey, label: str = "") -> None:
        super().__init__()
        self._screen, self._found = screen, found
        self._age, self._label = 0.0, label
        self._allowed = default_matcher(found.snapshot)
        self._typing_label = False
        self._edit = LineEdit.of(label)
        self._typed = TypedWord("prune", "PRODUCTION") if screen.session.mark == "production" else None
        self.fields = 1 if self._typed is not None else 0
        self._row = 0
        self._look()
        self._marked = {goes.network.id for goes in self._pruning.goes if goes.marked}
        # The list has the keys first: in production the word is typed when what goes has been seen.
        self.at = self.fields

    def _look(self) -> None:
        screen, found = self._screen, self._found
        self._pruning = pruning(
            found.snapshot,
            found.asked,
            found.missing,
            now=screen.session.clock(),
            older=self._age,
            label=self._label,
            allowed=self._allowed,
        )
        self._row = max(0, min(self._row, len(self._pruning.goes) - 1))

    @property
    def going(self) -> list[Goes]:
        """Marked networks that match the age and the label."""
        return [goes for goes in self._pruning.goes if goes.network.id in self._marked]

    @property
    def _open(self) -> bool:
        return bool(self.going) and (self._typed is None or self._typed.is_typed)

    @property
    def typing(self) -> bool:
        return self._typing_label or super().typing

    def title(self) -> str:
        return "Prune networks"

    def note(self) -> str:
        return "nothing has been done yet"

    def body(self, moment: Moment, cells: int) -> Sequence[Line]:
        goes = self._pruning.goes
        here = goes[self._row].network.id if goes else ""
        rows, _ = prune_rows(self._pruning, self._marked, here, moment.now, cells)
        return [BLANK, *rows]

    def foot(self, moment: Moment, cells: int) -> Sequence[Line]:
        rows: list[Line] = [(("─" * cells, "line"),), *summary_rows(self.going, self._age, self._label, cells)]
        nodes = len(self._found.snapshot.nodes)
        asked = f"{len(self._found.asked)} of {nodes} nodes checked" if nodes > 1 else ""
        if self._typing_label:
            before, at, after = self._edit.parts
            rows.append(line(("label     ", "muted"), (before, "strong bold"), (at or " ", "reverse"), after))
        else:
            rows.append(
                line(("t", "strong bold"), " older than   ", ("=", "strong bold"), " label   ", (asked, "muted"))
            )
        if self._typed is not None:
            rows.append(self._typed.row(self.at == 0))
        return rows

    def buttons(self) -> Sequence[Button]:
        label = f"Remove {plural(len(self.going), 'network')}"
        return (Button("Cancel", "cancel"), Button(label, "go") if self._open else Button(f"({label})", "closed"))

    def keys(self) -> Sequence[tuple[str, str]]:
        return (
            ("space", "marks"),
            ("t", "older"),
            ("=", "label"),
            ("tab", "buttons"),
            ("esc", "cancels"),
        )

    # Keys

    def first(self, key: str, character: str | None) -> bool:
        if not self._typing_label:
            return False
        if key in ("enter", "tab"):
            self._typing_label, self._label = False, self._edit.text.strip()
            self._look()
        elif key == "escape":
            self._typing_label = False
        else:
            self._edit = self._edit.key(key, character) or self._edit
        return True

    def press(self, key: str, character: str | None) -> bool:
        goes = self._pruning.goes
        if self._typed is not None and self.at == 0 and key not in ("up", "down", "pageup", "pagedown"):
            if key == "enter":
                self.chosen("go" if self._open else "closed")
            else:
                self._typed.press(key, character)
            return True
        if key in ("down", "up", "j", "k") and goes:
            step = 1 if key in ("down", "j") else -1
            self._row = max(0, min(self._row + step, len(goes) - 1))
        elif key == "space" and goes:
            self._marked ^= {goes[self._row].network.id}
            self._row = min(self._row + 1, len(goes) - 1)
        elif key == "t":
            at = AGES.index(self._age) if self._age in AGES else 0
            self._age = AGES[(at + 1) % len(AGES)]
            self._look()
        elif key in ("equals_sign", "="):
            self._typing_label, self._edit = True, LineEdit.of(self._label)
        else:
            return False
        return True

    def paste(self, text: str) -> None:
        """Only into the label: the word is typed by hand."""
        if self._typing_label:
            self._edit = self._edit.insert(text)

    def chosen(self, act: str) -> None:
        screen = self._screen
        if act == "closed":
            if not self.going:
                screen.hint("nothing is marked: space marks a network")
            else:
                screen.hint("type prune first")
                self.at = 0
            return
        screen.box.close()
        if act == "go":
            screen.begin(self._send(self.going), "prune")
        else:
            screen.hint("cancelled, nothing was sent")

    # Sending

    async def _send(self, going: Sequence[Goes]) -> None:
        """Asks once more, then removes each by its name on its own node; what fails is said, the rest goes on."""
        screen, sent = self._screen, Sent()
        screen.hint("checking again which networks are in use")
        try:
            fresh = await survey(screen.cluster)
        except BackendError as error:
            screen.say(f"{error} {error.hint}".strip(), bad=True)
            return
        now = pruning(fresh.snapshot, fresh.asked, fresh.missing, now=screen.session.clock())
        idle = {goes.network.id for goes in now.goes}
        for goes in going:
            if goes.network.id in idle:
                screen.hint(f"removing {goes.network.name} on {goes.node}")
                await self._one(goes, fresh.snapshot, sent)
            elif goes.network.id in fresh.snapshot.networks:
                sent.failed.append(f"{goes.network.name} is in use now, and stays")
        screen.hint("")
        said = f"{plural(len(sent.done), 'network')} removed" if sent.done else "No network was removed"
        if sent.failed:
            screen.say(f"{said}; {'; '.join(sent.failed)}.", bad=True)
        else:
            screen.say(f"{said}: {listing(sent.done, 3)}.")

    async def _one(self, goes: Goes, known: Snapshot, sent: Sent) -> None:
        from backends.change.run.changer import Prepared

        name = goes.network.name
        request = NetworkRemove(names=(name_of(goes.network, known),), node=goes.network.node_id)
        try:
            changer = await self._screen.change_flow.changer.at(request, just_seen=known)
            prepared = await changer.prepare(request, meant=(goes.network.key,))
            if not isinstance(prepared, Prepared):
                sent.failed.append(f"{name}: {prepared[0].sentence}")
                return
            with self._screen.change_flow.in_flight(f"Remove {name} on {goes.node}"):
                outcome = await changer.take(prepared)
        except (BackendError, OSError) as error:
            sent.failed.append(f"{name}: {str(error).rstrip('.')}")
            return
        if outcome.state is OutcomeState.DONE:
            sent.done.append(name)
        else:
            sent.failed.append(f"{name}: {outcome.sentence.rstrip('.')}")
