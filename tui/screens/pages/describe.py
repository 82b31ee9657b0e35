"""Page that describes an object in full."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import islice

from backends.model import EMPTY, ContainerDetail, Key, Kind, LinkState
from backends.model.api import Interest
from backends.model.wire.decode import config_content, container_detail
from backends.state.relations import node_of, relations
from tui.screens.pages.equivalent import CommandReader, copy_command
from tui.screens.pages.facts import ABSENT, GONE, InspectPage
from tui.screens.pages.network.aliases import MemberAliases
from tui.text.span import BLANK, Line
from tui.views.bridge import Frame
from tui.views.details.activity import activity_lines, happened
from tui.views.details.describe import describe
from tui.views.details.machines.access import is_blocked, missing_line
from tui.views.details.objects import name_of
from tui.views.details.storage import content_rows
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.interest import MAX_SERVICES, load_interest
from tui.widgets.frame.states import connecting, not_recorded

#: Object types that are fetched from the engine only while something on screen needs them.
_LISTED = frozenset({Kind.CONTAINER, Kind.VOLUME, Kind.IMAGE, Kind.CONFIG, Kind.SECRET})


class DescribePage(InspectPage):
    """Page that shows everything known about one Docker object, such as a service or container.

    For a swarm config, copy and save use the config's content instead of the text on screen.
    """

    TITLE = "describe"

    def __init__(self, location: Location) -> None:
        super().__init__(location)
        self._command = CommandReader(self, self._show)
        self._page_actions["copy-with-secrets"] = lambda: copy_command(self.ui, self.location.scope[-1], secrets=True)

    def open(self, location: Location, ctx: RenderContext) -> None:
        self._command.invalidate()
        super().open(location, ctx)

    def forget(self) -> None:
        self._container: ContainerDetail | None = None
        self._content: bytes | None = None
        self._aliases = MemberAliases()

    async def fetch(self, key: Key) -> None:
        if key.kind is Kind.CONFIG:
            self._content = config_content(await self.ui.cluster.inspect(key))
        elif key.kind is Kind.CONTAINER:
            self._container = container_detail(await self.ui.cluster.inspect(key))
        elif key.kind is Kind.NETWORK:
            await self._aliases.fetch(self.ui.cluster, key)

    def frame(self, frame: Frame) -> None:
        super().frame(frame)
        if self._aliases.has_new_members(frame.ctx.snapshot, self.location.scope[-1]):
            self._start_inspect()

    def text(self) -> str:
        return super().text() if self._content is None else self._content.decode("utf-8", "replace")

    def file_name(self, ctx: RenderContext) -> str:
        return super().file_name(ctx) if self._content is None else name_of(ctx.snapshot, self.location.scope[-1])

    def rows(self, ctx: RenderContext, width: int) -> Sequence[Line]:
        key = self.location.scope[-1]
        if key.kind is Kind.NETWORK:
            ctx = replace(ctx, snapshot=self._aliases.added_to(ctx.snapshot))
        detail = describe(key, self._command.supply(self.ui, ctx, key), width, self._container)
        if detail is not None:
            if self._content is None:
                return (*detail.lines, *self._events(key, ctx, width))
            state, *rest = detail.lines
            return (state, *content_rows(self._content, width), BLANK, *rest)
        node = ctx.snapshot.nodes.get(node_of(ctx.snapshot, key)) if key.kind is Kind.CONTAINER else None
        if node is not None and is_blocked(node.id, ctx):
            why, hint = missing_line(node, ctx)
            return (BLANK, why, BLANK, hint)
        if key.kind in _LISTED and not self._is_fully_listed(ctx, key.kind):
            return not_recorded(ctx, {key.kind}) if ctx.replay else (BLANK, connecting(ctx, self.ui.session))
        return ABSENT if ctx.replay else GONE

    def _events(self, key: Key, ctx: RenderContext, width: int) -> Sequence[Line]:
        lines = activity_lines(islice(happened(self.ui.cluster.events, ctx.snapshot, key), 10), ctx, width)
        return (BLANK, (("Events", "strong bold"),), *lines) if lines else ()

    def _is_fully_listed(self, ctx: RenderContext, kind: Kind) -> bool:
        """Returns whether all Docker objects of one kind have been loaded.

        Until they have, an object that is missing from the snapshot may still exist.
        """
        snapshot = ctx.snapshot
        if kind not in snapshot.listed:
            return False
        task = next((snapshot.tasks.get(key.id) for key in self.location.scope if key.kind is Kind.TASK), None)
        link = snapshot.links.get(task.node_id) if task is not None else None
        if task is None or task.node_id == snapshot.node_id or not ctx.ssh_enabled:
            return True
        if link is not None and link.state not in (LinkState.LIVE, LinkState.CONNECTING):
            return True
        return (kind, task.node_id) in snapshot.listed_on

    @property
    def interest(self) -> Interest:
        """The data to keep up to date: the described object and, for a task, its container."""
        base = super().interest
        kinds, services = base.kinds, base.services
        for key in self.targets:
            task = self._ctx.snapshot.tasks.get(key.id) if self._ctx and key.kind is Kind.TASK else None
            if task is not None:
                kinds, services = kinds | {Kind.CONTAINER}, services | {task.service_id}
            elif key.kind in _LISTED:
                kinds |= {key.kind}
            elif key.kind is Kind.NETWORK:
                kinds |= {Kind.CONTAINER}  # its standalone members
                users = relations(self._ctx.snapshot).users(key).services if self._ctx else ()
                services |= {service.id for service in users[:MAX_SERVICES]}
            elif key.kind is Kind.STACK:
                kinds |= {Kind.CONFIG}  # its revisions
            elif key.kind is Kind.PROJECT:
                kinds |= {Kind.CONTAINER}
        metrics = load_interest(self._ctx.snapshot if self._ctx else EMPTY, self.targets)
        return replace(base, kinds=kinds, services=services).merged(metrics)
