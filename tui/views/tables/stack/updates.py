"""The table that shows, for each service of a stack, whether the registry has a newer image for its tag."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from backends.model import Kind, Service, Snapshot
from backends.state.relations import relations
from backends.util.quoting import command_line
from backends.util.wording import short_image
from tui.text.span import Line
from tui.text.symbols import state
from tui.views.details.sheet import Sheet
from tui.views.locations import Location
from tui.views.render import Detail, RenderContext
from tui.views.tables.cells import image_column, name_column, text_column
from tui.views.tables.spec import Column, TableSpec, affected_by

if TYPE_CHECKING:
    from backends.operations.newer_images import ImageComparison

#: Returns how a service's image compares with the registry's; ``None`` until the registry has responded.
Results = Callable[[Service], "ImageComparison | None"]
NEWER = "newer digest available"
#: Maps each text of the REGISTRY column, in sort order, to (state that gives its symbol and colour, explanation).
_VERDICTS = {
    NEWER: ("stale", "The tag now points to a different image."),
    "unknown": ("unknown", ""),
    "checking": ("updating", ""),
    "up to date": ("healthy", "The service runs the image that the tag points to."),
    "pinned": ("none", "The image was given by digest, so it does not follow a tag. Change it in the Compose file."),
}


def services_of(snapshot: Snapshot, location: Location) -> Iterable[Service]:
    return relations(snapshot).services_of_stack(location.scope[-1].id) if location.scope else ()


def verdict(service: Service, result: ImageComparison | None) -> str:
    if service.is_pinned:
        return "pinned"
    return "checking" if result is None else "unknown" if result.problem else NEWER if result.newer else "up to date"


def _short_name(service: Service, _: RenderContext) -> str:
    return service.name.removeprefix(f"{service.stack}_")


def _digest(service: Service) -> str:
    return service.image.partition("@")[2]


def updates_table(results: Results) -> TableSpec[Service]:
    def status(service: Service, _: RenderContext) -> str:
        return verdict(service, results(service))

    def cell(service: Service, ctx: RenderContext) -> Line:
        text, result = status(service, ctx), results(service)
        reason = result.problem if result and _digest(service) else "has no digest"
        return state(_VERDICTS[text][0], f"{text}: {reason}" if text == "unknown" else text)

    def detail(service: Service, ctx: RenderContext, cells: int) -> Detail:
        sheet = Sheet(ctx, cells)
        sheet.fact("registry", cell(service, ctx))
        sheet.fact("", (_VERDICTS[status(service, ctx)][1], "muted"))
        sheet.fact("image", short_image(service.image))
        sheet.fact(
            "digest", _digest(service).removeprefix("sha256:") or "none; an update pins the tag's current digest"
        )
        compact = sheet.lines
        return sheet.detail(service.name, compact, command_line("dnet-tui update-images", service.stack, service.name))

    def note(ctx: RenderContext, location: Location) -> str:
        newer = sum(status(service, ctx) == NEWER for service in services_of(ctx.snapshot, location))
        return f"services, {newer} with a newer digest" if newer else ""

    return TableSpec(
        id="updates",
        title="Updates",
        rows=services_of,
        objects=lambda r: (r.key,),
        subject=lambda _: None,
        depends=frozenset({Kind.SERVICE}),
        affected=affected_by(frozenset({Kind.SERVICE})),
        columns=(
            name_column("name", "SERVICE", 20, _short_name, narrow=16),
            image_column(32, lambda r: r.image, keep=True, narrow=28),
            text_column("digest", "DIGEST", 12, lambda r, ctx: _digest(r)[7:19], "muted", drop_order=1),
            Column(
                "registry", "REGISTRY", 0, cell, lambda r, ctx: [*_VERDICTS].index(status(r, ctx)), keep=True, narrow=24
            ),
        ),
        order=("name",),
        filters={"name": lambda r, ctx: r.name, "image": lambda r, ctx: r.image, "registry": status},
        fault=lambda r, ctx: status(r, ctx) in (NEWER, "unknown"),
        detail=detail,
        note=note,
        empty=("This stack has no services.", ""),
        needs=frozenset({Kind.SERVICE}),
        shows_ages=False,
    )


#: An empty instance of the table, from which key bindings and help are generated.
UPDATES = updates_table(lambda _: None)
