"""Page for a node's SSH access, where its settings can be edited, tested and saved."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from textual.app import ComposeResult
from textual.geometry import Region

from backends.api import Interest
from backends.errors import BackendError
from backends.folders import abbreviate as short_path
from backends.model import Key, Kind, Node
from backends.ssh.report import NodeAccessStatus
from backends.ssh.target import NodeMapping, mapping_of
from tui.bridge import Frame
from tui.config_nodes import ConfigWriteError
from tui.details.machines.mapping import MappingForm, form_rows, login_rows
from tui.frame import titles
from tui.frame.interest import ALWAYS
from tui.frame.layout import Layout
from tui.frame.line_edit import LineEdit
from tui.frame.mapping import FIELDS, SUDO, MappingDraft, draft_of, entries_for, entry, first_problem, mapping, problem
from tui.locations import Location
from tui.screens.own_keys import OwnKeysPage
from tui.tables.spec import RenderContext
from tui.text.span import Line, line
from tui.widgets.lines import LinesView
from tui.widgets.rule import TitleRule, VLine
from tui.widgets.scrolling import MOVES

#: Minimum width for showing the form beside the connection report.
SIDE_BY_SIDE_WIDTH = 120
#: Maximum height of the form when it is above the connection report.
FORM_ROWS = 18


class SshSettingsPage(OwnKeysPage):
    """Form for the SSH settings of the selected node. Unsaved edits are kept until dnet-tui exits."""

    def __init__(self, location: Location) -> None:
        super().__init__("reach")
        self.location = location
        self.rule = TitleRule(id="report-rule")
        self.report = LinesView(id="report")
        self.line = VLine(id="reach-line")
        self.form_rule = TitleRule(id="form-rule")
        self.form = LinesView(id="form")
        self.lay_out(self.regions)
        self._field_starts: list[int] = []
        """Index of the first line of each field of the SSH settings form, and of its save button."""
        self._ctx: RenderContext | None = None
        self._drafts: dict[str, MappingDraft] = {}
        self._at = 0
        self._edit = LineEdit()
        self._on_form = True
        self._testing: asyncio.Task[None] | None = None
        self._tested: NodeAccessStatus | None = None

    def compose(self) -> ComposeResult:
        yield self.rule
        yield self.report
        yield self.line
        yield self.form_rule
        yield self.form

    def regions(self, width: int, height: int) -> dict[str, Region]:
        """Returns the pane positions.

        The SSH settings form is beside the node's SSH connection status if there is room, otherwise above it.
        """
        if width >= SIDE_BY_SIDE_WIDTH:
            right = min(76, max(54, width * 2 // 5))
            left = width - right - 1
            self.line.show({0: "┬"})
            return {
                "report-rule": Region(0, 0, left, 1),
                "report": Region(0, 1, left, height - 1),
                "reach-line": Region(left, 0, 1, height),
                "form-rule": Region(left + 1, 0, right, 1),
                "form": Region(left + 1, 1, right, height - 1),
            }
        form = max(3, min(FORM_ROWS, height - 5))
        return {
            "form-rule": Region(0, 0, width, 1),
            "form": Region(0, 1, width, form),
            "report-rule": Region(0, 1 + form, width, 1),
            "report": Region(0, 2 + form, width, max(0, height - form - 2)),
        }

    # The node and its draft

    @property
    def node(self) -> Node | None:
        """The node whose SSH settings are shown, or ``None`` if it is no longer in the swarm."""
        key = self.location.scope[-1] if self.location.scope else None
        return self._ctx.snapshot.nodes.get(key.id) if key is not None and self._ctx is not None else None

    @property
    def access_status(self) -> NodeAccessStatus | None:
        """The node's current SSH state."""
        node = self.node
        return self._ctx.access_status.get(node.id) if node is not None and self._ctx is not None else None

    @property
    def saved(self) -> MappingDraft:
        """The node's SSH settings as saved in the configuration."""
        node = self.node
        if node is None:
            return MappingDraft("")
        name, saved_mapping = mapping_of(self._mappings(), node.hostname, node.id)
        return draft_of(name or node.hostname or node.id, saved_mapping)

    @property
    def draft(self) -> MappingDraft:
        """The node's SSH settings as currently edited."""
        node = self.node
        return self._drafts.get(node.id, self.saved) if node is not None else MappingDraft("")

    def _mappings(self) -> dict[str, NodeMapping]:
        store = self.ui.session.mappings
        return store.all() if store is not None else {}

    @property
    def _field(self) -> str:
        """Name of the focused form field; empty if the save button has the focus."""
        return FIELDS[self._at] if self._at < len(FIELDS) else ""

    def _set(self, field: str, value: str) -> None:
        node = self.node
        if node is not None:
            self._drafts[node.id] = self.draft.with_value(field, value)
            if self._field == field and self._edit.text != value:
                self._edit = LineEdit.of(value)

    def _names(self) -> Sequence[str]:
        node = self.node
        return entries_for(node.hostname or node.id, self._mappings(), self.saved.name) if node is not None else ()

    # Testing and saving

    def _is_valid(self) -> bool:
        """Returns whether the edited SSH settings are valid. If not, focuses the first invalid field and shows its
        error.
        """
        invalid_field = first_problem(self.draft)
        if invalid_field:
            self._move(True, FIELDS.index(invalid_field))
            self.ui.show_message(problem(self.draft, invalid_field), bad=True)
        return not invalid_field

    def _start_test(self) -> None:
        node = self.node
        if node is None or self.ui.cluster.nodes is None or not self._is_valid():
            return
        self.close()
        self.ui.prompts.expect_login(node.id)
        self._tested = None
        self._testing = asyncio.create_task(self._test(node, mapping(self.draft)), name="test a mapping")
        self._testing.add_done_callback(lambda task: None if task.cancelled() else task.exception())

    async def _test(self, node: Node, candidate: NodeMapping) -> None:
        nodes = self.ui.cluster.nodes
        try:
            if nodes is not None:
                self._tested = await nodes.test(node.id, candidate)
        except BackendError as error:
            self.ui.report_error("test", error)
        finally:
            self._testing = None
            self.ui.prompts.done(node.id)
        if self.is_mounted:
            self._show()

    def _apply_suggestion(self) -> None:
        tested = self._tested or self.access_status
        if tested is not None and tested.problem is not None and "sudo" in tested.problem.hint:
            self._set("sudo", "yes")
        else:
            self.ui.hint("no suggestion")

    def _save(self) -> None:
        node, screen = self.node, self.ui
        draft, store = self.draft, screen.session.mappings
        if node is None or store is None:
            screen.show_message("This session has no configuration file to save to.", bad=True)
            return
        if not self._is_valid():
            return
        if draft == self.saved:
            screen.hint("no changes")
            return
        try:
            mappings = store.save(draft.name, mapping(draft), entry(draft))
        except ConfigWriteError as error:
            screen.show_message(str(error), bad=True)
            return
        self._drafts.pop(node.id, None)
        nodes = screen.cluster.nodes
        if nodes is not None:
            nodes.map(mappings)
            screen.call("node-try", node.id)
        live = (
            self.access_status is not None
            and self.access_status.problem is None
            and bool(self.access_status.access_method)
        )
        later = "; applies to the next connection" if live else ""
        screen.show_message(f"saved {draft.name} to {short_path(str(store.path))}{later}")

    # Called by the screen

    def open(self, location: Location, ctx: RenderContext) -> None:
        if location.scope != self.location.scope or self._ctx is None:
            self.location, self._ctx = location, ctx
            self._at, self._on_form, self._tested = 0, True, None
            self._edit = LineEdit.of(self.draft.value(FIELDS[0]))
        self.location, self._ctx = location, ctx
        self._show()

    def frame(self, frame: Frame) -> None:
        self._ctx = frame.ctx
        changes = frame.changes
        if changes is None or changes.links or changes.keys:
            self._show()

    def tick(self, now: float) -> bool:
        if self._ctx is None:
            return False
        before = self.report.lines
        self._ctx = replace(self._ctx, now=now)
        self._show()
        return self.report.lines != before

    def adapt(self, shape: Layout) -> None:
        super().adapt(shape)
        self.relayout()
        self.call_after_refresh(self._show)

    def close(self) -> None:
        if self._testing is not None:
            self._testing.cancel()
            self._testing = None

    # Queried by the screen

    @property
    def pane(self) -> str:
        return "form" if self._on_form else "text"

    @property
    def targets(self) -> tuple[Key, ...]:
        return self.location.scope[-1:]

    @property
    def interest(self) -> Interest:
        return Interest(ALWAYS | {Kind.ENGINE})

    def focus_pane(self) -> None:
        (self.form if self._on_form else self.report).focus()

    def footer(self, width: int) -> Line | None:
        if self._on_form:
            return self.mode_footer(width)
        key = self.ui.keymap.key
        hints = [(key("pane.next"), "form"), (key("node.try"), "connect"), (key("node.keys"), "host keys")]
        hints += [(key("shell.node"), "node shell"), (key("reach.save") if width >= 100 else "", "save")]
        return line(" ", titles.keys(*hints, (key("help"), "help"), (key("back"), "back")))

    def act(self, name: str, arguments: Sequence[str]) -> bool:
        if super().act(name, arguments):
            return True
        if name in MOVES:
            self.report.move(MOVES[name])
        elif name in ("next-pane", "previous-pane"):
            self._move(not self._on_form)
        else:
            return False
        return True

    # Keys

    @property
    def modes(self) -> tuple[str, ...]:
        if self.node is None:
            return ()
        return ("reach.form", "reach") if self._on_form else ("reach",)

    @property
    def typing(self) -> bool:
        return self._on_form and self.node is not None

    @property
    def action_handlers(self) -> Mapping[str, Callable[[], object]]:
        return {
            "reach.next": self._next,
            "reach.previous": lambda: self._move(True, max(0, self._at - 1)),
            "reach.down": lambda: self._move(True, min(self._at + 1, len(FIELDS))),
            "reach.enter": self._enter,
            "reach.try": self._start_test,
            "reach.save": self._save,
            "reach.as-saved": self._revert_field,
            "reach.offer": self._apply_suggestion,
            "reach.story-down": lambda: self.report.move("page-down"),
            "reach.story-up": lambda: self.report.move("page-up"),
        }

    def _next(self) -> None:
        if self._field:
            self._move(True, self._at + 1)
        else:
            self._move(False)

    def _enter(self) -> None:
        if self._field:
            self._move(True, self._at + 1)
        else:
            self._save()

    def _revert_field(self) -> None:
        if self._field:
            self._set(self._field, self.saved.value(self._field))

    def after_key(self) -> None:
        self._show()

    def paste(self, text: str) -> bool:
        if not self._on_form or self._field in ("", "sudo", "name"):
            return False
        self._edit = self._edit.insert(text.strip())
        self._set(self._field, self._edit.text)
        self._show()
        return True

    def type_key(self, key: str, character: str | None) -> bool:
        if not self.typing or key == "escape":
            return False
        field = self._field
        if field in ("sudo", "name"):
            if key in ("left", "right", "space"):
                options = SUDO if field == "sudo" else self._names()
                step = -1 if key == "left" else 1
                current = self.draft.value(field)
                at = options.index(current) if current in options else 0
                self._set(field, options[(at + step) % len(options)])
        elif field:
            changed = self._edit.key(key, character)
            if changed is not None:
                self._edit = changed
                self._set(field, changed.text)
        return True

    def _move(self, on_form: bool, at: int | None = None) -> None:
        self._on_form = on_form
        if at is not None:
            self._at = at
            if self._field:
                self._edit = LineEdit.of(self.draft.value(self._field))
        self.focus_pane()
        self._show()
        self.ui.focus_moved()

    # Drawing

    def _show(self) -> None:
        ctx, node = self._ctx, self.node
        if ctx is None or not self.ready:
            return
        left = titles.path(ctx.snapshot, self.location, "reach")
        self.rule.show(left, (), active=not self._on_form)
        if node is None:
            self.report.show([(("The node has left the swarm.", "strong bold"),)])
            self.form.show(())
            self.form_rule.show((("SSH settings", ""),), (), active=False)
            return
        trying = f"testing {node.name} with this draft" if self._testing is not None else ""
        width = max(20, self.report.text_width)
        self.report.show(login_rows(node, self.access_status, self._tested, trying, ctx, width))
        access_status, draft, saved = self.access_status, self.draft, self.saved
        target = access_status.link.target if access_status is not None and access_status.link is not None else None
        if target is None and access_status is not None and access_status.targets:
            target = access_status.targets[0]
        store = self.ui.session.mappings
        form = MappingForm(
            draft,
            saved,
            self._at,
            self._edit,
            self._names(),
            str(store.path) if store is not None else "",
            self._on_form,
            target,
            node.hostname,
            self.ui.keymap.mode_keys.shown("reach.save"),
        )
        rows, starts = form_rows(form, max(30, self.form.text_width))
        self.form.show(rows)
        self._field_starts = starts
        self.form.reveal(min(starts[self._at] + 1, len(rows) - 1))
        self.form.reveal(starts[self._at])
        count = sum(draft.value(field) != saved.value(field) for field in FIELDS)
        note: Line = ((f"draft, {count} changed", ""),) if count else (("unchanged", "muted"),)
        self.form_rule.show(((f"SSH settings of {node.name}", ""),), note, active=self._on_form)

    def on_lines_view_resized(self, message: LinesView.Resized) -> None:
        message.stop()
        self._show()

    def on_lines_view_clicked(self, message: LinesView.Clicked) -> None:
        """Focuses the clicked field."""
        message.stop()
        if message.view is self.form:
            at = sum(start <= message.index for start in self._field_starts) - 1
            self._move(True, max(0, at))
        else:
            self._move(False)
