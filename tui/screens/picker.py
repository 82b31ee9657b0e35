"""In which replica of a service a shell is to open."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from backends.api import ExecRequest
from backends.model import Key, Kind, Snapshot
from tui.actions.entering import Entrance, entrances, left_out, unread
from tui.actions.objects import name_of
from tui.details.picker import equal_line, picker_rows
from tui.screens.box import Button, Content
from tui.screens.protocol import ScreenUi
from tui.tables.spec import Moment
from tui.text.ago import plural
from tui.text.fit import wrap
from tui.text.span import BLANK, Line

#: Replicas that cannot be entered of which the reason is said.
_LEFT = 3


class ReplicaPicker(Content):
    """Slot, state, node, address and how the node is reached; the best is under the cursor."""

    docked = False
    confirms, does = "open", "opens"

    def __init__(self, screen: ScreenUi, key: Key, choice: Sequence[Entrance], request: ExecRequest) -> None:
        super().__init__()
        self._screen, self._key, self._choice, self._request = screen, key, tuple(choice), request
        self._row = 0
        """The replica under the cursor; -1 where that is gone, until another is chosen."""
        self._gone = ""
        """Sentence about a replica that is gone."""
        self._seen: Snapshot | None = None
        self._why = ""
        """Why there is no replica to choose."""

    def title(self) -> str:
        name = name_of(self._screen.moment.snapshot, self._key)
        return f"Shell into {name}" if self._request.tools is None else f"Shell with tools in the network of {name}"

    def note(self) -> str:
        count = len(self._choice)
        return f"{plural(count, 'replica')} run{'s' if count == 1 else ''}" if count else ""

    def body(self, moment: Moment, cells: int) -> Sequence[Line]:
        self._look(moment)
        if not self._choice:
            return [
                BLANK,
                (("reading where it runs" if unread(moment.snapshot, self._key) else f"{self._why}.", "muted"),),
            ]
        rows = picker_rows(self._choice, self._row, moment, cells)
        left = left_out(moment.snapshot, self._key, self._choice, reaching=moment.reaching)
        more = [((text, "muted"),) for why in left[:_LEFT] for text in wrap(why, cells, limit=2)]
        if self._row < 0:
            return [BLANK, *rows, *more, BLANK, ((self._gone, "warn"),)]
        if self._request.tools is not None:
            return [BLANK, *rows, *more]
        return [BLANK, *rows, *more, BLANK, *equal_line(self._choice[self._row], moment, cells)]

    def _look(self, moment: Moment) -> None:
        """Looks anew where it runs; the cursor stays on its replica."""
        if moment.snapshot is self._seen:
            return
        self._seen = moment.snapshot
        found = entrances(moment.snapshot, self._key, reaching=moment.reaching)
        before = self._choice[self._row] if self._choice and self._row >= 0 else None
        self._choice = () if isinstance(found, str) else found
        if before is not None:
            self._take(lambda one: one.is_same(before), f"{before.name} is gone; choose another.")
        self._why = found if isinstance(found, str) else ""

    def _take(self, wanted: Callable[[Entrance], bool], gone: str) -> None:
        self._row = next((i for i, one in enumerate(self._choice) if wanted(one)), -1)
        self._gone = gone if self._row < 0 else ""

    def buttons(self) -> Sequence[Button]:
        return (Button("Open shell", "open"), Button("Cancel", "cancel"))

    def keys(self) -> Sequence[tuple[str, str]]:
        on_all = (("X", "a command on all"),) if self._request.tools is None else ()
        return (("↑↓", "choose"), ("enter", "opens"), *on_all, ("esc", "cancels"))

    def press(self, key: str, character: str | None) -> bool:
        """Moves the cursor; a digit is a slot."""
        if not self._choice:
            return False
        if key in ("down", "j", "up", "k"):
            step = 1 if key in ("down", "j") else -1
            self._row = (max(self._row, -1 if step > 0 else 0) + step) % len(self._choice)
        elif key in ("home", "g", "end", "G"):
            self._row = 0 if key in ("home", "g") else len(self._choice) - 1
        elif key == "X" and self._request.tools is None:
            self._screen.box.close()
            self._screen.edit_command(f"all {name_of(self._screen.moment.snapshot, self._key)} -- ")
        elif character and character.isdigit():
            self._take(lambda one: str(one.slot) == character, f"There is no replica {character}; choose another.")
        else:
            return False
        return True

    def chosen(self, act: str) -> None:
        if act == "open" and (not self._choice or self._row < 0):
            return
        self._screen.box.close()
        if act == "open":
            self._screen.run_shell(self._choice[self._row].key, self._request)

    def stands(self, moment: Moment) -> bool:
        return self._key.kind is not Kind.SERVICE or self._key.id in moment.snapshot.services
