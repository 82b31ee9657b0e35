"""Detail view of a Compose project: its file, services and containers."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

from backends.state.projects import Project, service_of
from backends.util.wording import listing, short_image
from tui.text.span import Line, muted
from tui.views.details.container import container_state_line, container_status
from tui.views.details.sheet import Sheet, tally
from tui.views.render import Detail, RenderContext


def project_state_counts(project: Project, ctx: RenderContext) -> Mapping[str, int]:
    return Counter(container_status(container, ctx.snapshot)[0] for container in project.containers)


def project_state_line(project: Project, ctx: RenderContext) -> Line:
    """Formats a Compose project's container counts by state: ``✗ 1 failed  ● 2 running``."""
    return tally(project_state_counts(project, ctx))


def project_detail(project: Project, ctx: RenderContext, cells: int, *, full: bool = False) -> Detail:
    """Renders a Compose project for the detail pane, or for the full-screen view if ``full`` is set."""
    sheet = Sheet(ctx, cells, full=full)
    sheet.fact("state", project_state_line(project, ctx))
    sheet.fact("containers", f"{project.running} of {len(project.containers)} running")
    sheet.fact("services", listing(project.services, max_items=99 if full else 6))
    sheet.fact("file", project.files.replace(",", ", ") or ("unknown", "muted"))
    compact = sheet.lines
    rows = [(service_of(c), container_state_line(c, ctx), muted(short_image(c.image))) for c in project.containers]
    sheet.grid(("Containers", "state", "image"), rows, cuts="m l")
    return sheet.detail(project.name, compact[:6], project.command)
