"""Page that shows all fields of one Docker object as searchable YAML or JSON.

IDs, times and sizes are annotated. For example, an ID is followed by the name of its object.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from backends.model import Key
from backends.model.api import Json
from backends.state.secrets import service_secrets
from backends.util.redaction import redacted
from tui.screens.pages.facts import InspectPage
from tui.text.ago import ago, number
from tui.text.fit import line_width
from tui.text.span import Line
from tui.text.symbols import sym
from tui.views.details.objects import get, name_of
from tui.views.details.raw import RawDocument, as_json, as_yaml, render
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.widgets.frame import titles


class YamlPage(InspectPage):
    """Page that shows an object's inspect data with secrets redacted. The user can copy or save it.

    ``location.argument`` selects the format: ``json`` or ``yaml``.
    """

    def __init__(self, location: Location) -> None:
        super().__init__(location)
        self._read_at = 0.0
        self._hides = False
        self._widest = 0
        self._page_actions |= {"copy-with-secrets": self._copy_with_secrets, "toggle-json": self._toggle_json}

    @property
    def _format(self) -> str:
        return "json" if self.location.argument == "json" else "yaml"

    def forget(self) -> None:
        self._document: Json = None
        self._raw = RawDocument("", ())

    async def fetch(self, key: Key) -> None:
        self._document = await self.ui.cluster.inspect(key)
        self._read_at = self.ui.session.clock()
        self._render_document()

    def _render_document(self) -> None:
        if self._document is not None and self._ctx is not None:
            snapshot = self._ctx.snapshot
            shown = redacted(self._document, service_secrets(get(snapshot, self.location.scope[-1]), snapshot))
            self._hides = shown != self._document
            self._raw = render(shown, snapshot, self._ctx.now, form=self._format)
            self._widest = max(map(line_width, self._raw.lines), default=0)

    def rows(self, ctx: RenderContext, width: int) -> Sequence[Line]:
        return self._raw.lines or ((self.waiting,),)

    def _copy_with_secrets(self) -> None:
        if self._document is not None:
            text = (as_json if self._format == "json" else as_yaml)(self._document)
            self.ui.copy(text, f"the {self._format.upper()} with its secrets")

    def _toggle_json(self) -> None:
        self.location = replace(self.location, argument="json" if self._format == "yaml" else "yaml")
        self._render_document()
        self._show(keep=False)

    def text(self) -> str:
        return self._raw.text

    def file_name(self, ctx: RenderContext) -> str:
        return f"{name_of(ctx.snapshot, self.location.scope[-1])}.{self._format}"

    def title(self, ctx: RenderContext) -> Line:
        return titles.path(ctx.snapshot, self.location, self._format)

    def title_counts(self, ctx: RenderContext) -> Line:
        if not self._raw.lines:
            return ()
        hidden = "secrets hidden" if self._hides else ""
        right = self.ui.keymap.key("move.right") if self._widest > self.view.text_width else ""
        lines = f"{number(len(self._raw.lines))} lines{right and f', {right} scrolls'}"
        parts = (self.hits, hidden, lines, f"read {ago(self._read_at, ctx.now)}")
        return (("   ".join(filter(None, parts)), ""),)

    def as_of(self, ctx: RenderContext) -> Line:
        if self._problem and self._raw.lines:
            return ((f"{sym('look')} {self._problem}", "warn bold"),)
        return super().as_of(ctx)
