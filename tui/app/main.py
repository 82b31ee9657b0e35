"""The app's only Textual screen. It lays out the widgets, and routes key presses to the cluster that is being shown."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import events
from textual.app import ComposeResult
from textual.widget import Widget

from backends.util import own_container
from backends.util.keys import TYPING
from tui.actions.keys.input_guard import InputGuard
from tui.actions.keys.keymap import Keymap
from tui.actions.keys.modes import is_typed
from tui.actions.keys.names import display
from tui.actions.keys.remapped import remapped
from tui.app.chrome import Chrome
from tui.app.toast import StatusMessage, Toast
from tui.terminal.textual_internals.base import SteadyScreen, wait_until_mounted
from tui.terminal.textual_internals.painting import paint_now
from tui.views.catalog import VIEWS
from tui.views.locations import Location
from tui.widgets.bar import Bar
from tui.widgets.frame.layout import DETAIL_SIZES, layout

if TYPE_CHECKING:
    from tui.app.app import DnetApp
    from tui.app.workspace import Workspace
    from tui.widgets.handle import Handle

#: Actions whose global keys also work while a dialog or a prompt has the focus.
_ABOVE_DIALOGS = ("quit", "cluster.next")


class MainScreen(SteadyScreen):
    """The app's only screen. Holds the header, tab bar, footer and pop-up messages, and the widgets of every open
    cluster.
    """

    BLANK = True
    DEFAULT_CSS = """
    MainScreen { layout: vertical; layers: base over toast; overflow: hidden; }
    MainScreen > Bar { height: 1; }
    """

    def __init__(self, app: DnetApp, keymap: Keymap) -> None:
        super().__init__()
        self.dnet = app
        self.keymap = keymap
        self.remapped = remapped(keymap)
        """Labels of the keys that the user has remapped, for texts that mention those keys."""
        self.input_guard = InputGuard()
        self.chrome = Chrome(app, StatusMessage(self))
        self.toast = Toast(self)
        self.detail_size = DETAIL_SIZES[0]
        self.pane_layout = layout(80, 24)
        self._reshaped = (0, 0, "")
        self.config_missing = own_container.config_missing()
        """True if dnet-tui runs in a container without the user's configuration, and the user has not yet agreed to
        make changes anyway.
        """
        self.typed_blind = False
        """Whether the keys being handled were typed during startup, before the user could see the list that they would
        act on.
        """

    @property
    def workspace(self) -> Workspace:
        return self.dnet.workspace

    # Layout

    def compose(self) -> ComposeResult:
        yield self.chrome.context_bar
        yield self.chrome.tab_bar
        yield self.workspace.pages
        yield self.chrome.footer_bar
        yield from self.workspace.overlays
        yield self.chrome.status
        yield self.toast

    def on_mount(self) -> None:
        self._reshape()
        self.call_later(self.dnet.clusters.screen_mounted)

    def on_resize(self) -> None:
        self._reshape()

    def resize_detail(self, size: str = "") -> None:
        """Sets the detail pane's size; without ``size``, cycles through normal, enlarged and hidden."""
        self.detail_size = size or DETAIL_SIZES[(DETAIL_SIZES.index(self.detail_size) + 1) % len(DETAIL_SIZES)]
        self._reshape()

    def _reshape(self) -> None:
        width, height = self.size
        if self._reshaped == (width, height, self.detail_size):
            return
        self._reshaped = (width, height, self.detail_size)
        self.pane_layout = layout(width, height, self.detail_size)
        self.show_bars(True)
        self.workspace.fit()
        self.toast.fit()
        self.chrome.status.fit()

    def show_bars(self, shown: bool) -> None:
        """Shows or hides the header and the tab bar. They are hidden while a shell or log pane fills the screen.

        The tab bar also stays hidden if the screen has too few rows for it.
        """
        self.chrome.context_bar.display = shown
        self.chrome.tab_bar.display = shown and self.pane_layout.tabs

    def set_focus(self, widget: Widget | None, scroll_visible: bool = True, from_app_focus: bool = False) -> None:
        """Focuses a widget, unless it is outside the page that currently receives key presses.

        This keeps a hidden cluster or another pane from stealing the focus.
        """
        workspace = self.workspace
        if widget is None or (workspace.page if workspace.has_dock else workspace.pages) in widget.ancestors:
            super().set_focus(widget, scroll_visible, from_app_focus)

    def focus_pane_at(self, x: int, y: int) -> None:
        """Moves the keyboard focus to the main page, shell or log pane under the mouse, unless a dialog is active."""
        if not self.workspace.dialog.region.contains(x, y):
            self.workspace.dialog.close_menu()
        if self.workspace.has_dock and not self.workspace.overlay_takes_keys:
            self.workspace.parts.dock.mouse_down(x, y)

    def on_click(self, event: events.Click) -> None:
        """Opens the action menu on a right click, once the page has selected the clicked row."""
        if event.button == 3 and self.workspace.page.region.contains(event.screen_x, event.screen_y):
            self.call_after_refresh(self._open_menu)

    def _open_menu(self) -> None:
        if not self.workspace.overlay_has_keys and self.workspace.shell_with_keys is None:
            self.workspace.call("palette")

    def on_handle_dragged(self, message: Handle.Dragged) -> None:
        self.workspace.parts.dock.dragged(message.handle, message.x, message.y)

    # Keys

    async def on_event(self, event: events.Event) -> None:
        """Dispatches a Textual event.

        A key press or paste is held until the current page is mounted, since the previous key may have just opened that
        page. Once the input has been handled, the screen is repainted immediately.
        """
        typed = isinstance(event, (events.Key, events.Paste))
        if typed:
            await wait_until_mounted(self.workspace.pages)
            await wait_until_mounted(self.workspace.page)
        await super().on_event(event)
        if typed:
            self.update_raw_keys()
            paint_now(self)
            TYPING.on_key_drawn()

    def update_raw_keys(self) -> None:
        """Turns off Textual's key parsing while a shell has the focus, so that the shell gets its input unchanged."""
        self.dnet.capture_keys(self.keymap.prefix if self.workspace.shell_with_keys is not None else None)

    def on_key(self, event: events.Key) -> None:
        """Routes a key to the open prompt, dialog, input or page, or else to the keymap."""
        event.stop()
        event.prevent_default()
        workspace, guard, keymap = self.workspace, self.input_guard, self.keymap
        if self._to_shell(event):
            return
        if not workspace.typed_ahead.active:
            event.key = keymap.meaning(event.key)  # a field still gets ``event.character``
        key = event.key
        if key == "escape" and self.toast.text and self._escape_discards_input():
            self.toast.hide()
            return
        accepted = guard.accepts(event)
        if guard.is_rest_of_answer():
            return
        if guard.is_late_eof() and not workspace.typed_ahead.active:
            workspace.hint("^d ignored: pressed just after the shell or editor exited")
            return
        self.toast.dismiss_on_input(event)
        workspace.prompts.set_origin()
        if keymap.is_global(key) and any(keymap.is_bound_to(key, action) for action in _ABOVE_DIALOGS):
            workspace.press(key)
        elif workspace.typed_ahead.active and not (accepted and workspace.input_has_focus):
            if key not in ("escape", "ctrl+c") or not workspace.shells.cancel():
                workspace.typed_ahead.key(event)
        elif not accepted and key not in ("escape", "ctrl+c"):
            workspace.hint("key ignored in case it was accidental: wait a moment, then press it again")
        elif keymap.is_bound_to(key, "suspend") and not is_typed(key) and not workspace.page.modes:
            workspace.call("suspend")  # also from a dialog, an input or the dock's menu
        elif workspace.in_dock_menu:
            workspace.parts.dock.menu_key(event)
        elif key == "ctrl+c" and not workspace.overlay_has_keys:
            workspace.hint(keymap.quit_hint(typing=workspace.page.typing or workspace.filter_input.active))
        elif not (any(target.key(event) for target in workspace.inputs) or workspace.page.consume_key(event)):
            view, message = workspace.nav.location.view, self.chrome.status.line
            workspace.press(key)
            if message and message is self.chrome.status.line and view != workspace.nav.location.view:
                self.chrome.status.announce()  # it was about the previous page

    def _to_shell(self, event: events.Key | events.Paste) -> bool:
        """Sends a key press or paste to the shell that has the focus, if any. Returns whether it was consumed."""
        workspace, terminal = self.workspace, self.workspace.shell_with_keys
        if terminal is None:
            # Drop unparsed keys: they were typed for a shell that has since lost the focus, e.g. by a click.
            return isinstance(event, events.Key) and event.key == "raw" and not workspace.typed_ahead.active
        self.toast.dismiss_on_input(event)
        if isinstance(event, events.Key) and self.keymap.is_prefix(event.key):
            workspace.parts.dock.act("prefix")
        else:
            terminal.type(event)
        return True

    def _escape_discards_input(self) -> bool:
        """Returns whether ``esc`` would discard text that the user has typed.

        In that case, if a pop-up message is showing, ``esc`` only closes the message.
        """
        workspace = self.workspace
        prompt, dialog = workspace.prompt_pane.prompt, workspace.dialog.content
        if workspace.command.is_open:
            return bool(workspace.command.text)
        if prompt is not None:
            return prompt.fields > 0
        if dialog is not None and workspace.dialog.active:
            return dialog.fields > 0 or dialog.typing
        return bool(workspace.filter_input.text or workspace.location.filter) or (
            workspace.page.typing and not workspace.page.keeps_input
        )

    def on_paste(self, event: events.Paste) -> None:
        """Passes pasted text to the active input, such as a dialog or the filter.

        A pasted Docker command that no input accepts is put into the ``:`` prompt for editing.
        """
        event.stop()
        workspace = self.workspace
        if self._to_shell(event):
            return
        self.toast.dismiss_on_input(event)
        accepted = self.input_guard.accepts(event)
        if workspace.typed_ahead.active and not (accepted and workspace.input_has_focus):
            workspace.typed_ahead.paste(event.text)
        elif not accepted:
            workspace.hint("paste ignored in case it was accidental: wait a moment, then paste again")
        elif workspace.in_dock_menu:
            workspace.hint("paste ignored: press enter to focus the pane first")
        elif not (any(target.paste(event.text) for target in workspace.inputs) or workspace.page.paste(event.text)):
            self._paste_command(event.text)

    def _paste_command(self, pasted: str) -> None:
        from tui.actions.line.docker_lines import is_docker_text
        from tui.actions.line.pasted_file import save_pasted_compose

        workspace, text = self.workspace, pasted.strip()
        if quoted_file := save_pasted_compose(pasted):
            workspace.edit_command(f"docker stack deploy --compose-file {quoted_file} ")
        elif text.startswith(":") or is_docker_text(text):
            workspace.edit_command(text.lstrip(": "))
        elif text.startswith("/") and workspace.page.filterable:
            workspace.edit_filter()
            workspace.filter_input.paste(pasted.lstrip()[1:])
        else:
            workspace.hint("paste ignored: only lines starting with : or docker are accepted")

    def on_bar_clicked(self, message: Bar.Clicked) -> None:
        """Handles a click on a tab, a cluster, a header count or a footer key."""
        message.stop()
        workspace = self.workspace
        name, _, rest = message.act.partition(":")
        workspace.prompts.set_origin()
        if name == "key":
            kind = next((key.kind for key in workspace.page.targets), None)
            actions = self.keymap.actions_in(view=workspace.location.view, kind=kind, pane=workspace.page.pane)
            pressed = next((one.keys[0] for one in actions if one.keys and display(one.keys[0]) == rest), None)
            if pressed is not None:
                workspace.press(pressed)
        elif name == "dock":
            workspace.parts.dock.clicked(rest)
        elif name == "cluster":
            self.dnet.clusters.show_named(rest)
        elif name == "tab" or name in VIEWS:
            view = rest or name
            if workspace.has_dock:
                workspace.parts.dock.leave()
            workspace.go(Location(view))
