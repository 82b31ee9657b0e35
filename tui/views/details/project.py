"""Detail view of a Compose project: its file, services and containers."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping

from backends.model import Container, Service, Snapshot
from backends.state.deploy_tools import managed_text
from backends.state.findings import is_looping
from backends.state.projects import Project, service_of
from backends.util.wording import listing, short_image
from tui.text.span import Line, muted
from tui.text.symbols import health_state
from tui.views.details.container import container_state_line, container_status
from tui.views.details.machines.access import is_stale
from tui.views.details.sheet import Sheet, tally
from tui.views.render import Detail, RenderContext


def managers_text(members: Iterable[Service | Container], snapshot: Snapshot) -> str:
    """Names the tools that manage the services of a stack, or the containers of a project."""
    return ", ".join(sorted({managed_text(member, snapshot) for member in members} - {""}))


def project_state_counts(project: Project, ctx: RenderContext) -> Mapping[str, int]:
    if is_stale(project.node_id, ctx):
        return {"unknown": len(project.containers)}
    return Counter(
        "failing" if is_looping(container, ctx.snapshot) else container_status(container, ctx.snapshot)[0]
        for container in project.containers
    )


def project_state_line(project: Project, ctx: RenderContext) -> Line:
    """Formats a Compose project's container counts by state: ``✗ 1 failed  ● 2 running``."""
    return tally(project_state_counts(project, ctx))


def _container_line(container: Container, ctx: RenderContext) -> Line:
    if is_stale(container.node_id, ctx):
        return health_state("unknown")
    if is_looping(container, ctx.snapshot):
        return health_state("failing", "keeps restarting")
    return container_state_line(container, ctx)


def project_detail(project: Project, ctx: RenderContext, cells: int, *, full: bool = False) -> Detail:
    """Renders a Compose project for the detail pane, or for the full-screen view if ``full`` is set."""
    sheet = Sheet(ctx, cells, full=full)
    sheet.fact("state", project_state_line(project, ctx))
    if project.node_id:
        sheet.fact("node", ctx.snapshot.node_name(project.node_id), ("   Compose project", "muted"))
    sheet.fact("managed by", managers_text(project.containers, ctx.snapshot))
    sheet.fact("containers", f"{project.running} of {len(project.containers)} running")
    sheet.fact("services", listing(project.services, max_items=99 if full else 6))
    sheet.fact("file", project.files.replace(",", ", ") or ("unknown", "muted"))
    compact = sheet.lines
    rows = [(service_of(c), _container_line(c, ctx), muted(short_image(c.image))) for c in project.containers]
    sheet.grid(("Containers", "state", "image"), rows, cuts="m l")
    return sheet.detail(project.name, compact[:6], project.command)
