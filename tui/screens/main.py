"""The one screen of the program: row 0, the tabs, a page, the keys; everything else is a page or a box over it."""

from __future__ import annotations

import asyncio
import inspect
import logging
import os
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, cast

from textual import events
from textual.app import ComposeResult
from textual.containers import Container
from textual.screen import Screen
from textual.timer import Timer

from backends import own_container
from backends.api import Cluster, ExecRequest
from backends.errors import BackendError
from backends.model import Changes, Key, Kind, Task
from backends.state.projects import is_plain
from backends.state.wording import listing
from tui.actions.keys.keymap import Keymap, verdict
from tui.actions.keys.names import display
from tui.actions.keys.remapped import remapped
from tui.actions.objects import name_of
from tui.actions.registry import CALLED
from tui.actions.spec import ActionContext, ActionSpec
from tui.actions.views import VIEWS
from tui.bridge import Frame
from tui.frame import states, tabs
from tui.frame.chrome import Chrome
from tui.frame.hearing import CAUSE, Cause, Hearing
from tui.frame.history import History
from tui.frame.layout import DETAIL_SIZES, Layout, layout
from tui.frame.session import Session
from tui.places import Place
from tui.screens.asking import Asking
from tui.screens.box import Box
from tui.screens.change.leaving import Underway, ask_to_leave
from tui.screens.command.pane import CommandPane
from tui.screens.filtering import Filtering
from tui.screens.page import Page
from tui.screens.pages.contexts import contexts_table
from tui.screens.pages.state import StatePage
from tui.screens.painting import SteadyCompositor, paint_now
from tui.screens.prompt import Prompt
from tui.screens.registry import make_page, page_id
from tui.screens.toast import Toast
from tui.tables.registry import TABLES, table_of
from tui.tables.spec import Moment, TableSpec
from tui.terminal.ahead import TypedAhead
from tui.terminal.clipboard import copied
from tui.widgets.bar import Bar

if TYPE_CHECKING:
    from backends.forwards import Forwards
    from backends.traffic.flow import Traffic
    from tui.actions.entering import Entrance
    from tui.app import DnetApp
    from tui.logs.last_words import LastWordsReader
    from tui.screens.alarms import AlarmWatch
    from tui.screens.change.flow import ChangeFlow
    from tui.screens.copies import Copies
    from tui.screens.form.create_and_return import CreateAndReturn

_log = logging.getLogger(__name__)

#: Seconds that the screen rests before the cluster is told what is on it.
WATCH = 0.15
#: Actions after which one types what is for a shell.
SHELLS = ("shell", "shell.node", "shell.tools", "shell.exec")
#: The work of actions under way; kept here so that it is neither collected nor cancelled with a widget.
_running: set[asyncio.Task[None]] = set()
_CLASSES = ("-narrow", "-list-over", "-wide", "-huge", "-short", "-low")


class Host(Container):
    """Holds the pages."""

    BLANK = True


