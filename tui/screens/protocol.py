"""What pages and dialogs may use of the workspace that they belong to."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Protocol

from tui.actions.spec import Ui
from tui.terminal.editor import Suspendable

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable, Coroutine, Sequence

    from textual.geometry import Size

    from backends.forwards import Forwards
    from backends.state.alarms import Alarm, Alarms
    from backends.traffic.flow import Traffic
    from tui.actions.keys.keymap import Keymap
    from tui.actions.spec import ActionContext, ActionSpec
    from tui.frame.history import History
    from tui.frame.input_guard import InputGuard
    from tui.frame.layout import Layout
    from tui.frame.session import Session, SessionFactory
    from tui.locations import Location
    from tui.render import RenderContext
    from tui.screens.change.flow import ChangeFlow
    from tui.screens.copies import Copies
    from tui.screens.dialog import Dialog, DialogWidget
    from tui.screens.form.create_and_return import CreateAndReturn
    from tui.screens.page import Page
    from tui.screens.prompt import PromptPane
    from tui.tables.spec import TableSpec


class PromptQueue(Protocol):
    """Shows questions that arise in the background without interrupting the user."""

    def offer(self, question: Dialog) -> None:
        """Shows ``question`` now, or queues it if the user is busy or looking at another cluster."""

    async def confirmed(self, question: Callable[[Callable[[bool], None]], Dialog]) -> bool:
        """Offers a yes/no question, built as in ``lambda on_answer: SomeDialog(on_answer)``. Returns the answer."""

    def reopen(self, text: str, refused: str) -> None:
        """Reopens the ``:`` line with a rejected command, or just shows the reason if the user has moved on."""

    def expect_login(self, node_id: str) -> None:
        """Lets a node's login prompts open immediately, because the user asked to connect to it."""

    def done(self, node_id: str) -> None:
        """Cancels ``expect_login``."""


class AlarmControls(Protocol):
    state: Alarms

    def send_test(self) -> None: ...

    def silence(self, alarm: Alarm) -> None:
        """Mutes an alarm for its object permanently. Raises ``ConfigWriteError``."""


class ScreenUi(Ui, Suspendable, Protocol):
    """One cluster's workspace. It always refers to the same cluster, even while another is on screen."""

    session: Session
    settings: SessionFactory
    keymap: Keymap
    input_guard: InputGuard
    nav: History
    ctx: RenderContext
    """The state that was last drawn."""
    dialog: DialogWidget
    prompt_pane: PromptPane
    joining: Callable[[], tuple[str, ...]]
    """Returns the names of the hosts that are still joining the swarm. Set by the join page."""
    traffic: Callable[[bool], Traffic | None]
    """Returns the latest sample of connections, by task if passed true, else by service. Set by the traffic page."""
    create_and_return: CreateAndReturn | None
    """Set while the network form is open on behalf of a field or command line that needs the network's name."""

    @property
    def prompts(self) -> PromptQueue: ...
    @property
    def change_flow(self) -> ChangeFlow: ...
    @property
    def alarms(self) -> AlarmControls: ...
    @property
    def forwards(self) -> Forwards: ...
    @property
    def copies(self) -> Copies: ...
    @property
    def page(self) -> Page: ...
    @property
    def on_screen(self) -> bool: ...
    @property
    def size(self) -> Size: ...
    @property
    def pane_layout(self) -> Layout: ...
    @property
    def detail_size(self) -> str: ...
    @property
    def table_of(self) -> Callable[[Location], TableSpec[Any]]: ...

    def hint(self, text: str) -> None:
        """Shows a progress or explanatory message in the tab bar, unless the cluster is in the background."""

    def show_toast(self, text: str, tone: str = "err", *, replace: bool = False) -> None:
        """Shows a pop-up until a key is pressed. With ``replace``, it takes the place of earlier messages."""

    def report_error(self, what: str, error: BaseException) -> None:
        """Shows an error, and logs the traceback if it is unexpected."""

    def start_task(self, work: Coroutine[Any, Any, None], what: str = "task") -> asyncio.Task[None]:
        """Runs ``work`` in the background until the cluster is closed, and reports its errors."""

    def context(self, arguments: Sequence[str] = ()) -> ActionContext:
        """Returns what an action needs in order to run: the cluster state, current view and selected objects."""

    def run_action_spec(self, action: ActionSpec, context: ActionContext | None = None) -> None:
        """Runs an action, or tells the user why it is not available."""

    def press(self, key: str) -> None:
        """Runs the action bound to a key."""

    def defer_until_confirmed(self, retry: Callable[[], object]) -> bool:
        """Asks "Make changes without safeguards?" if dnet-tui's container lacks the user's config file.

        Returns ``True`` if it asked, and the caller must then stop. Answering yes calls ``retry``.
        """

    def page_mounted(self, page: Page) -> None: ...

    def cursor_moved(self) -> None: ...

    def redraw_footer(self) -> None: ...

    def watch_soon(self) -> None:
        """Starts fetching the data that the page's ``interest`` names, after a short delay."""
