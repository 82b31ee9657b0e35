"""Inline prompts for a service's replica count and image."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from types import MappingProxyType
from typing import Protocol

from backends.model import Image, Key, Kind, Service, Task
from backends.state.fresh_tasks import fetch_tasks
from backends.util import quoting
from backends.util.errors import BackendError
from backends.util.wording import listing, short_image
from tui.actions.changing import LinePreview, name_in_line, preview_line
from tui.actions.keys.input_guard import IDLE_TIME
from tui.actions.spec import Ui
from tui.screens.prompt import Prompt, PromptPane
from tui.screens.protocol import PageUi
from tui.text.fit import cut_line, image_text, line_width, width
from tui.text.line_edit import LineEdit, next_suggestion
from tui.text.names import shorten_name
from tui.text.span import BLANK, Line, line
from tui.text.symbols import sym
from tui.views.details.objects import name_of, vanished
from tui.views.details.prompts import (
    LABEL,
    Tag,
    effect,
    failure_policy_text,
    labelled,
    rollout_estimate,
    scale_rows,
    tags,
)
from tui.views.details.sheet import hanging_rows
from tui.views.render import RenderContext

#: Maximum number of image tags suggested at once.
MAX_CANDIDATES = 3


class ServicePromptUi(PageUi, Ui, Protocol):
    ctx: RenderContext
    prompt_pane: PromptPane


def _field(label: str, before: Line, edit: LineEdit, cells: int) -> Line:
    """Renders an input row with the old and new value: ``replicas  3 → ▌5``."""
    start = labelled(label, before)
    return line(start, edit.render(cells - line_width(start)))


def _preview_rows(preview: LinePreview, cells: int, rows: int = 2) -> list[Line]:
    style = "err" if preview.invalid else ""
    return hanging_rows((" " * 10, ""), preview.text, max(30, cells), style, limit=rows) or [BLANK]


class _ServicePrompt(Prompt):
    """Base class of prompts that change one setting of one or more services by running Docker commands."""

    fields = 1

    def __init__(self, ui: ServicePromptUi, keys: Sequence[Key], edit: LineEdit) -> None:
        self._ui, self.service_keys, self.edit = ui, tuple(keys), edit
        snapshot = ui.cluster.snapshot
        self.names = [name_in_line(snapshot, key) for key in keys]
        """The services' names at the time the prompt opened. If a service is removed and another is created with the
        same name, the prompt still refers to the removed service.
        """
        self.name = listing([name_of(snapshot, key) for key in keys])
        self._opened = snapshot

    @property
    def services(self) -> Sequence[Service]:
        """The services that this prompt changes, in their current state. Removed services are omitted."""
        by_id = self._ui.cluster.snapshot.services
        return [by_id[key.id] for key in self.service_keys if key.id in by_id]

    @property
    def service(self) -> Service | None:
        """The one service that this prompt changes.

        ``None`` if that service no longer exists, or if the prompt changes several services.
        """
        return self.services[0] if len(self.service_keys) == 1 and self.services else None

    def lines(self) -> Sequence[str]:
        """Returns the docker commands that apply the value that the user has typed into this prompt."""
        raise NotImplementedError

    def preview(self) -> LinePreview:
        """Returns a description of what the prompt's docker commands would do, or their first error."""
        snapshot = self._ui.cluster.snapshot
        gone = vanished(self.service_keys, snapshot, self._opened)
        if gone:
            return LinePreview(f"{listing(gone)} has been removed.", True)
        previews = [preview_line(line, snapshot) for line in self.lines()]
        return next((part for part in previews if part.invalid), LinePreview(" ".join(part.text for part in previews)))

    def note(self) -> str:
        return " && ".join(self.lines())

    def paste(self, text: str) -> None:
        self.edit = self.edit.insert(text)

    def open_form(self) -> None:
        """Closes this prompt and opens the service's edit form, prefilled with what the user has typed."""
        from tui.actions.line.context import LineContext
        from tui.forms.line_form import form_location_of

        ui = self._ui
        if len(self.service_keys) > 1:
            ui.hint("select a single service to open the form")
            return
        line_context = LineContext(ui.keymap, ui, ui.cluster.snapshot, ui.location)
        target = self.preview().text if not self.services else form_location_of(self.update_line(), line_context)
        ui.close_dialog(self)
        if isinstance(target, str):
            ui.show_message(target, bad=True)
        else:
            ui.go(target)

    def update_line(self) -> str:
        """Returns the ``docker service update`` command for what the user has typed.

        Only for prompts that change a single service.
        """
        return self.lines()[0]

    def enter(self) -> None:
        """Runs the prompt's docker commands, such as ``docker service scale``, if the input is valid."""
        if self.preview().invalid:
            return
        lines = self.lines()
        self._ui.close_dialog(self)
        self._ui.change(*lines, targets=self.service_keys, typed=lines[0] if len(lines) == 1 else "")


