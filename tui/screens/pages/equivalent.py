"""Builds the docker command that recreates an object, and copies it to the clipboard.

The object is inspected first, because the list API omits most settings.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING

from backends.model import Container, Key, Network, Service, Snapshot, Volume
from backends.util.errors import BackendError
from backends.util.wording import listing
from tui.screens.tasks import TaskSlot
from tui.views.details.objects import get
from tui.views.render import RenderContext

if TYPE_CHECKING:
    from textual.widget import Widget

    from tui.screens.protocol import PageUi


def _has_equivalent_command(snapshot: Snapshot, key: Key) -> bool:
    """Returns whether a Docker command can recreate the object.

    True for services, volumes, standalone containers and user-defined networks.
    """
    from tui.views.details.network.network import BUILT_IN

    target = get(snapshot, key)
    if isinstance(target, Network):
        return target.is_swarm or target.name not in BUILT_IN
    return isinstance(target, Service | Volume) or (isinstance(target, Container) and not target.service_id)


class CommandReader:
    """Loads and caches the Docker command that would recreate the object shown on a page."""

    def __init__(self, page: Widget, redraw: Callable[[], None]) -> None:
        self._page, self._redraw = page, redraw
        self._cache_key: tuple[Key, object] | None = None
        self._commands: dict[Key, tuple[str, str]] = {}
        self._task = TaskSlot()

    def supply(self, ui: PageUi, ctx: RenderContext, key: Key) -> RenderContext:
        """Returns a copy of ``ctx`` whose ``commands`` field holds the docker command that recreates an object.

        ``key`` identifies the object. The command is built in the background, so it may be missing or outdated at
        first.
        """
        if not _has_equivalent_command(ctx.snapshot, key):
            return ctx
        target = get(ctx.snapshot, key)
        cache_key = (key, target.version if isinstance(target, Service) else target)
        if cache_key != self._cache_key:
            self._cache_key = cache_key
            self._task.replace(ui.start_task(self._read(ui, key), "building the command"))
        return replace(ctx, commands=self._commands)

    def invalidate(self) -> None:
        """Marks the cached docker command as outdated, and cancels any rebuild in progress."""
        self._task.cancel()
        self._cache_key = None

    async def _read(self, ui: PageUi, key: Key) -> None:
        try:
            self._commands = {key: await _command(ui, key, secrets=False)}
        except BackendError as error:
            self._commands = {key: ("", f"Cannot build the command: {error}")}
        if self._page.is_attached:
            self._redraw()


def copy_command(ui: PageUi, key: Key, *, secrets: bool) -> None:
    """Copies to the clipboard the docker command that recreates a service, container, network or volume.

    Sensitive values, such as passwords, are redacted unless ``secrets`` is true.
    """
    ui.start_task(_copy(ui, key, secrets), "copying the command")


async def _copy(ui: PageUi, key: Key, secrets: bool) -> None:
    if not _has_equivalent_command(ui.cluster.snapshot, key):
        ui.show_message(
            "Only services, volumes, standalone containers and user-defined networks have an equivalent command.",
            bad=True,
        )
        return
    command, note = await _command(ui, key, secrets=secrets)
    what = f"the {'incomplete ' if note else ''}docker command{' with its secrets' if secrets else ''}"
    ui.copy(command, what, command=True)


async def _command(ui: PageUi, key: Key, *, secrets: bool) -> tuple[str, str]:
    """Returns the docker command that recreates an object, and a note listing any settings that the command omits.

    Sensitive values, such as passwords, are redacted unless ``secrets`` is true.
    """
    from backends.change.equivalent import read_equivalent
    from backends.change.request import redacted_line, render

    equivalent = await read_equivalent(ui.cluster, key)
    note = f"Not covered by this command: {listing(equivalent.omitted, 20)}." if equivalent.omitted else ""
    return (render if secrets else redacted_line)(equivalent.request), note
