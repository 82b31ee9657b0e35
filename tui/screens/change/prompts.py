"""Prompts of single changes: how many replicas, which image, and the one line before something stops."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from types import MappingProxyType

from backends import quoting
from backends.change.plan import Plan
from backends.errors import BackendError
from backends.model import Image, Key, Kind, Service, Task
from backends.state.wording import listing, short_image
from tui.actions.changing import LinePreview, meaning, name_in_line
from tui.actions.objects import name_of, vanished
from tui.details.prompts import Tag, effect, failing, labelled, pace, scale_rows, tags
from tui.details.sheet import hung
from tui.frame.hearing import STILL
from tui.frame.line_edit import LineEdit
from tui.look.symbols import sym
from tui.screens.prompt import Asked
from tui.screens.protocol import ScreenUi
from tui.screens.yes_no import YesNo
from tui.tables.spec import Moment
from tui.text.fit import cut_line, width, wrap
from tui.text.span import BLANK, Line, line

#: Candidates shown at once.
MOST = 3
#: Rows of a question at most, above its buttons.
_ROWS = 9


def _field(word: str, before: Line, edit: LineEdit) -> Line:
    """``replicas  3 → ▌5``: a value being typed."""
    left, at, right = edit.parts
    return line((f"{word:<10}", "muted"), before, (left, "strong bold"), (at or " ", "reverse"), (right, "strong bold"))


def _told(meaning: LinePreview, cells: int, rows: int = 2) -> list[Line]:
    tone = "err" if meaning.wrong else ""
    return hung((" " * 10, ""), meaning.text, max(30, cells), tone, limit=rows) or [BLANK]


class _OfServices(Asked):
    """A value of one service, or the same of several, and the docker commands that set it."""

    def __init__(self, screen: ScreenUi, keys: Sequence[Key], edit: LineEdit) -> None:
        self.screen, self.keys_of, self.edit = screen, tuple(keys), edit
        snapshot = screen.cluster.snapshot
        self.names = [name_in_line(snapshot, key) for key in keys]
        """Names of when it opened: it is for these services, whatever has the names later."""
        self.name = listing([name_of(snapshot, key) for key in keys])
        self._opened = snapshot

    @property
    def services(self) -> Sequence[Service]:
        """Services that still exist, as they are now."""
        known = self.screen.cluster.snapshot.services
        return [known[key.id] for key in self.keys_of if key.id in known]

    @property
    def service(self) -> Service | None:
        """The one that it is about; ``None`` where that is gone meanwhile, or there are several."""
        return self.services[0] if len(self.keys_of) == 1 and self.services else None

    def lines(self) -> Sequence[str]:
        """The docker commands of what is typed."""
        raise NotImplementedError

    def meaning(self) -> LinePreview:
        """Previews the lines."""
        snapshot = self.screen.cluster.snapshot
        gone = vanished(self.keys_of, snapshot, self._opened)
        if gone:
            return LinePreview(f"{gone} was removed meanwhile.", True)
        found = [meaning(line, snapshot) for line in self.lines()]
        return next((one for one in found if one.wrong), LinePreview(" ".join(one.text for one in found)))

    def right(self) -> str:
        return " && ".join(self.lines())

    def paste(self, text: str) -> None:
        self.edit = self.edit.insert(text)

    def form(self) -> None:
        """The same in the edit form."""
        from tui.actions.line.command import LineContext
        from tui.actions.line.line_form import place_of_line

        screen = self.screen
        if len(self.keys_of) > 1:
            screen.hint("the form is for one service at a time")
            return
        known = LineContext(screen.keymap, screen, screen.cluster.snapshot, screen.place)
        found = self.meaning().text if not self.services else place_of_line(self.update_line(), known)
        screen.prompt_pane.close()
        if isinstance(found, str):
            screen.say(found, bad=True)
        else:
            screen.go(found)

    def update_line(self) -> str:
        """The ``docker service update`` line of what is typed, for the one service."""
        return self.lines()[0]

    def enter(self) -> None:
        """Does it, where it means something."""
        if self.meaning().wrong:
            return
        lines = self.lines()
        self.screen.prompt_pane.close()
        self.screen.change(*lines, targets=self.keys_of, typed=lines[0] if len(lines) == 1 else "")


class ScalePrompt(_OfServices):
    """``s``: one number; the first digit replaces the one that is there."""

    def __init__(self, screen: ScreenUi, keys: Sequence[Key]) -> None:
        super().__init__(screen, keys, LineEdit())
        self._shown = self._counts
        self._changed = float("-inf")
        """Time at which somebody else's change of the counts was drawn."""
        if len(self._shown) == 1:
            self.edit = LineEdit.of(str(self._was))
        self._fresh = True
        self._tasks: Mapping[str, Task] | None = None
        """All tasks, where what they reserve matters and the list on screen does not keep them up."""
        service = self.service
        reserves = service is not None and (service.resources.reserve_memory or service.resources.reserve_cpu)
        if reserves and Kind.TASK not in screen.cluster.snapshot.listed:
            screen.begin(self._know_tasks(), "tasks")

    @property
    def _counts(self) -> frozenset[int]:
        """Replicas of the services now."""
        return frozenset(service.replicas or 0 for service in self.services) or frozenset({0})

    @property
    def _was(self) -> int:
        return min(self._counts)

    async def _know_tasks(self) -> None:
        try:
            found = await self.screen.cluster.engine.list(Kind.TASK)
        except BackendError:
            return  # how much room there is stays unknown
        self._tasks = MappingProxyType({task.id: task for task in found if isinstance(task, Task)})
        self.screen.prompt_pane.again()

    def _moment(self) -> Moment:
        """With all tasks, once they have come."""
        moment = self.screen.moment
        snapshot = self.screen.cluster.snapshot
        if self._tasks is not None and Kind.TASK not in snapshot.listed:
            listed = MappingProxyType({**snapshot.listed, Kind.TASK: moment.now})
            snapshot = replace(snapshot, tasks=self._tasks, listed=listed)
        return replace(moment, snapshot=snapshot)

    def title(self) -> str:
        return f"Scale {self.name}"

    def lines(self) -> Sequence[str]:
        return (quoting.join(["docker", "service", "scale", *(f"{name}={self.edit.text}" for name in self.names)]),)

    def update_line(self) -> str:
        value = self.edit.text if self.edit.text.isdecimal() else str(self._was)
        return quoting.join(["docker", "service", "update", "--replicas", value, self.names[0]])

    def rows(self, cells: int) -> Sequence[Line]:
        service, counts = self.service, self._counts
        if counts != self._shown:
            self._shown, self._changed = counts, time.monotonic()
        found = LinePreview("a number is needed", True) if not self.edit.text else self.meaning()
        had = str(self._was) if len(counts) == 1 else f"{min(counts)} to {max(counts)}"
        field = _field("replicas", line((f"{had} {sym('to')} ", "")), self.edit)
        if found.wrong or service is None:
            return [field, *_told(found, cells, len(self.keys_of) + 1)]
        now = int(self.edit.text)
        out: list[Line] = [line(field, " " * max(2, 12 - len(self.edit.text)), (effect(self._was, now), "muted"))]
        out += scale_rows(service, now, self._moment(), cells)
        # Scaling up needs no question: the two rows have said what it does.
        return out if now > self._was else [*out, *_told(found, cells)]

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("enter", "scale"), ("+ −", "one more, less"), ("^e", "form"))

    def paste(self, text: str) -> None:
        for character in text.strip():
            self.press(character, character)

    def press(self, key: str, character: str | None) -> None:
        if key == "enter":
            if self._counts != self._shown or time.monotonic() - self._changed < STILL:
                self.screen.hint("somebody else scaled it just now; check, then press enter again")
            elif self.edit.text:
                self.enter()
            return
        if key == "ctrl+e":
            self.form()
            return
        step = {"plus": 1, "up": 1, "minus": -1, "down": -1}.get(key)
        if step is not None:
            now = int(self.edit.text) if self.edit.text.isdecimal() else self._was
            self.edit, self._fresh = LineEdit.of(str(max(0, now + step))), False
            return
        if character and character.isprintable():
            if not character.isdecimal():
                return
            if self._fresh:
                self.edit = LineEdit()
        changed = self.edit.key(key, character)
        if changed is not None:
            self.edit, self._fresh = changed, False