class ScalePrompt(_ServicePrompt):
    """Prompt for the replica count of services (key ``s``). The first digit typed replaces the current value."""

    def __init__(self, ui: ServicePromptUi, keys: Sequence[Key]) -> None:
        super().__init__(ui, keys, LineEdit())
        self._shown = self._counts
        self._changed = float("-inf")
        """Monotonic time at which the prompt first showed that someone else had changed the replica counts."""
        if len(self._shown) == 1:
            self.edit = LineEdit.selecting(str(self._current))
        self._tasks: Mapping[str, Task] | None = None
        """All Swarm tasks by ID, fetched when the prompt needs their resource reservations and the current view has not
        loaded them.
        """
        service = self.service
        reserves = service is not None and (service.resources.reserve_memory or service.resources.reserve_cpu)
        if reserves and Kind.TASK not in ui.cluster.snapshot.listed:
            ui.start_task(self._load_tasks(), "tasks")

    @property
    def _counts(self) -> frozenset[int]:
        """The distinct current replica counts of the services that this prompt scales."""
        return frozenset(service.replicas or 0 for service in self.services) or frozenset({0})

    @property
    def _current(self) -> int:
        return min(self._counts)

    async def _load_tasks(self) -> None:
        try:
            tasks = await fetch_tasks(self._ui.cluster.engine, self._ui.cluster.snapshot)
        except BackendError:
            return  # free capacity stays unknown
        self._tasks = MappingProxyType(tasks)
        self._ui.prompt_pane.redraw()

    def _render_context(self) -> RenderContext:
        """Returns the current cluster state, including any tasks that this prompt fetched for its preview."""
        ctx, snapshot = self._ui.ctx, self._ui.cluster.snapshot
        if self._tasks is not None and Kind.TASK not in snapshot.listed:
            listed = MappingProxyType({**snapshot.listed, Kind.TASK: ctx.now})
            snapshot = replace(snapshot, tasks=self._tasks, listed=listed)
        return replace(ctx, snapshot=snapshot)

    def title(self) -> str:
        return f"Scale {self.name}"

    def lines(self) -> Sequence[str]:
        return (quoting.join(["docker", "service", "scale", *(f"{name}={self.edit.text}" for name in self.names)]),)

    def update_line(self) -> str:
        value = self.edit.text if self.edit.text.isdecimal() else str(self._current)
        return quoting.join(["docker", "service", "update", "--replicas", value, self.names[0]])

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        service, counts = self.service, self._counts
        if counts != self._shown:
            self._shown, self._changed = counts, time.monotonic()
        preview = LinePreview("enter a number", True) if not self.edit.text else self.preview()
        had = str(self._current) if len(counts) == 1 else f"{min(counts)} to {max(counts)}"
        field = _field("replicas", line((f"{had} {sym('to')} ", "")), self.edit, cells)
        if preview.invalid or service is None:
            return [field, *_preview_rows(preview, cells, len(self.service_keys) + 1)]
        replicas = int(self.edit.text)
        out: list[Line] = [
            line(field, " " * max(2, 12 - len(self.edit.text)), (effect(self._current, replicas), "muted"))
        ]
        out += scale_rows(service, replicas, self._render_context(), cells)
        # Scaling up needs no confirmation; the rows above already describe the effect.
        return out if replicas > self._current else [*out, *_preview_rows(preview, cells)]

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("enter", "scale"), ("+ −", "adjust"), ("^e", "form"))

    def paste(self, text: str) -> None:
        for character in text.strip():
            self.press(character, character)

    def press(self, key: str, character: str | None) -> None:
        if key == "enter":
            if self._counts != self._shown or time.monotonic() - self._changed < IDLE_TIME:
                self._ui.hint("someone else just scaled it; check, then press enter again")
            elif self.edit.text:
                self.enter()
            return
        if key == "ctrl+e":
            self.open_form()
            return
        step = {"plus": 1, "up": 1, "minus": -1, "down": -1}.get(key)
        if step is not None:
            now = int(self.edit.text) if self.edit.text.isdecimal() else self._current
            self.edit = LineEdit.of(str(max(0, now + step)))
        elif not character or character.isdecimal() or not character.isprintable():
            self.edit = self.edit.key(key, character) or self.edit


