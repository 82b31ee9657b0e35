"""Page with an image's layers, newest first, each with its size and the step that created it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from backends.change.steps import segment
from backends.model import Key
from backends.model.spec import as_object
from tui.screens.pages.facts import GONE, InspectPage
from tui.text.ago import ago, plural, size
from tui.text.span import Line
from tui.views.details.sheet import Sheet
from tui.views.render import RenderContext


class LayersPage(InspectPage):
    """Page that shows the layers of an image, like ``docker history``."""

    TITLE = "layers"

    def forget(self) -> None:
        self._layers: Sequence[Any] | None = None

    async def fetch(self, key: Key) -> None:
        image = self.ui.cluster.snapshot.images.get(key.id)
        if image is not None:
            engine = await self.ui.cluster.engine_at(image.node_id)
            history = await engine.call("GET", f"/images/{segment(image.image_id)}/history")
            self._layers = history if isinstance(history, list) else ()

    def rows(self, ctx: RenderContext, width: int) -> Sequence[Line]:
        image = ctx.snapshot.images.get(self.location.scope[-1].id)
        if image is None:
            return GONE
        sheet = Sheet(ctx, width, full=True)
        if self._layers is None:
            sheet.text(self.waiting)
            return sheet.lines
        layers = [as_object(layer) for layer in self._layers]
        filled = [layer for layer in layers if layer.get("Size")]
        sheet.head("Layers", f"{plural(len(filled), 'layer')}, {size(image.size)}")
        sheet.text(("Build steps that changed no files show no size.", "muted"))
        for layer in layers:
            layer_size = size(layer["Size"]) if layer.get("Size") else ""
            created_by = str(layer.get("CreatedBy", "")).removeprefix("/bin/sh -c #(nop)").strip()
            when = ago(float(layer.get("Created") or 0), ctx.now)
            sheet.text((f"{layer_size:>10}  ", "strong"), created_by, (f"  {when}", "muted"), hang=12)
        return sheet.lines
