"""The page that shows a form, such as the one for creating a service.

The list of the form's sections is on the left, and the fields are in the middle. Related information about the cluster
is on the right. The equivalent docker command is at the bottom.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import Protocol

from textual import events
from textual.app import ComposeResult
from textual.geometry import Region
from textual.timer import Timer

from backends.change.cli.words import separate_commands
from backends.change.diagnostic import format_diagnostic
from backends.change.request import Request, render
from backends.change.run.outcome import Outcome, OutcomeState
from backends.model import Key, Kind
from backends.model.api import Interest
from tui.actions.spec import ActionSpec
from tui.forms.drafts import DraftKey, Drafts, StoredDraft, draft_of
from tui.forms.draw import (
    RenderedFields,
    button_row,
    command_rows,
    error_rows,
    field_rows,
    find_rows,
    foot_row,
    help_rows,
    one_section_notes,
    section_index,
    section_rows,
    side_rows,
)
from tui.forms.fields import all_fields, section_of
from tui.forms.keys import HANDLERS, idle_actions, modes, type_key
from tui.forms.lines import wrapped
from tui.forms.merging import reload
from tui.forms.model import Form, new_form
from tui.forms.registry import BY_SUBCOMMAND, form, form_location, split_argument
from tui.forms.spec import FormSpec, FormView
from tui.forms.values import pasted_line
from tui.screens.change.protocol import ChangeUi
from tui.screens.form.create_and_return import ReturnUi, create_missing
from tui.screens.own_keys import OwnKeysPage, OwnKeysUi
from tui.terminal.editor import EditorError, Suspendable, edit_text
from tui.text import hints
from tui.text.ago import clock
from tui.text.span import BLANK, Line, line
from tui.views import tabs
from tui.views.bridge import Frame
from tui.views.details.objects import name_of
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.interest import ALWAYS
from tui.views.tables.registry import TABLES
from tui.widgets.frame.layout import Layout
from tui.widgets.lines import LinesView
from tui.widgets.rule import TitleRule, VLine

#: The form is validated again when objects of these types change. Changes to tasks apply at the next key press.
_VALIDATED_KINDS = frozenset({Kind.SERVICE, Kind.NETWORK, Kind.NODE, Kind.SECRET, Kind.CONFIG, Kind.VOLUME, Kind.IMAGE})
#: Seconds from a key press until the draft is saved.
SAVE_AFTER = 0.5
#: Minimum widths for the right column, and for the list of sections too.
TWO_COLUMN_WIDTH, THREE_COLUMN_WIDTH = 120, 140
#: Minimum height for a blank line below each field.
SPACIOUS_HEIGHT = 38
#: Widths of the list of sections and of the right column. The latter grows on screens wider than 160 columns.
_SECTIONS, _SIDE = 26, 46
_MIN_FIELDS = 80
_RPC = re.compile(r"(?:rpc error: code = \w+ desc = )+")


class FormUi(OwnKeysUi, ChangeUi, ReturnUi, Suspendable, Protocol): ...


class FormPage(OwnKeysPage):
    """Page that shows a form.

    ``location.argument`` is the form's ID, optionally followed by a docker command that prefills the form.
    ``location.scope`` identifies the object being edited, such as a service.

    The input is saved as a draft while the user types, so that it survives a dropped SSH session.
    """

    ui: FormUi
    keeps_input = True

    def __init__(self, location: Location) -> None:
        super().__init__(location)
        self.form: Form | None = None
        self.drafts: dict[DraftKey, Form] = {}
        """The forms that the user has closed without submitting since dnet-tui started, with their input."""
        self.stored = Drafts(None)
        """The unsubmitted form input that is saved on disk."""
        self._key: DraftKey = ("", "", ())
        self._ctx: RenderContext | None = None
        self._restoring: StoredDraft | None = None
        """Unsubmitted input that was read from disk. It is filled into the form once the Docker object being edited has
        loaded.
        """
        self._waiting: Request | None = None
        """A pasted command such as ``docker service update``. Its values are filled into the form once the Docker
        object being edited has loaded.
        """
        self._typed_ahead: list[events.Key] = []
        """Keys for a section whose rows are still loading."""
        self._saving: Timer | None = None
        self._warned = False
        """True once the user was told that drafts cannot be saved."""
        self._side_only = False
        """Whether the side panel is shown instead of the fields, on a narrow screen."""
        self._drawn = RenderedFields((), (), (0, 0))
        self.rule = TitleRule(id="form-title")
        self.sections = LinesView(id="form-sections", margin=0)
        self.fields = LinesView(id="form-fields", margin=0)
        self.side = LinesView(id="form-side", margin=1)
        self.lines = (VLine(id="form-line-left"), VLine(id="form-line-right"))
        self.equal_rule = TitleRule(id="form-equal-rule")
        self.equal = LinesView(id="form-equal", margin=0)
        self._idle: frozenset[str] = frozenset()
        self._networks: frozenset[str] = frozenset()
        self._grown = 0
        """Unused rows that a long command takes from the fields; negative if a short one gives them its own."""
        self.lay_out(lambda width, height: regions(width, height, self._grown))

    def compose(self) -> ComposeResult:
        yield self.rule
        yield self.sections
        yield self.lines[0]
        yield self.fields
        yield self.lines[1]
        yield self.side
        yield self.equal_rule
        yield self.equal

    # Opening and leaving

    def open(self, location: Location, ctx: RenderContext) -> None:
        """Opens the form named in ``location.argument``, and restores any input that the user left unsubmitted."""
        ui, session = self.ui, self.ui.session
        name, filled = split_argument(location)
        # Each section's editor has its own draft, so that it never submits what was abandoned in another.
        section = f" {section_of(form(name), location.field).fields[0].name}" if location.field else ""
        key = (session.endpoint or session.context, name + section, location.scope)
        self._ctx, self.location, self._typed_ahead = ctx, replace(location, argument=name), []
        self.stored = Drafts(session.journal.parent / "drafts" if session.journal is not None else None)
        if key != self._key or self.form is None or filled:
            self.stash_draft()
            self._key = key
            ui.hint("")
            self._load_form(name, ctx)
            if filled:
                self.fill_line(filled)
        if self.form is not None and self.form.opened_field != location.field:
            self.form.opened_field, self.form.entered_list = location.field, ""
            self.form.open_section(location.field or self.form.spec.first or self.form.spec.essentials[0])
        if ui.create_and_return is not None and self.form is not None:
            ui.create_and_return.opened(location, self.form)
        self._show()

    def _load_form(self, name: str, ctx: RenderContext) -> None:
        self._restoring = self._waiting = None
        self._side_only = False
        self.form = draft = self.drafts.pop(self._key, None)
        if draft is not None:
            draft.ctx, draft.keys = ctx, self.ui.keymap.mode_keys
            draft.refresh_suggestions()
            if draft.one_section and not draft.sending:
                draft.ready = False  # keys wait, because the rows may get other numbers
                self.load_data()
            return
        spec = form(name)
        spec = spec.for_cluster(spec, ctx.snapshot)
        self.form = new_form(spec, ctx, self.ui.cluster.engine, self.ui.keymap.mode_keys)
        if self.location.scope:
            self.form.object_name = name_of(ctx.snapshot, self.location.scope[-1])
        self._restoring = self.stored.read(self._key)
        if not self.form.spec.edits:
            self._restore(self.form)
        self.load_data()

    def _restore(self, current: Form) -> None:
        """Fills the form from its saved draft, if there is one.

        Drafts do not store secret values, so the focus moves to the first field that must be entered again.
        """
        draft, self._restoring = self._restoring, None
        if draft is None:
            return
        current.fill(draft.applied_to(current))
        current.draft_since = draft.when
        for name in draft.redacted_fields[:1]:
            current.go(name)

    def load_data(self, *, reload: bool = False) -> None:
        """Starts fetching the data that the form needs from the engine, such as the object being edited."""
        if self.form is not None and self.form.spec.fetch_data is not None:
            self.ui.start_task(self._fetch_data(self.form), "form")
        elif reload:
            self.ui.hint("this form has nothing to reload")

    async def _fetch_data(self, current: Form) -> None:
        fetched = await current.spec.fetched(self.ui.cluster, self.location.scope)
        if current is not self.form:
            return
        first = not current.ready
        reload(current, fetched)
        if fetched.original is not None:
            self._restore(current)
            waiting, self._waiting = self._waiting, None
            if waiting is not None:
                self._fill_edit(current, waiting)
        typed, self._typed_ahead = self._typed_ahead, []
        for event in typed:
            if current.ready and not current.sending:
                self.consume_key(event)
        self._show()
        if first and current.ready and current.spec.editor:
            await self._open_editor(current)

    def frame(self, frame: Frame) -> None:
        """Revalidates the form after cluster changes."""
        self._ctx = frame.ctx
        if self.form is None:
            return
        self.form.ctx = frame.ctx
        changes = frame.changes
        if changes is None or changes.links or (changes.kinds | {key.kind for key in changes.keys}) & _VALIDATED_KINDS:
            self.form.refresh_suggestions()
            self._show()

    def close(self) -> None:
        self.stash_draft()
        if self.ui.create_and_return is not None:
            self.ui.create_and_return.closed()

    def adapt(self, shape: Layout) -> None:
        super().adapt(shape)
        self._show()

    # Drafts

    def stash_draft(self) -> None:
        """Closes the form, keeping any input as a draft that is restored when the form is reopened."""
        self.save_draft()
        if self.form is not None and (self.form.touched or self.form.sending):
            self.form.draft_since = self.form.draft_since or self.form.ctx.now
            self.drafts[self._key] = self.form
            for draft in self.drafts.values():
                draft.set_aside(self.form.ctx)
        self.form = None

    def save_draft(self) -> None:
        """Saves the form's unsent values to disk as a draft, or deletes the draft if nothing was edited."""
        if self._saving is not None:
            self._saving.stop()
            self._saving = None
        current = self.form
        if current is None or self._restoring is not None:
            return
        if not current.touched:
            self.stored.drop(self._key)
            return
        self.stored.write(self._key, draft_of(current, current.draft_since or current.ctx.now))
        if self.stored.problem and not self._warned:
            self._warned = True
            self.ui.hint(f"cannot save the draft: {self.stored.problem}")

    def on_unmount(self) -> None:
        """Saves the form's unsubmitted input as a draft when dnet-tui exits, even if the terminal was closed."""
        self.save_draft()

    @property
    def unsent_warning(self) -> str:
        """Warning shown on quit if the form was edited but not submitted; otherwise empty.

        Also saves the form as a draft. The warning says whether the input is kept or will be lost.
        """
        current = self.form
        if current is None or current.sending or not current.touched:
            return ""
        self.save_draft()
        title = current.spec.title.capitalize()
        if self.stored.problem or self.ui.session.journal is None:
            return f"{title}: not sent; it will be lost if you quit."
        secrets = ", without its secrets" if draft_of(current, 0.0).redacted_fields else ""
        return f"{title}: not sent; kept as a draft{secrets}."

    # Keys

    @property
    def pane(self) -> str:
        return "form"

    @property
    def modes(self) -> tuple[str, ...]:
        if self.form is None:
            return ()
        return (*(("form.checks",) if self._side_only and not self.wide else ()), *modes(self.form))

    @property
    def typing(self) -> bool:
        return self.form is not None

    @property
    def targets(self) -> tuple[Key, ...]:
        return self.location.scope[-1:]

    @property
    def interest(self) -> Interest:
        own = self.form.spec.verb.needs if self.form is not None else frozenset()
        return Interest(_VALIDATED_KINDS | {Kind.TASK} | ALWAYS | own, networks=self._networks)

    def focus_pane(self) -> None:
        self.fields.focus()

    @property
    def action_handlers(self) -> Mapping[str, Callable[[], object]]:
        current = self.form
        if current is None:
            return {}
        return {
            **{name: partial(act, current) for name, act in HANDLERS.items()},
            "form.enter": self.send if current.field is None else partial(HANDLERS["form.enter"], current),
            "form.send": self.send,
            "values.review": self.send,
            "form.offer": lambda: self._hint_unless(current.accept_offer(), "there are no suggestions for this field"),
            "form.error": lambda: self._hint_unless(current.next_error(), "there are no errors"),
            "form.editor": lambda: self.ui.start_task(self._open_editor(current), "editor"),
            "form.copy": self.copy_line,
            "form.text": self.edit_as_text,
            "form.anew": self.start_over,
            "form.read": lambda: self.load_data(reload=True),
            "form.beside": self._toggle_side_only,
            "form.checks-close": self._toggle_side_only,
            "form.side-down": lambda: self._scroll("page-down"),
            "form.side-up": lambda: self._scroll("page-up"),
        }

    @property
    def _loading(self) -> bool:
        current = self.form
        return current is not None and current.one_section and not (current.ready or current.fetched.problem)

    def accepts_action(self, action: ActionSpec) -> bool:
        return not self._loading

    def type_key(self, key: str, character: str | None) -> bool:
        """Passes a key press to the focused field and returns whether it was consumed.

        An open form consumes every key except an ``escape`` that the field does not handle.
        """
        if self.form is None:
            return False
        if self._loading:
            self._typed_ahead.append(events.Key(key, character))
            return True
        return type_key(self.form, key, character) or key != "escape"

    def after_key(self) -> None:
        """Redraws the form after a keypress, and schedules saving the input as a draft.

        If the user has just chosen to create an object that does not exist yet, opens the form for creating it.
        """
        current = self.form
        if current is not None and current.to_create is not None:
            self._create(current)
        self._show()
        if self._saving is None:
            self._saving = self.set_timer(SAVE_AFTER, self.save_draft)

    def _create(self, current: Form) -> None:
        suggestion, current.to_create = current.to_create, None
        assert suggestion is not None

        def created(name: str) -> None:
            if self.form is current:
                current.accept_created(suggestion, name)
                self._show()

        assert current.field is not None
        create_missing(self.ui, Kind(current.field.source), suggestion.creates, created)

    def footer(self, width: int) -> Line | None:
        current = self.form
        if current is None:
            return None
        verb = current.spec.button.lower().split()[0]
        without = {"form.beside"} if self.wide else {"form.section", "form.error"}
        if current.one_section:
            without = {"form.next", "form.section", "form.error", "form.beside", "form.about"}
            without |= {"form.offer" if current.picking or current.field is None else "form.send"}
        leave = "" if current.search is not None or "values.opened" in self.modes else "leave"
        leave = "back" if leave and current.entered_list else leave
        return self.mode_footer(width, labels={"form.send": verb}, without=self._idle | without, leave=leave)

    def _toggle_side_only(self) -> None:
        self._side_only = not self._side_only

    def _scroll(self, step: str) -> None:
        (self.side if self.wide or self._side_only else self.fields).move(step)

    async def _open_editor(self, current: Form) -> None:
        field = current.text_field
        if field is None:
            self.ui.hint("this form has no multi-line text field")
            return
        text = current.view.text(field.name).encode("utf-8", "surrogateescape")
        name, secret = current.view.text(current.spec.essentials[0]), field.is_masked
        try:
            edited = await edit_text(self.ui, text, name, secret=secret)
        except EditorError as error:
            self.ui.show_message(str(error), bad=True)
            return
        if edited == text:
            self.ui.hint("the text is unchanged")
            return
        current.set(field.name, (edited.decode("utf-8", "surrogateescape"),))
        current.go(current.spec.essentials[0] if secret else field.name)  # the mask would hide a stray key
        self.after_key()

    # Docker commands

    def paste(self, text: str) -> bool:
        """Handles pasted text. A Docker command fills in the form; other text goes into the focused field.

        If the form's search box is open, text that is not a command goes there instead. If a multi-line field has the
        focus, it takes any text as it is, even a Docker command.
        """
        current = self.form
        if current is None:
            return False
        in_text = current.field is not None and current.field.spec.lines
        if values := current.spec.pasted(text):
            current.fill({**current.values, **values})
            self._hint_undo("filled in from the pasted text")
        elif (in_text and current.search is None) or not self.fill_line(text):
            if current.search is not None:
                current.search = current.search.insert(text)
            else:
                current.paste(text)
        self._show()
        return True

    def fill_line(self, text: str) -> bool:
        """Fills this form from a pasted docker command. Returns ``False`` if ``text`` is not a docker command.

        If the command belongs to a different form, that form is opened instead.
        """
        current, ui = self.form, self.ui
        text = ui.session.unaddressed(text)
        pasted = pasted_line(text, current.environment if current is not None else None)
        if current is None or pasted is None:
            return False
        request = pasted.request
        commands = separate_commands(text)
        if isinstance(commands, tuple) and len(commands) > 1:
            refused = f"A form takes one command, not {len(commands)}; use the command line to run several."
            ui.edit_command(text, refused=refused)
        elif request is None:
            ui.show_message(format_diagnostic(pasted.errors[0]), bad=True)
        elif self._fill_edit(current, request):
            pass
        elif pasted.words == current.spec.verb.words and not current.spec.edits:
            current.fill_request(request)
            self._hint_undo("filled in from the command")
        elif (name := BY_SUBCOMMAND.get(pasted.words)) is None:
            command = " ".join(("docker", *pasted.words) if request.is_docker else pasted.words)
            ui.show_message(f"{command} has no form: press ':' and paste it on the command line.", bad=True)
        else:
            key_of = form(name).key_of
            key = key_of(request, ui.cluster.snapshot) if key_of is not None else None
            if key is None and key_of is not None:
                ui.show_message(f"{request.arguments[0]} does not exist.", bad=True)
            else:
                ui.go(form_location(name, key, render(request)))
        return True

    def _fill_edit(self, current: Form, request: Request) -> bool:
        """Fills an edit form with the values from a command such as ``docker service update``.

        If the edited object is still loading, the form is filled once it has loaded. Returns ``False`` if the form does
        not edit the object that the command names.
        """
        edit = current.spec.edit
        if edit is None or edit.fill is None or edit.key_of is None:
            return False
        key = edit.key_of(request, current.ctx.snapshot)
        if key is None or key not in self.location.scope:
            return False
        if current.fetched.original is None:
            self._waiting = request
            return True
        values = edit.fill(current.view, request)
        if isinstance(values, str):
            self.ui.show_message(values, bad=True)
        else:
            current.fill(values)
            self._hint_undo("filled in from the command")
        return True

    def _hint_undo(self, what: str) -> None:
        self.ui.hint(f"{what}; {self.ui.keymap.key('form.as-read')} to undo")

    def copy_line(self) -> None:
        """Copies the equivalent Docker command."""
        text = self.form.validation.line if self.form is not None else ""
        if text:
            self.ui.copy(text, "the docker command", command=True)
        else:
            self.ui.hint("there is no docker command yet")

    def edit_as_text(self) -> None:
        """Opens the ``:`` prompt, prefilled with the docker command that this form would run."""
        if self.form is not None and self.form.validation.line:
            self.ui.edit_command(self.form.validation.line)

    def start_over(self) -> None:
        current = self.form
        if current is not None:
            current.fill(current.initial_values)
            first = current.opened_field or current.entered_list or current.spec.essentials[0]
            current.go(first, 0 if current.one_section else -1)
            current.draft_since = 0.0
            self._hint_undo("form reset")

    # Sending

    def send(self) -> None:
        """Submits the form or, if it is invalid, focuses the first field with an error."""
        current, ui = self.form, self.ui
        if current is None or current.sending:
            return
        validation, spec = current.validation, current.spec
        current.refused = None
        if validation.missing:
            current.go(validation.missing[0])
            ui.hint(f"{all_fields(spec)[validation.missing[0]].label} is required")
        elif validation.errors:
            if not current.next_error():
                ui.show_message(validation.errors[0].message, bad=True)
        elif validation.request is None or (spec.edits and not current.touched):
            ui.hint("there are no changes")
        else:
            from tui.screens.change.flow import ChangeCallbacks  # imported late, so that forms open faster

            current.sending, current.asking = True, False
            original = current.fetched.original
            ui.parts.change_flow.request(
                validation.request,
                self.location.scope if spec.edits else (),
                node=spec.engine.node(validation.view),
                read=original.spec if original is not None else None,
                # In one section, Enter may have been meant to end the row. A draft may hold forgotten edits.
                confirm=current.one_section or (spec.edits and bool(current.draft_since)),
                on=ChangeCallbacks(
                    refused=partial(self._refused, current),
                    done=partial(self._done, current),
                    started=partial(self._done, current, Outcome(validation.request, OutcomeState.DONE, "started")),
                    conflict=partial(self._conflict, current),
                    asking=partial(self._asking, current),
                    cancelled=partial(self._cancelled, current),
                    ended=partial(self._ended, validation.view, self.location.scope),
                ),
            )

    def _ended(self, view: FormView, scope: tuple[Key, ...]) -> None:
        """Starts the form's follow-up docker command, if it has one, after the form's main command has completed.

        An example is removing the old secret after it was replaced (see ``FormSpec.follow_up``).
        """
        following = view.spec.follow_up(view)
        if following is not None:
            self.ui.parts.change_flow.request(following, scope)

    def _asking(self, current: Form, asking: bool) -> None:
        current.asking = asking
        self._show()

    def _cancelled(self, current: Form) -> None:
        current.sending = False
        self._show()

    def _refused(self, current: Form, message: str, flag: str, original: str) -> None:
        """Shows why the form's docker command was rejected, next to the field for ``flag``.

        ``original`` is the engine's own error text. It is shown too, unless ``message`` already contains it.
        """
        current.sending = False
        bare = _RPC.sub("", original).strip().rstrip(".").lower()
        engine = f"engine error: {original}" if original and bare not in message.lower() else ""
        current.refuse(message, flag, engine)
        if self.form is not current:
            self.ui.show_message(f"{message} The form is kept as a draft.", bad=True)
            return
        if current.refused is None or not current.refused.flag:
            self.ui.show_message(f"{message} {engine}".strip(), bad=True)
        self._show()

    def _conflict(self, current: Form, outcome: Outcome) -> None:
        from tui.screens.form.conflict import resolve  # seldom needed

        def send() -> None:
            if self.form is current:
                self._show()
                self.send()

        current.sending = False
        self._show()
        resolve(self.ui, current, outcome, self.form is current, send)

    def _done(self, current: Form, outcome: Outcome) -> None:
        """Called when the engine has accepted the form's command, or its procedure has started.

        Deletes the form's saved draft, and opens the new or edited object.
        """
        current.sending = False
        for key in [key for key, draft in self.drafts.items() if draft is current]:
            del self.drafts[key]
            self.stored.drop(key)
        if self.form is not current:
            return
        spec, ui, flow = current.spec, self.ui, self.ui.create_and_return
        location = spec.done(current.view, outcome) if spec.done else _list_with(spec, self.location, outcome)
        if spec.edits and (came := ui.nav.parent()) and (came.view, came.cursor) == (location.view, location.cursor):
            location = came  # with its filter and order
        self.form = None
        self.stored.drop(self._key)
        if flow is not None and flow.form is not current:
            flow = None
        if flow is not None and flow.draft:
            current.fill(flow.draft, undo=False)
            self.drafts[self._key] = current
        if self.display and (flow is None or not flow.finished(outcome)):
            ui.go(location, replace=True)

    # Drawing

    @property
    def wide(self) -> bool:
        """Whether the side panel fits beside the fields."""
        return self.size.width >= TWO_COLUMN_WIDTH

    @property
    def _lists_sections(self) -> bool:
        return self.size.width >= THREE_COLUMN_WIDTH

    def _show(self) -> None:
        ctx, current = self._ctx, self.form
        if ctx is None or current is None or not self.ready or not self.size.width:
            return
        with self.app.batch_update():
            self._show_title(current, ctx)
            self._show_fields(current)
            if self._lists_sections:
                self.sections.show(section_rows(current, _SECTIONS, regions(*self.size)["form-sections"].height))
            if self.wide:
                self._show_side(current, self.side)
            self._show_command(current)
        self._idle = idle_actions(current)
        if (networks := current.spec.networks(current.view)) != self._networks:
            self._networks = networks
            self.ui.subscriptions.watch_soon()
        self.ui.redraw_footer()

    def _key_of(self, name: str) -> str:
        return self.ui.keymap.mode_keys.shown(f"form.{name}")

    def _show_title(self, current: Form, ctx: RenderContext) -> None:
        spec, since = current.spec, current.draft_since
        steps = [current.object_name, spec.title]
        if self._lists_sections:
            steps.insert(0, tabs.title(spec.view))
            note = f"draft from {clock(since, ctx.now)}  {self._key_of('anew')} discard   " if since else ""
            right = line((note, "accent"), "leaving keeps a draft")
        else:
            steps.append(current.group.title)
            note = f"draft  {self._key_of('anew')} discard   " if since else ""
            pages = len(current.groups)
            place = f"{current.page + 1} of {pages}   " * (len(" › ".join(steps) + note) + 26 <= self.size.width)
            number = f"{place}{self._key_of('section')} next" if pages > 1 and not current.one_section else ""
            right = line((note, "accent"), number) if note or number else ()
        *path, last = filter(None, steps)
        left = line(*(part for step in path for part in ((step, "muted"), (" › ", "line"))), last)
        self.rule.show(left, right, active=True)

    def _show_fields(self, current: Form) -> None:
        cells = max(30, self.fields.size.width - 2)
        if self._side_only and not self.wide:
            self._show_side(current, self.fields)
        elif current.search is not None:
            rows, at = find_rows(current, cells)
            self.fields.show(rows)
            self.fields.reveal(at)
        else:
            self._drawn = drawn = field_rows(current, cells, roomy=self.size.height >= SPACIOUS_HEIGHT)
            gap = [BLANK] if drawn.lines[-1] else []
            self.fields.show([*drawn.lines, *gap, *_foot(current, cells, self._lists_sections)])
            self.fields.reveal(drawn.focus_range[1])
            self.fields.reveal(drawn.focus_range[0])

    def _show_side(self, current: Form, view: LinesView) -> None:
        cells = max(20, view.size.width - 4)
        rows: list[Line] = [BLANK] if self.wide else []
        rows += side_rows(current, cells)
        field = current.field
        if field is not None:
            errors = [] if self.wide else error_rows(current, field, cells)
            rows += [BLANK, ((field.label, "strong bold"),), *errors, *help_rows(current, field, cells)]
        view.show(rows if self.wide else [line(" ", row) for row in rows])

    def _show_command(self, current: Form) -> None:
        width, height = self.size
        areas = regions(width, height)
        keys = hints.keys((self._key_of("copy"), "copy"), (self._key_of("text"), "edit as text"))
        keys = keys if current.validation.line else ()
        junctions = {areas[rule.id].x: "┴" for rule in self.lines if rule.id in areas}
        self.equal_rule.show((("Equivalent command", "strong bold"),), keys, active=False, junctions=junctions)
        room = areas["form-equal"].height - 1
        used = max(len(view.lines) for view in (self.sections, self.fields, self.side) if view.id in areas)
        free = areas["form-fields"].height - used
        rows = [line("  ", row) for row in command_rows(current, max(20, width - 3) - 2, room + max(0, free))]
        rows += [BLANK] * (room + min(0, free) - len(rows))
        if (grown := len(rows) - room) != self._grown:
            self._grown = grown
            self.relayout()
        self.equal.show([*rows, button_row(current, self.ui.session.mark, width)])

    def on_lines_view_resized(self, message: LinesView.Resized) -> None:
        message.stop()
        self._show()

    def on_lines_view_clicked(self, message: LinesView.Clicked) -> None:
        """Handles a click in the form: opens a section, focuses a field, or submits the form."""
        message.stop()
        current = self.form
        if current is None:
            return
        if message.view is self.sections:
            current.open_page(message.index - 1)
        elif message.view is self.equal and message.index == len(self.equal.lines) - 1:
            current.focus(len(current.group.fields))
            self.send()
        elif message.view is self.fields and current.search is None:
            target = next((s for s in reversed(self._drawn.positions) if s.line <= message.index), None)
            if target is not None:
                current.focus(target.at, target.row)
        self._show()


