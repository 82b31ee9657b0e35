"""The Compose projects table, which replaces the stacks table on a standalone engine."""

from __future__ import annotations

from backends.model import Kind
from backends.state.projects import Project, projects
from backends.state.severity import rank, severity
from tui.text.span import Line
from tui.views.details.project import project_detail, project_state_counts, project_state_line
from tui.views.render import RenderContext
from tui.views.tables.cells import age_column, count_column, name_column
from tui.views.tables.spec import Column, TableSpec


def running_line(project: Project, ctx: RenderContext) -> Line:
    return ((f"{project.running}/{len(project.containers)}", "warn bold" if _fault(project, ctx) else ""),)


def _fault(project: Project, ctx: RenderContext) -> bool:
    return any(severity(state) in ("err", "warn") for state in project_state_counts(project, ctx))


def worst_state(project: Project, ctx: RenderContext) -> tuple[int, str]:
    return min((rank(state), state) for state in project_state_counts(project, ctx))


#: Uses the column IDs of the stacks table, so the same keys sort both.
PROJECTS: TableSpec[Project] = TableSpec(
    id="stacks",
    scoped=False,
    title="Compose projects",
    kind=Kind.PROJECT,
    rows=lambda s, p: projects(s).values(),
    depends=frozenset({Kind.CONTAINER}),
    columns=(
        name_column("name", "NAME", 20, lambda r, ctx: r.name),
        Column("state", "STATE", 28, project_state_line, worst_state, keep=True, sort_key="S"),
        count_column("services", "SERVICES", 8, lambda r, ctx: len(r.services), drop_order=3, sort_key="C"),
        count_column(
            "tasks", "CONTAINERS", 10, lambda r, ctx: len(r.containers), running_line, keep=True, sort_key="O"
        ),
        count_column("networks", "NETWORKS", 8, lambda r, ctx: len(r.networks), drop_order=2, sort_key="W"),
        age_column("age", "AGE", 4, lambda r: r.created, drop_order=1, sort_key="B"),
    ),
    order=("name",),
    filters={
        "name": lambda r, ctx: r.name,
        "state": lambda r, ctx: " ".join(project_state_counts(r, ctx)),
        "service": lambda r, ctx: " ".join(r.services),
        "network": lambda r, ctx: " ".join(r.networks),
    },
    fault=_fault,
    detail=project_detail,
    empty=("No compose projects on this engine.", "docker compose up -d starts one. Stacks need a swarm."),
    needs=frozenset({Kind.CONTAINER}),
)