class ImagePrompt(_OfServices):
    """``i``: a reference; tags that the engine has are offered above it."""

    def __init__(self, screen: ScreenUi, keys: Sequence[Key]) -> None:
        known = screen.cluster.snapshot.services
        images = {short_image(known[key.id].image) for key in keys if key.id in known}
        self._was = images.pop() if len(images) == 1 else ""
        super().__init__(screen, keys, LineEdit.of(self._was))
        self._images: Sequence[Image] = tuple(screen.cluster.snapshot.images.values())
        self._at = -1
        screen.begin(self._know_images(), "images")

    async def _know_images(self) -> None:
        """The list of images is not kept up while another one is shown."""
        try:
            found = await self.screen.cluster.engine.list(Kind.IMAGE)
        except BackendError:
            return  # a reference can be typed all the same
        self._images = [image for image in found if isinstance(image, Image)]
        self.screen.prompt_pane.again()

    def title(self) -> str:
        return f"Image of {self.name}"

    def lines(self) -> Sequence[str]:
        words = ["docker", "service", "update", "--image", self.edit.text]
        return [quoting.join([*words, name]) for name in self.names]

    def _candidates(self) -> list[Tag]:
        # Several services share tags only where they share the image.
        if not self.services or (len(self.keys_of) > 1 and not self._was):
            return []
        snapshot = self.screen.cluster.snapshot
        known = snapshot.images.values() if Kind.IMAGE in snapshot.listed else self._images
        return tags(self.services[0], self.edit.text, known, self.screen.moment)

    def right(self) -> str:
        """Returns the pace of the update; the docker command is too long for a rule, and stands below."""
        return pace(self.service) if self.service is not None and self.edit.text != self._was else ""

    def rows(self, cells: int) -> Sequence[Line]:
        found = self._candidates()
        first = max(0, min(self._at - MOST + 1, len(found) - MOST))
        shown = found[first : first + MOST]
        names = min(44, max((width(one.shown) for one in shown), default=0) + 2)
        out = [
            line(
                ("▌ " if number == self._at else "  ", "accent"),
                (one.shown.ljust(names), "strong bold" if number == self._at else ""),
                (one.what, "muted"),
            )
            for number, one in enumerate(shown, first)
        ]
        out.append(_field("image", (), self.edit))
        checked = self.meaning() if self.edit.text else LinePreview("an image is needed", True)
        if checked.wrong:
            return [*out, *_told(checked, cells)]
        if self.edit.text == self._was:
            unchanged = LinePreview("the current image: nothing changes but a restart")
            return [*out, *_told(unchanged, cells)]
        if self._was:
            out.append(cut_line(labelled("was", (self._was, "muted")), cells))
        out.append(cut_line(labelled("equals", (" && ".join(self.lines()), "muted")), cells))
        if self.service is not None:
            back = self.screen.keymap.key("service.rollback")
            out.append(cut_line(labelled("failing", (failing(self.service, back), "")), cells))
        return out

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("enter", "set, after a question"), ("↓ ↑", "tag"), ("tab", "takes"), ("^u", "empty"), ("^e", "form"))

    def press(self, key: str, character: str | None) -> None:
        found = self._candidates()
        if key in ("down", "up") and found:
            step = 1 if key == "down" else -1
            self._at = (self._at + step) % len(found) if self._at >= 0 else (0 if step > 0 else len(found) - 1)
        elif key in ("tab", "enter") and 0 <= self._at < len(found):
            self.edit, self._at = LineEdit.of(found[self._at].reference), -1
        elif key == "ctrl+e":
            self.form()
        elif key == "enter":
            if self.edit.text:
                self.enter()
        else:
            changed = self.edit.key(key, character)
            if changed is not None:
                self.edit, self._at = changed, -1


class Confirm(YesNo):
    """Question before something stops."""

    def __init__(self, screen: ScreenUi, plan: Plan, answer: Callable[[bool], None]) -> None:
        super().__init__(screen, f"{plan.title}?", (), "does it", answer)
        self._plan, self.labels = plan, ("Cancel", plan.title)

    def right(self) -> str:
        return self._plan.shown

    def body(self, cells: int) -> Sequence[Line]:
        out: list[Line] = [((text, ""),) for text in wrap(self._plan.sentence, cells, limit=5)]
        for warning in self._plan.warned:
            out += [((text, "warn"),) for text in wrap(f"{sym('look')} {warning}", cells, limit=4)]
        for word, text in self._plan.facts:
            out.append(line((f"{word:<12}", "muted"), text))
        return out[:_ROWS]