class ImagePrompt(_ServicePrompt):
    """Prompt for a new image for the selected services, opened with ``i``.

    It suggests the tags of images that are already on the connected engine.
    """

    def __init__(self, ui: ServicePromptUi, keys: Sequence[Key]) -> None:
        services = ui.cluster.snapshot.services
        images = {short_image(services[key.id].image) for key in keys if key.id in services}
        self._current = images.pop() if len(images) == 1 else ""
        tag = self._current.rpartition("/")[2].partition(":")[2]
        super().__init__(ui, keys, LineEdit(self._current, len(self._current), len(tag)))
        self._repository = self._current.removesuffix(tag) if tag else ""
        """The text before the preselected tag, until the user edits it."""
        self._images: Sequence[Image] = tuple(ui.cluster.snapshot.images.values())
        self._at = -1
        ui.start_task(self._load_images(), "images")

    async def _load_images(self) -> None:
        """Fetches the engine's images, in order to suggest tags.

        The cached cluster state cannot be used, because it includes images only while certain views are open.
        """
        try:
            images = await self._ui.cluster.engine.list(Kind.IMAGE)
        except BackendError:
            return  # the user can still type an image name
        self._images = [image for image in images if isinstance(image, Image)]
        self._ui.prompt_pane.redraw()

    def title(self) -> str:
        return f"Image of {self.name}"

    def lines(self) -> Sequence[str]:
        args = ["docker", "service", "update", "--image", self.edit.text]
        return [quoting.join([*args, name]) for name in self.names]

    def _candidates(self) -> list[Tag]:
        # For several services, suggest tags only if they all run the same image.
        if not self.services or (len(self.service_keys) > 1 and not self._current):
            return []
        snapshot = self._ui.cluster.snapshot
        images = snapshot.images.values() if Kind.IMAGE in snapshot.listed else self._images
        return tags(self.services[0], self.edit.text, images, self._ui.ctx)

    def note(self) -> str:
        """Describes the rolling update that the new image would cause, such as ``3 tasks restart, 1 at a time``.

        The text appears beside the prompt's title. It is empty until the user edits the image name.
        """
        return rollout_estimate(self.service) if self.service is not None and self.edit.text != self._current else ""

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        candidates = self._candidates()
        first = max(0, min(self._at - MAX_CANDIDATES + 1, len(candidates) - MAX_CANDIDATES))
        shown = candidates[first : first + MAX_CANDIDATES]
        names = min(44, max((width(tag.shown) for tag in shown), default=0) + 2)
        out = [
            line(
                ("▌ " if number == self._at else "  ", "accent"),
                (tag.shown.ljust(names), "strong bold" if number == self._at else ""),
                (tag.description, "muted"),
            )
            for number, tag in enumerate(shown, first)
        ]
        out.append(_field("image", (), self.edit, cells))
        checked = self.preview() if self.edit.text else LinePreview("enter an image", True)
        if checked.invalid:
            return [*out, *_preview_rows(checked, cells)]
        if self.edit.text == self._current:
            unchanged = LinePreview("same as the current image: only restarts the tasks")
            advice = [labelled("", ("type to replace the tag", "muted"))] if self.edit.selected else []
            return [*out, *advice, *_preview_rows(unchanged, cells)]
        if self._current:
            out.append(labelled("was", (shorten_name(image_text(self._current), cells - LABEL), "muted")))
        out.append(cut_line(labelled("command", (" && ".join(self.lines()), "muted")), cells))
        if self.service is not None:
            back = self._ui.keymap.key("service.rollback")
            out.append(cut_line(labelled("failure", (failure_policy_text(self.service, back), "")), cells))
        return out

    def keys(self) -> Sequence[tuple[str, str]]:
        return (
            ("enter", "use this tag" if self._at >= 0 else "update"),
            ("↓ ↑", "tag"),
            ("tab", "accept"),
            ("^u", "clear"),
            ("^e", "form"),
        )

    def press(self, key: str, character: str | None) -> None:
        candidates = self._candidates()
        if key in ("down", "up") and candidates:
            self._at = next_suggestion(self._at, 1 if key == "down" else -1, len(candidates))
        elif key in ("tab", "enter") and 0 <= self._at < len(candidates):
            self.edit, self._at = LineEdit.of(candidates[self._at].reference), -1
        elif key == "ctrl+e":
            self.open_form()
        elif key == "enter":
            if self.edit.text:
                self.enter()
        elif (changed := self.edit.key(key, character)) is not None:
            self._type(changed)

    def paste(self, text: str) -> None:
        self._type(self.edit.insert(text.strip()))

    def _type(self, edit: LineEdit) -> None:
        """Takes the edited text. A whole image reference in place of the tag replaces the repository too."""
        tag = edit.text.removeprefix(self._repository)
        if tag == edit.text:
            self._repository = ""
        elif {":", "/"} & set(tag.partition("@")[0]):
            edit, self._repository = LineEdit.of(tag), ""
        self.edit, self._at = edit, -1
