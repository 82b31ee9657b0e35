"""Defines ``PageUi``, the interface through which pages and dialogs use the rest of the app.

A page or dialog that needs more than ``PageUi`` offers declares a subprotocol in its own module, with only the extra
members that it uses.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable, Coroutine, Iterable, Sequence, Sized

    from backends.model import Key, Kind
    from backends.nodes.cluster_api import Cluster
    from tui.actions.keys.keymap import Keymap
    from tui.screens.dialog import Dialog
    from tui.views.locations import Location
    from tui.widgets.frame.history import History
    from tui.widgets.frame.session import Session


class PromptQueue(Protocol):
    """Shows dialogs that background tasks need the user to answer, such as confirmations and SSH password prompts.

    If opening a dialog would interrupt the user, it is queued instead.
    """

    @property
    def deferred(self) -> Sized:
        """The dialogs that were queued instead of opened, because they would have interrupted the user."""

    @property
    def is_free(self) -> bool:
        """Whether a dialog can open now without interrupting the user.

        False if the user is typing. Also false if the user has left the page that started the current asyncio task (see
        ``set_origin``).
        """

    def set_origin(self) -> None:
        """Associates the current asyncio task with the page that is now on screen.

        The task's dialogs open immediately while the user stays on this page. After the user leaves the page, the
        dialogs are queued instead.
        """

    def offer(self, question: Dialog) -> None:
        """Opens the dialog ``question`` now, or queues it if the user is typing or has switched to another page or
        cluster.
        """

    async def confirmed(self, question: Callable[[Callable[[bool], None]], Dialog]) -> bool:
        """Shows or queues a yes/no dialog, waits for the user's answer, and returns ``True`` for yes.

        ``question`` is a function that creates the dialog. Its argument is a callback, which the dialog must call with
        the answer.
        """

    def reopen(self, text: str, refused: str) -> None:
        """Reopens the ``:`` command line after a command was rejected, so that the user can correct it.

        ``text`` is the command, and ``refused`` is the error message. If the user is already doing something else, only
        the error message is shown.
        """

    async def reach(
        self,
        node_ids: Iterable[str],
        *,
        optional: bool = False,
        host: bool = False,
        patient: bool = True,
        changes: bool = False,
        to: str = "",
        on_no_helpers: Callable[[], object] | None = None,
    ) -> bool:
        """Connects to the nodes that an action needs, and waits for the connections.

        If SSH cannot reach a node, asks the user whether to use dnet-tui's relay service instead. Raises
        ``BackendError`` if that service fails.

        Returns ``False`` if the user cancels. ``True`` means that the action may proceed, but some nodes may still be
        unconnected.

        - ``optional``: true if the action also works with fewer nodes. The action then proceeds even if the user
          declines or the relay service fails. A user who has declined is not asked again.
        - ``host``: true if the action needs only a shell on the node, not the node's Docker engine.
        - ``patient``: if false, the wait for the first connection attempt is short.
        - ``changes``: true if the action modifies something. Declining then cancels even an optional action. If the
          user starts that action again, it proceeds without the missing nodes.
        - ``to``: what the user is trying to do, such as ``forward a port``.
        - ``on_no_helpers``: makes the dialog also offer helper containers alone. Called if the user declines both.
        """

    def expect_login(self, node_id: str) -> None:
        """Lets a node's SSH prompts, such as a password request, open immediately instead of being queued. Call this
        when the user has asked to connect to that node.
        """

    def done(self, node_id: str) -> None:
        """Ends the effect of ``expect_login`` for a node.

        From now on, the node's SSH prompts are queued, so that they do not interrupt the user.
        """


class DataSubscriptions(Protocol):
    searched: frozenset[Kind]

    def watch_soon(self) -> None:
        """After a short delay, starts fetching the data that ``Page.interest`` of the current page names."""


class PageUi(Protocol):
    """The interface through which a page or dialog uses the app: its cluster connection, navigation, messages and
    dialogs.

    Several clusters can be open at once. An instance always refers to the same cluster, even while another cluster is
    on screen. Methods that have no docstring here are documented in ``tui.actions.spec.Ui``.
    """

    session: Session
    keymap: Keymap
    nav: History

    @property
    def cluster(self) -> Cluster: ...

    @property
    def prompts(self) -> PromptQueue: ...

    @property
    def subscriptions(self) -> DataSubscriptions: ...

    @property
    def detail_size(self) -> str: ...

    def go(self, location: Location, *, replace: bool = False) -> None: ...

    def back(self) -> None: ...

    def call(self, name: str, *arguments: str) -> None: ...

    def change(self, *lines: str, targets: Sequence[Key], typed: str = "", dry: bool = False) -> None: ...

    def edit_command(self, text: str, *, refused: str = "", placeholders: tuple[str, ...] = ()) -> None: ...

    def copy(self, text: str, what: str, *, command: bool = False) -> None: ...

    def show_message(self, text: str, *, bad: bool = False) -> None: ...

    def hint(self, text: str) -> None:
        """Shows a short status message in the tab bar. Does nothing while the user is viewing a different cluster."""

    def open_dialog(self, dialog: Dialog) -> None:
        """Shows a dialog or inline prompt immediately.

        If the user may not be expecting the dialog, use ``prompts.offer`` instead, which avoids interrupting them.
        """

    def close_dialog(self, dialog: Dialog) -> None:
        """Hides a dialog or inline prompt, if it is shown."""

    def start_task(self, work: Coroutine[Any, Any, None], what: str = "task") -> asyncio.Task[None]:
        """Runs a coroutine as a background task, and shows any error that it raises to the user.

        ``what`` is the task's name in the error message. The task is cancelled when the user closes the cluster.
        """

    def cursor_moved(self) -> None: ...

    def redraw_footer(self) -> None: ...