def _list_with(spec: FormSpec, location: Location, outcome: Outcome) -> Location:
    """Returns the list view to open after a form is submitted, with the cursor on the new or edited object."""
    kind = TABLES[spec.view].kind
    created = Key(kind, outcome.ids[0]) if outcome.ids and kind is not None else None
    return Location(spec.view, cursor=location.scope[-1] if spec.edits and location.scope else created)


def _foot(current: Form, cells: int, lists_sections: bool) -> list[Line]:
    """Renders the notes below the fields of a form's first page, such as ``* required``."""
    if current.one_section:
        return one_section_notes(current, cells)
    if current.page and not current.only_changed:
        return []
    original = current.fetched.original
    note = current.fetched.note or (original.note if original is not None else "")
    indexed = current.spec.edits and not lists_sections and len(current.groups) > 2
    return [
        *(section_index(current, cells) if indexed else [foot_row(current)]),
        *wrapped(note, cells - 1, "faint", indent=1),
    ]


def regions(width: int, height: int, grown: int = 0) -> dict[str, Region]:
    """Returns the screen region of each widget on the form page, by widget ID.

    A wide page has three columns: sections, fields and a side panel. A narrower one drops the sections, then the side
    panel. The equivalent docker command, with ``grown`` extra rows, and the submit button are at the bottom.
    """
    foot = grown + (7 if height >= SPACIOUS_HEIGHT else 5 if height >= 16 else 3)
    body = max(1, height - foot - 1)
    equal = {
        "form-title": Region(0, 0, width, 1),
        "form-equal-rule": Region(0, height - foot, width, 1),
        "form-equal": Region(0, height - foot + 1, width, foot - 1),
    }
    if width < TWO_COLUMN_WIDTH:
        return {**equal, "form-fields": Region(0, 1, width, body)}
    left = _SECTIONS + 1 if width >= THREE_COLUMN_WIDTH else 0
    side = min(64, _SIDE + max(0, width - 160) // 2, width - left - _MIN_FIELDS - 1)
    sections = {"form-sections": Region(0, 1, _SECTIONS, body), "form-line-left": Region(_SECTIONS, 1, 1, body)}
    return {
        **equal,
        **(sections if left else {}),
        "form-fields": Region(left, 1, width - left - side - 1, body),
        "form-line-right": Region(width - side - 1, 1, 1, body),
        "form-side": Region(width - side, 1, side, body),
    }
