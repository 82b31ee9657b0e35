"""The page for editing, testing and saving the SSH settings of one node."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from textual.app import ComposeResult
from textual.geometry import Region

from backends.model import Key, Kind, Node
from backends.model.access.status import NodeAccessStatus
from backends.model.access.target import NodeMapping
from backends.model.api import Interest
from backends.nodes.cluster_api import Nodes
from backends.util.errors import SuggestedAction
from backends.util.folders import abbreviate as short_path
from tui.config.saving import ConfigWriteError
from tui.forms import ssh
from tui.forms.draw import RenderedFields, field_rows
from tui.forms.fields import InputType
from tui.forms.keys import type_key
from tui.forms.model import Form, new_form
from tui.screens.own_keys import OwnKeysPage
from tui.screens.tasks import TaskSlot
from tui.text import hints
from tui.text.span import Line, line
from tui.views.bridge import Frame
from tui.views.details.machines.access import login_rows, target_of
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.interest import ALWAYS
from tui.widgets.frame import titles
from tui.widgets.frame.layout import Layout
from tui.widgets.lines import LinesView
from tui.widgets.rule import TitleRule, VLine
from tui.widgets.scrolling import MOVES

#: Minimum width for showing the form beside the connection report.
SIDE_BY_SIDE_WIDTH = 120
#: Height of the form when it is above the connection report: the fields, one line of help and the button.
FORM_ROWS = 11
#: Minimum height of the form for showing the help of every field.
_ROOMY_ROWS = 36


class SshSettingsPage(OwnKeysPage):
    """Form for the SSH settings of the selected node. Unsaved edits are kept until dnet-tui exits."""

    def __init__(self, location: Location) -> None:
        super().__init__(location)
        self.rule = TitleRule(id="report-rule")
        self.report = LinesView(id="report")
        self.line = VLine(id="reach-line")
        self.form_rule = TitleRule(id="form-rule")
        self.fields = LinesView(id="form", margin=0)
        self.lay_out(self.regions)
        self._drawn = RenderedFields((), (), (0, 0))
        self._ctx: RenderContext | None = None
        self._forms: dict[str, Form] = {}
        """The form of each node that has been shown, by node ID."""
        self._on_form = True
        self._testing = TaskSlot()
        self._tested: NodeAccessStatus | None = None

    def compose(self) -> ComposeResult:
        yield from (self.rule, self.report, self.line, self.form_rule, self.fields)

    def regions(self, width: int, height: int) -> dict[str, Region]:
        """Returns the pane positions.

        The SSH settings form is beside the node's SSH connection status if there is room, otherwise above it.
        """
        if width >= SIDE_BY_SIDE_WIDTH:
            right = min(80, max(60, width * 9 // 20))
            left = width - right - 1
            self.line.show({0: "┬"})
            return {
                "report-rule": Region(0, 0, left, 1),
                "report": Region(0, 1, left, height - 1),
                "reach-line": Region(left, 0, 1, height),
                "form-rule": Region(left + 1, 0, right, 1),
                "form": Region(left + 1, 1, right, height - 1),
            }
        form = max(3, min(max(FORM_ROWS, height // 2), height - 5))
        return {
            "form-rule": Region(0, 0, width, 1),
            "form": Region(0, 1, width, form),
            "report-rule": Region(0, 1 + form, width, 1),
            "report": Region(0, 2 + form, width, max(0, height - form - 2)),
        }

    # The node and its form

    @property
    def node(self) -> Node | None:
        """The node whose SSH settings are shown, or ``None`` if it is no longer in the swarm."""
        key = self.location.scope[-1] if self.location.scope else None
        return self._ctx.snapshot.nodes.get(key.id) if key is not None and self._ctx is not None else None

    @property
    def access_status(self) -> NodeAccessStatus | None:
        node = self.node
        return self._ctx.access_status.get(node.id) if node is not None and self._ctx is not None else None

    @property
    def form(self) -> Form:
        """The SSH settings form for the selected node. Must not be accessed if that node has left the swarm."""
        node, ctx = self.node, self._ctx
        assert node is not None
        assert ctx is not None
        if node.id not in self._forms:
            self._forms[node.id] = new_form(ssh.SPEC, ctx, self.ui.cluster.engine, self.ui.keymap.mode_keys)
            self._load(node)
        return self._forms[node.id]

    def _load(self, node: Node, *, keep_edits: bool = True) -> None:
        """Reloads the node's saved SSH settings into the form. If ``keep_edits`` is false, unsaved edits are discarded.

        Saving another node's form can change this node's settings too. Settings saved for a name pattern, such as
        ``worker-*``, apply to every matching node.
        """
        form, store = self.form, self.ui.session.mappings
        edited = keep_edits and form.touched
        form.fetched = ssh.form_data(node, store.all() if store is not None else {}, target_of(self.access_status))
        if form.touched and not edited:
            form.fill(form.saved, undo=False)

    # Testing and saving

    def _is_valid(self) -> bool:
        """Returns whether the form is valid. If not, focuses the first invalid field and shows its error."""
        errors = self.form.validation.errors
        if errors:
            self.form.go(errors[0].flag)
            self._focus(on_form=True)
            self.ui.show_message(errors[0].message, bad=True)
        return not errors

    def _start_test(self) -> None:
        node, nodes = self.node, self.ui.cluster.nodes
        if node is None or nodes is None or not self._is_valid():
            return
        self.ui.prompts.expect_login(node.id)
        self._tested = None
        candidate = NodeMapping(**ssh.entry(self.form.view))
        self._testing.replace(self.ui.start_task(self._test(nodes, node, candidate), "test"))

    async def _test(self, nodes: Nodes, node: Node, candidate: NodeMapping) -> None:
        try:
            self._tested = await nodes.test(node.id, candidate)
        finally:
            self.ui.prompts.done(node.id)
            if self.is_mounted:
                self._show()

    def _apply_suggestion(self) -> None:
        tested = (self._tested or self.access_status) if self.node is not None else None
        suggestion = tested.problem.suggestion if tested is not None and tested.problem is not None else None
        if suggestion and suggestion.action is SuggestedAction.JOIN_GROUP:  # sudo gives the same access
            self.form.set("sudo", ("yes",))
        else:
            self.ui.hint("no suggestion")

    def _save(self) -> None:
        node, ui, store = self.node, self.ui, self.ui.session.mappings
        if node is None or store is None:
            ui.show_message("This session has no configuration file to save to.", bad=True)
            return
        if not self._is_valid():
            return
        if not self.form.touched:
            ui.hint("no changes")
            return
        name, values = ssh.entry_name(self.form.view), ssh.entry(self.form.view)
        try:
            mappings = store.save(name, NodeMapping(**values), values)
        except ConfigWriteError as error:
            ui.show_message(str(error), bad=True)
            return
        self._load(node, keep_edits=False)
        if ui.cluster.nodes is not None:
            ui.cluster.nodes.map(mappings)
            ui.call("node-try", node.id)
        status = self.access_status
        live = status is not None and status.problem is None and bool(status.access_method)
        later = "; applies to the next connection" if live else ""
        ui.show_message(f"saved {name} to {short_path(str(store.path))}{later}")

    # Called by the screen

    def open(self, location: Location, ctx: RenderContext) -> None:
        if location.scope != self.location.scope:
            self._on_form, self._tested = True, None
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
        self._testing.cancel()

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
        (self.fields if self._on_form else self.report).focus()

    def footer(self, width: int) -> Line | None:
        if self._on_form:
            return self.mode_footer(width)
        key = self.ui.keymap.key
        pairs = [(key("pane.next"), "form"), (key("node.try"), "connect"), (key("node.keys"), "host keys")]
        pairs += [(key("shell.node"), "node shell"), (key("reach.save") if width >= 100 else "", "save")]
        return line(" ", hints.keys(*pairs, (key("help"), "help"), (key("back"), "back")))

    def act(self, name: str, arguments: Sequence[str]) -> bool:
        if name in MOVES:
            self.report.move(MOVES[name])
        elif name in ("next-pane", "previous-pane"):
            self._focus(on_form=not self._on_form)
        else:
            return super().act(name, arguments)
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
            "reach.next": lambda: self._step(1) if self.form.field else self._focus(on_form=False),
            "reach.previous": lambda: self._step(-1),
            "reach.down": lambda: self._step(1),
            "reach.enter": lambda: self._step(1) if self.form.field else self._save(),
            "reach.try": self._start_test,
            "reach.save": self._save,
            "reach.as-saved": lambda: self.form.reset_field(),
            "reach.offer": self._apply_suggestion,
            "reach.story-down": lambda: self.report.move("page-down"),
            "reach.story-up": lambda: self.report.move("page-up"),
        }

    def after_key(self) -> None:
        self._show()

    def paste(self, text: str) -> bool:
        field = self.form.field if self.typing else None
        if field is None or field.input_type is not InputType.TEXT:
            return False
        self.form.paste(text.strip())
        self._show()
        return True

    def type_key(self, key: str, character: str | None) -> bool:
        return self.typing and (type_key(self.form, key, character) or key != "escape")

    def _step(self, by: int) -> None:
        self.form.focus(self.form.at + by)

    def _focus(self, *, on_form: bool) -> None:
        self._on_form = on_form
        self.focus_pane()
        self._show()
        self.ui.redraw_footer()

    # Drawing

    def _show(self) -> None:
        ctx, node = self._ctx, self.node
        if ctx is None or not self.ready:
            return
        self.rule.show(titles.path(ctx.snapshot, self.location, "reach"), (), active=not self._on_form)
        if node is None:
            self.report.show([(("The node has left the swarm.", "strong bold"),)])
            self.fields.show(())
            self.form_rule.show((("SSH settings", ""),), (), active=False)
            return
        trying = f"testing {node.name} with the form's settings" if self._testing.running else ""
        self.report.show(login_rows(node, self.access_status, self._tested, trying, ctx, self.report.text_width))
        self._load(node)
        form, store, target = self.form, self.ui.session.mappings, target_of(self.access_status)
        cells = max(30, self.fields.text_width - 1)
        self._drawn = field_rows(form, cells, roomy=self.fields.size.height >= _ROOMY_ROWS, focused=self._on_form)
        path, host = str(store.path) if store is not None else "", target.host if target else node.hostname
        self.fields.show(ssh.page_rows(form, self._drawn, path, host, cells, focused=self._on_form))
        if self._on_form and self.fields.size.height:  # a hidden page has no size yet
            for row in reversed(self._drawn.focus_range) if form.field else (len(self._drawn.lines),):
                self.fields.reveal(row)
        count = sum(map(form.changed, ssh.SPEC.essentials))
        note: Line = ((f"draft, {count} changed", ""),) if count else (("unchanged", "muted"),)
        self.form_rule.show(((f"SSH settings of {node.name}", ""),), note, active=self._on_form)

    def on_lines_view_resized(self, message: LinesView.Resized) -> None:
        message.stop()
        self._show()

    def on_lines_view_clicked(self, message: LinesView.Clicked) -> None:
        """Focuses the clicked pane, and the clicked field or button."""
        message.stop()
        if message.view is self.fields and self.node is not None:
            above = sum(position.line <= message.index for position in self._drawn.positions)
            self.form.focus(above if message.index >= len(self._drawn.lines) else above - 1)
        self._focus(on_form=message.view is self.fields)
