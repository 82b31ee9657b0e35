"""What every page and dialog may use of the workspace that it belongs to.

One that needs more extends ``PageUi`` in its own module, with just the members that it uses.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable, Coroutine, Iterable, Sequence, Sized

    from backends.cluster_api import Cluster
    from backends.model import Key
    from tui.actions.keys.keymap import Keymap
    from tui.frame.history import History
    from tui.frame.session import Session
    from tui.locations import Location
    from tui.screens.dialog import Dialog


class PromptQueue(Protocol):
    """Shows questions that arise in the background without interrupting the user."""

    @property
    def deferred(self) -> Sized:
        """The questions that are queued."""

    @property
    def is_free(self) -> bool:
        """Whether the user is still on the page of ``set_origin``, and is not typing."""

    def set_origin(self) -> None:
        """Ties the current task's questions to the page on screen: they are queued once the user has left it."""

    def offer(self, question: Dialog) -> None:
        """Shows ``question`` now, or queues it if the user is busy or looking at another cluster."""

    async def confirmed(self, question: Callable[[Callable[[bool], None]], Dialog]) -> bool:
        """Offers a yes/no question, built as in ``lambda on_answer: SomeDialog(on_answer)``. Returns the answer."""

    def reopen(self, text: str, refused: str) -> None:
        """Reopens the ``:`` line with a rejected command, or just shows the reason if the user has moved on."""

    async def reach(
        self,
        node_ids: Iterable[str],
        *,
        optional: bool = False,
        host: bool = False,
        patient: bool = True,
        changes: bool = False,
    ) -> bool:
        """Connects to the nodes that an action needs. If SSH does not reach one, asks the user how, and waits.

        Returns ``False`` if the user cancels. ``True`` means "go ahead", not that every node is connected. Raises
        ``BackendError`` if the relay service fails.

        With ``optional``, the action can do with fewer nodes: it goes ahead after a no or a failure, and the user is
        asked only once. With ``host``, it needs only a login, not the engine. Unless it is ``patient``, it goes ahead
        without waiting long for a first attempt. If it ``changes`` something, a no cancels it even if it is
        ``optional``; repeated, it goes ahead.
        """

    def expect_login(self, node_id: str) -> None:
        """Lets a node's login prompts open immediately, because the user asked to connect to it."""

    def done(self, node_id: str) -> None:
        """Cancels ``expect_login``."""


class PageUi(Protocol):
    """One cluster's workspace. It always refers to the same cluster, even while another is on screen.

    Methods without a description here have one in the actions' protocol, ``tui.actions.spec.Ui``.
    """

    session: Session
    keymap: Keymap
    nav: History

    @property
    def cluster(self) -> Cluster: ...

    @property
    def prompts(self) -> PromptQueue: ...

    @property
    def detail_size(self) -> str: ...

    def go(self, location: Location, *, replace: bool = False) -> None: ...

    def back(self) -> None: ...

    def call(self, name: str, *arguments: str) -> None: ...

    def change(self, *lines: str, targets: Sequence[Key], typed: str = "", dry: bool = False) -> None: ...

    def edit_command(self, text: str, *, refused: str = "") -> None: ...

    def copy(self, text: str, what: str) -> None: ...

    def show_message(self, text: str, *, bad: bool = False) -> None: ...

    def hint(self, text: str) -> None:
        """Shows a progress or explanatory message in the tab bar, unless the cluster is in the background."""

    def open_dialog(self, dialog: Dialog) -> None:
        """Shows a dialog or inline prompt at once. For one that the user may not expect, use ``prompts``."""

    def close_dialog(self, dialog: Dialog) -> None:
        """Hides a dialog or inline prompt, if it is shown."""

    def start_task(self, work: Coroutine[Any, Any, None], what: str = "task") -> asyncio.Task[None]:
        """Runs ``work`` in the background until the cluster is closed, and reports its errors."""

    def cursor_moved(self) -> None: ...

    def redraw_footer(self) -> None: ...

    def watch_soon(self) -> None:
        """Starts fetching the data that the page's ``interest`` names, after a short delay."""
