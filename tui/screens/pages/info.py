"""``:info``: information about the engine and the swarm."""

from __future__ import annotations

from collections.abc import Sequence

from backends.model import Kind
from tui.screens.pages.facts import FactsPage
from tui.text.span import Line
from tui.views.details.info import info, info_title
from tui.views.render import RenderContext


class InfoPage(FactsPage):
    """Page with information about the Docker engine and the swarm."""

    MARGIN = 0
    NEEDS = frozenset({Kind.NODE})

    def rows(self, ctx: RenderContext, width: int) -> Sequence[Line]:
        return info(ctx, width)

    def title(self, ctx: RenderContext) -> Line:
        return (("Info", ""), (f"  {info_title(ctx)}", "muted"))