class MainScreen(Screen[None]):
    """Shows one place at a time, takes all keys, and is the ``Ui`` of actions."""

    BLANK = True
    DEFAULT_CSS = """
    MainScreen { layout: vertical; layers: base over toast; overflow: hidden; }
    MainScreen > Bar { height: 1; }
    MainScreen > #host { height: 1fr; width: 1fr; layout: vertical; overflow: hidden; }
    MainScreen.-low > #tabs { display: none; }
    """

    def __init__(self, session: Session, keymap: Keymap, start: Place) -> None:
        super().__init__()
        self._compositor = SteadyCompositor()
        self.session = session
        self.keymap = keymap
        self.past = History(start)
        self.detail_size = DETAIL_SIZES[0]
        self.moment: Moment = Moment(session.cluster.snapshot, session.clock())
        self.host = Host(id="host")
        self.command = CommandPane(id="command")
        self.box = Box(id="box")
        self.prompt_pane = Prompt(id="prompt")
        self.asking = Asking(self)
        self.hearing = Hearing()
        self.typed_ahead = TypedAhead()
        self.toast = Toast(id="toast")
        self.filtering = Filtering(self)
        self.chrome = Chrome(self)
        self.pages: dict[str, Page] = {}
        self._state_page: StatePage | None = None
        self._watch_timer: Timer | None = None
        self._shape = layout(80, 24)
        self._reshaped = (0, 0, "")
        self.remapped = remapped(keymap)
        """Keys that texts name, as they are shown where they were remapped."""
        self._tables: dict[str, TableSpec[Any]] = {}
        self.joining: Callable[[], tuple[str, ...]] = tuple
        """Names of the machines whose join has no result yet."""
        self.traffic: Callable[[bool], Traffic | None] = lambda _: None
        """Connections as of the last look at them."""
        self.create_and_return: CreateAndReturn | None = None
        """A form that was opened from where its name was wanted."""
        self._entering: asyncio.Task[None] | None = None
        """A shell that is being opened, or has the terminal."""
        self._change_flow: ChangeFlow | None = None
        self._forwards: Forwards | None = None
        self._alarms: AlarmWatch | None = None
        self._copies: Copies | None = None
        self.last_words: LastWordsReader | None = None
        """Ends of the logs of failed tasks."""
        self._underway = Underway()
        self.config_missing = own_container.config_missing()
        """Whether the image lacks the user's configuration, and they have not agreed to changes without it yet."""
        self.typed_blind = False
        """Whether the keys at hand were typed before any row was shown."""

    def compose(self) -> ComposeResult:
        yield self.chrome.context_bar
        yield self.chrome.tab_bar
        with self.host:
            yield self._page_of(self.past.place)
        yield self.chrome.footer_bar
        yield self.command
        yield self.prompt_pane
        yield self.box
        yield self.toast

    # The session

    @property
    def dnet(self) -> DnetApp:
        """The app, with its session and composer."""
        return cast("DnetApp", self.app)

    @property
    def cluster(self) -> Cluster:
        """The swarm as it is known."""
        return self.session.cluster

    @property
    def readonly(self) -> bool | str:
        """Tells whether every change is refused, or why, as a sentence."""
        return self.session.readonly

    @property
    def tables(self) -> Mapping[str, TableSpec[Any]]:
        """All lists by view, as far as completion needs them."""
        return TABLES

    def table_of(self, place: Place) -> TableSpec[Any]:
        """The list of a place, one object as long as the session lasts; raises ``LookupError`` where it is none."""
        view, composer, plain = place.view, self.dnet.composer, is_plain(self.cluster.snapshot)
        if (view == "stacks" and plain) or not (view in ("contexts", "events") or composer.columns.get(view)):
            return table_of(place, plain=plain)
        if view not in self._tables:
            self._tables[view] = (
                contexts_table(composer)
                if view == "contexts"
                else table_of(place, self.cluster.events, composer.columns)
            )
        return self._tables[view]

    def use(self, session: Session, start: Place) -> None:
        """Another connection: the way back ends here."""
        self.box.leave()
        self.prompt_pane.leave()
        self.asking.forget()
        self.session = session
        self._tables.clear()
        self.past = History(start)
        self.moment = replace(self.moment, snapshot=session.cluster.snapshot, now=session.clock())
        self.toast.hide()
        if self._forwards is not None:
            self._forwards.close()
            self._forwards = None
        if self._alarms is not None:
            self._alarms.close()
            self._alarms = None
        self._copies = None
        if self.last_words is not None:
            self.last_words.stop()
            self.last_words = None
        self._change_flow = None  # changes under way go on and are reported; new ones are made on the new session
        self.asking = Asking(self)
        self.chrome.clear()
        self.show_place()

    # Places

    @property
    def place(self) -> Place:
        """Place that is shown, with its cursor and sort order of now."""
        page = self.page
        return page.left if page.ready and page.left.view == self.past.place.view else self.past.place

    def go(self, place: Place, *, replace: bool = False) -> None:
        """Shows a place. A view without anything said about it is shown as it was left."""
        self.filtering.end()
        here = self.place
        if replace:
            self.past.amend(place)
        else:
            self.past.amend(here)
            if place == Place(place.view):
                if place.view == here.view and not here.scope:
                    return
                place = self.past.of_view(place.view)
            self.past.go(place)
        self.show_place()

    def back(self) -> None:
        """Out of the detail, then of a filter, then of faults only, then of a page or one level up."""
        if self.give_up_entering():
            return
        if self.on_detail:
            if self._shape.only_detail:
                self.detail_size = DETAIL_SIZES[0]
                self._reshape()
            self.page.focus_pane()
            return
        here = self.place
        if here.filter:
            self.page.set_filter("")
            self.past.amend(self.page.left)
            self.chrome.footer()
            return
        if here.faults:
            self.go(replace(here, faults=False), replace=True)
            return
        if self.page.marked:
            self.page.act("clear-marks", ())
            return
        self.past.amend(here)
        parent = self.past.parent()
        if parent is not None:
            self.past.go_up(parent)
            self.show_place()
        else:
            self.hint("this is the top; " + self.keymap.key("quit") + " quits")

    def history(self, step: int) -> None:
        """Walks the places seen."""
        self.filtering.end()
        self.past.amend(self.place)
        if self.past.walk(step) is None:
            self.hint("no earlier view" if step < 0 else "no later view")
            return
        self.show_place()

    def _open_tab(self, view: str) -> None:
        """A click on a tab."""
        if view == "more":
            names = [name for name, _ in tabs.MORE]
            here = self.past.place.view
            view = names[(names.index(here) + 1) % len(names)] if here in names else names[0]
        self.go(Place(view))

    # Pages

    @property
    def on_detail(self) -> bool:
        """Whether the detail beside a list has the keys."""
        return self.page.pane == "detail"

    @property
    def page(self) -> Page:
        """Page that is shown."""
        if self._state_page is not None and self._state_page.display:
            return self._state_page
        return self.pages[page_id(self.past.place)]

    def _page_of(self, place: Place) -> Page:
        """The page of a place, new where it was never shown."""
        name = page_id(place)
        page = self.pages.get(name)
        if page is None:
            page = self.pages[name] = make_page(place, self.table_of)
            page.shape = self._shape
        return page

    def show_place(self) -> None:
        """Shows where ``past`` stands."""
        place = self.past.place
        page = self._page_of(place)
        self.dnet.gather_frames()
        with self.app.batch_update():
            for other in self.pages.values():
                if other is not page and other.display:
                    other.close()
                    other.display = False
            if page.ready:
                self._opened(page, place)
            elif not page.is_attached:
                self.host.mount(page)

    def page_mounted(self, page: Page) -> None:
        """A new page can be shown now."""
        if self.pages.get(page_id(self.past.place)) is page:
            self._opened(page, self.past.place)

    def _opened(self, page: Page, place: Place) -> None:
        if self.past.place.view != place.view or not page.ready:
            return
        # Changes that came while the page was being made need no frame of their own.
        self.moment = self.dnet.now()
        self._show_state()
        if self.page is page:
            page.display = True
            page.adapt(self._shape)
            page.open(self.past.place, self.moment)
            self.filtering.again()
            if self.focused is None or page not in self.focused.ancestors:
                page.focus_pane()
        self.chrome.update(self.moment)
        self.watch_soon()

    def _show_state(self) -> None:
        """A state without anything to show takes the place of the page, and gives it back."""
        found = states.whole_screen(self.moment, self.session, self.size.width)
        page = self._state_page
        if found is None:
            if page is not None and page.display:
                page.display = False
                self.show_place()
            return
        if page is None:
            page = self._state_page = StatePage()
            self.host.mount(page)
        for other in self.pages.values():
            other.display = False
        page.display = True
        page.say(found)
        page.focus_pane()

    # Frames

    def frame(self, frame: Frame) -> None:
        """A new state of the cluster."""
        self.moment = frame.moment
        changes = frame.changes
        if changes is None or changes.links:
            self._show_state()
        page = self.page
        if page.ready:
            page.frame(frame)
        self.chrome.frame(frame)
        self.asking.looked()
        self.box.again()
        self.prompt_pane.again()
        if self._watch_timer is None:
            self._read_last_words()

    def tick(self, now: float) -> bool:
        """Time has passed; answers whether anything was drawn again."""
        self.moment = replace(self.moment, now=now)
        moved = self.chrome.tick(self.moment)
        self.box.again()
        page = self.page
        if page is self._state_page:
            self._show_state()
        return page.tick(now) or moved if page.ready else moved

    def watch_soon(self) -> None:
        """Tells the cluster what is on screen, once that rests."""
        if self._watch_timer is not None:
            self._watch_timer.stop()
        self._watch_timer = self.set_timer(WATCH, self._watch_now)

    def _watch_now(self) -> None:
        self._watch_timer = None
        interest = self.page.interest
        if self._alarms is not None and Kind.CONTAINER in self.cluster.snapshot.listed:
            # Alarms tell of new containers whatever is shown.
            interest = replace(interest, kinds=interest.kinds | {Kind.CONTAINER})
        self.cluster.watch(self._change_flow.with_goals(interest) if self._change_flow is not None else interest)
        self._read_last_words()

    def _read_last_words(self) -> None:
        """Reads the end of the log of what failed and is described: of what was passed by, it is not read."""
        key = self.page.left.cursor or next(iter(self.page.targets), None)
        if key is None or key.kind not in (Kind.SERVICE, Kind.TASK) or self.page.pane == "log":
            return
        from tui.details.errors import described_failure

        task = described_failure(key, self.cluster.snapshot)
        if task is not None:
            if self.last_words is None:
                from tui.logs.last_words import LastWordsReader

                self.last_words = LastWordsReader(self.cluster, self._told_last_words)
            self.last_words.want(task)

    def _told_last_words(self, task: Task) -> None:
        self.moment = self.dnet.now()
        if self.page.ready:
            self.page.frame(Frame(self.moment, Changes(keys=frozenset({task.key}))))

    def cursor_moved(self) -> None:
        """The page's cursor came to another object."""
        self.past.amend(self.page.left)
        self.chrome.footer()
        self.watch_soon()

    def focus_moved(self) -> None:
        """Another pane has the keys."""
        self.chrome.footer()

    # Size

    def on_mount(self) -> None:
        """The first size, and the start view."""
        self._reshape()
        self.call_later(self.dnet.screen_mounted)

    def on_resize(self) -> None:
        """Another size of the terminal."""
        self._reshape()

    def cycle_detail(self) -> None:
        """Detail normal, bigger, off."""
        at = DETAIL_SIZES.index(self.detail_size)
        self.detail_size = DETAIL_SIZES[(at + 1) % len(DETAIL_SIZES)]
        self._reshape()

    def _reshape(self) -> None:
        width, height = self.size
        if self._reshaped == (width, height, self.detail_size):
            return
        self._reshaped = (width, height, self.detail_size)
        self._shape = layout(width, height, self.detail_size)
        for name in _CLASSES:
            self.set_class(name in self._shape.classes, name)
        for page in self.pages.values():
            page.shape = self._shape
        current = self.pages.get(page_id(self.past.place))
        if current is not None and current.ready and current.display:
            current.adapt(self._shape)
            self.chrome.update(self.moment)
        self.command.fit()
        self.box.fit()
        self.prompt_pane.fit()
        if self._state_page is not None and self._state_page.display:
            self._show_state()

    @property
    def shape(self) -> Layout:
        """Layout of the screen."""
        return self._shape

    # Keys

    async def on_event(self, event: events.Event) -> None:
        """A key waits for the page that the key before it opened, and its effect is painted at once."""
        typed = isinstance(event, (events.Key, events.Paste))
        if typed and self.page.is_attached:
            await self.page._mounted_event.wait()
        await super().on_event(event)
        if typed:
            paint_now(self)

    def on_key(self, event: events.Key) -> None:
        """Every key that no dialog has taken comes here first."""
        event.stop()
        event.prevent_default()
        self.cluster.key_came()
        if event.key == "escape" and self.toast.text:
            self.toast.hide()
            return
        heard = self.hearing.hears(event)
        if self.hearing.is_rest_of_answer():
            return
        if self.hearing.is_late_eof() and not self.typed_ahead.on:
            self.hint("^d ignored: the shell or editor had already ended")
            return
        self.toast.seen(event)
        CAUSE.set(Cause(self.hearing.count, self.past.place))
        if self.keymap.goes_through(event.key) and self.keymap.does(event.key, "quit"):
            self.press(event.key)
            return
        if self.typed_ahead.on and not (heard and self.has_keys_elsewhere):
            if event.key not in ("escape", "ctrl+c") or not self.give_up_entering():
                self.typed_ahead.key(event)
            return
        if not heard and event.key not in ("escape", "ctrl+c"):
            self.hint("ignored: typed too soon after this opened")
            return
        if event.key == "ctrl+c" and not self._asked:
            self.hint(f"{self.keymap.key('quit')} quits")
            return
        takers = (self.command.key, self.prompt_pane.key, self.box.key, self.filtering.key, self.page.takes)
        if any(taker(event) for taker in takers):
            return
        if self.page is self._state_page and self._state_page.key(event.key):
            return
        self.press(event.key)

    @property
    def _asked(self) -> bool:
        """Tells whether something over the page has the keys."""
        return self.command.is_open or self.prompt_pane.is_open or self.box.has_keys

    @property
    def has_keys_elsewhere(self) -> bool:
        """Tells whether something is being typed or answered, so that a box that opened now would take its keys."""
        asked = self.prompt_pane.asked
        prompted = asked is not None and asked.takes_keys
        return self.command.is_open or prompted or self.box.has_keys or self.filtering.on or self.app.screen is not self

    def on_paste(self, event: events.Paste) -> None:
        """Pasted text goes to the line being typed; a docker command anywhere else opens the command line."""
        event.stop()
        self.toast.seen(event)
        heard = self.hearing.hears(event)
        if self.typed_ahead.on and not (heard and self.has_keys_elsewhere):
            self.typed_ahead.paste(event.text)
            return
        if not heard:
            self.hint("ignored: typed too soon after this opened")
            return
        takers = (self.command.paste, self.prompt_pane.paste, self.box.paste, self.filtering.paste, self.page.paste)
        if any(taker(event.text) for taker in takers):
            return
        from tui.actions.line.docker_lines import is_docker_text
        from tui.actions.line.pasted_file import kept_compose

        text = event.text.strip()
        if quoted_file := kept_compose(event.text):
            self.edit_command(f"docker stack deploy --compose-file {quoted_file} ")
        elif text.startswith(":") or is_docker_text(text):
            self.edit_command(text.lstrip(": "))
        elif text.startswith("/") and self.page.filterable:
            self.edit_filter()
            self.filtering.paste(event.text.lstrip()[1:])
        else:
            self.hint("pasted text runs no keys, only lines that begin with : or docker")

    def press(self, key: str) -> None:
        """Runs the action of a key, as if it was pressed."""
        CAUSE.set(Cause(self.hearing.count, self.past.place))
        page = self.page
        targets = page.targets
        kind = targets[0].kind if targets else None
        action = self.keymap.resolve(key, view=self.place.view, kind=kind, pane=page.pane)
        if action is not None:
            self.run_action_spec(action)
        else:
            self.hint(self.keymap.elsewhere(key, view=self.place.view, kind=kind))

    def on_bar_clicked(self, message: Bar.Clicked) -> None:
        """A tab, a count or a key in the footer was clicked."""
        message.stop()
        name, _, rest = message.act.partition(":")
        if name == "key":
            here = self.keymap.here(view=self.place.view, pane=self.page.pane)
            pressed = next((one.keys[0] for one in here if one.keys and display(one.keys[0]) == rest), None)
            if pressed is not None:
                self.press(pressed)
        elif name == "tab" or name in VIEWS:
            self._open_tab(rest or name)

    # Words

    def say(self, text: str, *, bad: bool = False) -> None:
        """An outcome at the end of the tabs' row, or, ``bad``, a toast that stays until a key."""
        if bad:
            self.toast.say(text)
        else:
            self.chrome.say(text)

    def hint(self, text: str) -> None:
        """Why nothing happened, or what is under way: where outcomes stand, but it is none."""
        self.chrome.say(text, done=False)

    def copy(self, text: str, what: str) -> None:
        """To the clipboard; says how far it came."""
        self.app.copy_to_clipboard(text)
        if self.app.is_headless:  # there is no terminal
            self.say(f"copied {what}".strip())
        else:
            self.begin(self._copied(text, what), "copy")

    async def _copied(self, text: str, what: str) -> None:
        said = await copied(text, what, os.environ)
        self.chrome.say(said, done=said.startswith("copied"))

    def edit_command(self, text: str) -> None:
        """Opens the command line."""
        self.filtering.end()
        self.command.open(text)

    def edit_filter(self) -> None:
        """The cursor goes into the title rule."""
        if self.page.filterable:
            self.filtering.begin(self.place.filter)
        else:
            self.hint("nothing to filter here")

    # Acts

    def run_shell(self, key: Key, request: ExecRequest) -> None:
        """Lends the terminal to a command in a container."""
        from tui.screens.shell import run_shell

        if self.opening_shell:
            self.hint("a shell is being opened; esc cancels")
            return
        self.typed_ahead.begin()
        self._entering = self.begin(run_shell(self.dnet, key, request), "shell")

    @property
    def opening_shell(self) -> bool:
        """Tells whether a shell is being opened, or has the terminal; not to what opens it, which may have to ask."""
        entering = self._entering
        return entering is not None and not entering.done() and entering is not asyncio.current_task()

    def give_up_entering(self) -> bool:
        """Does not wait any more for the connection that a shell needs; ``False`` where none is waited for."""
        if self._entering is None or self._entering.done():
            return False
        self._entering.cancel()
        self._entering = None
        self.hint("given up")
        return True

    def choose_replica(self, key: Key, choice: Sequence[Entrance], request: ExecRequest) -> None:
        """Asks in a box."""
        from tui.screens.picker import ReplicaPicker

        self.box.open(ReplicaPicker(self, key, choice, request))

    def call(self, name: str, *arguments: str) -> None:
        """Runs an act by its name: one of the screen, else of the box or page on it."""
        own = self._own_acts().get(name)
        if own is not None:
            own(arguments)
            return
        if name not in CALLED:
            raise LookupError(f"no act {name}")
        over = self.box.content
        if not ((over is not None and over.act(name)) or self.page.act(name, arguments)):
            self.hint("that does nothing here")

    def _own_acts(self) -> dict[str, Callable[[Sequence[str]], None]]:
        return {
            "detail-size": lambda _: self.cycle_detail(),
            "palette": lambda _: self._palette(),
            "last-view": lambda _: self._last(),
            "quit": lambda _: self.leave(),
            "refresh": lambda _: self._refresh(),
            "theme": lambda words: self.dnet.use_theme(words[0] if words else ""),
            "context": lambda words: self.dnet.use_context(words[0] if words else ""),
            "demo": lambda _: self.dnet.use_demo(),
            "node-try": self._try_nodes,
            "node-keys": self._host_keys,
            "forward": self._forward,
            "copy-files": lambda words: self._copy_files(*words),
            "question": lambda _: self.asking.next(),
            "alarm-go": lambda _: self.alarms.go(),
        }

    def _try_nodes(self, node_ids: Sequence[str]) -> None:
        nodes = self.cluster.nodes
        if nodes is None:
            return
        for node_id in node_ids:
            self.asking.cause(node_id)
            self.begin(nodes.try_again(node_id), "try")
        names = [name_of(self.cluster.snapshot, Key(Kind.NODE, node_id)) for node_id in node_ids]
        self.hint(f"trying {listing(names, most=3)}")

    def _host_keys(self, node_ids: Sequence[str]) -> None:
        from tui.screens.questions import KeysContent

        node = self.cluster.snapshot.nodes.get(node_ids[0]) if node_ids else None
        if node is not None:
            self.box.open(KeysContent(self, node))

    @property
    def alarms(self) -> AlarmWatch:
        """The alarms of this session."""
        if self._alarms is None:
            from tui.screens.alarms import AlarmWatch

            self._alarms = AlarmWatch(self)
        return self._alarms

    def watch_alarms(self) -> None:
        """Begins to follow them."""
        _ = self.alarms

    @property
    def forwards(self) -> Forwards:
        """The forwarded ports of this session."""
        if self._forwards is None:
            from backends.forwards import Forwards

            self._forwards = Forwards(self.cluster)
        return self._forwards

    @property
    def copies(self) -> Copies:
        """The copies of files of this session."""
        if self._copies is None:
            from tui.screens.copies import Copies

            self._copies = Copies(self)
        return self._copies

    @property
    def copying(self) -> Sequence[str]:
        """What is being copied now."""
        return [copy.words for copy in self._copies.going] if self._copies is not None else ()

    async def end_copies(self) -> None:
        """Ends copies, and waits until nothing half done is left of them."""
        if self._copies is not None:
            await self._copies.close()

    def _copy_files(self, kind: str, id: str, name: str, path: str, local: str, into: str, *flags: str) -> None:
        from tui.actions.copy_line import CopyLine

        if into and self.asks_first(lambda: self._copy_files(kind, id, name, path, local, into, *flags)):
            return
        self.hint(f"copying {path if not into else local}")
        self.copies.begin(Key(Kind(kind), id), CopyLine(name, path, local, bool(into), "-L" in flags, "-a" in flags))

    def _forward(self, words: Sequence[str]) -> None:
        from tui.screens.forwarding import forward

        self.begin(forward(self, *words), "forward")

    def _palette(self) -> None:
        from textual.command import CommandPalette

        if not CommandPalette.is_open(self.app):
            self.app.push_screen(CommandPalette(placeholder="Find an action or a name", id="--command-palette"))

    def _last(self) -> None:
        last = self.past.last
        if last is None:
            self.hint("no earlier view")
            return
        self.go(last)

    def _refresh(self) -> None:
        self.cluster.retry()
        self.cluster.refresh()
        self.hint("reading again")

    # Running actions

    def context(self, arguments: Sequence[str] = ()) -> ActionContext:
        """Makes the context that an action is run on now."""
        return ActionContext(
            ui=self,
            snapshot=self.cluster.snapshot,
            place=self.place,
            targets=self.page.targets,
            arguments=arguments,
            nothing=self.page.nothing,
            among=self.page.among,
        )

    def run_action_spec(self, action: ActionSpec, context: ActionContext | None = None) -> None:
        """Runs an action where it applies; else says why not. Its errors are said, never raised."""
        context = context or self.context()
        answer = True if action.id == "back" else verdict(action, context)
        blind = self.typed_blind or self.dnet.behind
        if answer is True and blind and action.changes and action.kinds and context.targets:
            answer = "it was typed before the list was shown; press it again"
            self.hearing.interrupt()
        if answer is not True:
            loading = self.moment.snapshot.listed.keys() - context.snapshot.listed.keys()
            if any(target.kind in loading for target in context.targets):
                answer = "the list is still loading; press it again"
            if action.changes:
                self.say(f"{action.title}: {answer}", bad=True)
            else:
                self.hint(f"{action.title}: {answer}")
            if action.id in SHELLS:
                self._typed_for_none()
            return
        if action.changes and self.asks_first(lambda: self.run_action_spec(action, context)):
            if action.id in SHELLS:
                self._typed_for_none()
            return
        try:
            result = action.run(context)
        except Exception as error:
            self.failed(action.title, error)
            return
        if inspect.isawaitable(result):
            self.begin(self._awaited(action, result))
        if action.id in SHELLS:
            self._typed_for_none()

    def asks_first(self, again: Callable[[], object]) -> bool:
        """Tells whether a change has to wait for the question on the missing configuration; a yes calls ``again``."""
        if not self.config_missing or self.session.demo or self.readonly:
            return False
        from tui.screens.no_config import confirm

        self.begin(confirm(self, again))
        return True

    def _typed_for_none(self) -> None:
        """Drops what is typed for a shell that is not being opened."""
        if not self.opening_shell and not self.box.has_keys:
            self.hearing.interrupt()

    async def _awaited(self, action: ActionSpec, work: Awaitable[None]) -> None:
        try:
            await work
        except Exception as error:
            self.failed(action.title, error)

    def begin(self, work: Coroutine[Any, Any, None], what: str = "it") -> asyncio.Task[None]:
        """Work that goes on by itself; what goes wrong in it is said."""
        task = asyncio.create_task(work, name=what)
        _running.add(task)
        task.add_done_callback(self._done)
        return task

    def _done(self, task: asyncio.Task[None]) -> None:
        _running.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            self.failed(task.get_name(), error)

    def failed(self, what: str, error: BaseException) -> None:
        """Says that something went wrong, and keeps the whole story in the log."""
        if isinstance(error, BackendError):
            self.say(f"{what}: {error}" + (f" {error.hint}" if error.hint else ""), bad=True)
            return
        _log.error("%s failed", what, exc_info=error)
        self.say(f"{what} failed: {error or type(error).__name__}. The log has the details.", bad=True)

    # Changes

    @property
    def change_flow(self) -> ChangeFlow:
        """Makes changes; read when the first is asked for."""
        if self._change_flow is None:
            from tui.screens.change.flow import ChangeFlow

            self._change_flow = ChangeFlow(self, self._underway)
        return self._change_flow

    def change(self, *lines: str, targets: Sequence[Key], typed: str = "", dry: bool = False) -> None:
        """Plans docker commands, asks once, does them, reports."""
        self.change_flow.lines(lines, targets, typed, dry)

    def prompt(self, what: str, *keys: Key, label: str = "") -> None:
        """Asks for the rest of a change."""
        from tui.screens.change.boxes import open_prompt

        open_prompt(self, what, keys, label)

    def leave(self) -> None:
        """Ends the program; where a change is under way or a form half filled, asks first."""
        if not ask_to_leave(self, self._underway):
            self.app.exit()
