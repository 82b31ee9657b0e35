"""Page that explains why a Docker object, such as a service, is unhealthy."""

from __future__ import annotations

from collections.abc import Sequence

from tui.screens.pages.facts import ABSENT, GONE, FactsPage
from tui.text.span import Line
from tui.views.details.why import why
from tui.views.render import RenderContext


class WhyPage(FactsPage):
    """Page that explains why an object, such as a service, is unhealthy.

    The object is the last one in the breadcrumb path, ``location.scope``.
    """

    TITLE = "why"

    def rows(self, ctx: RenderContext, width: int) -> Sequence[Line]:
        explanation = why(self.location.scope[-1], ctx, width) if self.location.scope else None
        return explanation.lines if explanation is not None else ABSENT if ctx.replay else GONE
