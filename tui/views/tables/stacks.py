"""Defines the table that lists the stacks."""

from __future__ import annotations

from backends.model import STACK_LABEL, Changes, Key, Kind, Snapshot, Stack
from backends.model.container import PROJECT_LABEL
from backends.state.severity import rank, severity
from tui.text.ago import stamp
from tui.text.span import Line
from tui.views.details.stack.revisions import current_revision, revision_cell
from tui.views.details.stack.stack import (
    is_stopped,
    stack_detail,
    stack_healths,
    stack_services,
    stack_state_counts,
    stack_state_line,
    stack_tasks,
)
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.cells import age_column, count_column, name_column, text_column
from tui.views.tables.load import load_measures, metric_columns
from tui.views.tables.spec import Column, Record, TableSpec

#: (service label, tool that sets it). Used to tell which tool deployed a stack.
_DEPLOY_TOOLS = (("com.docker.stack.image", "docker stack deploy"), (PROJECT_LABEL, "docker compose"))


def _affected(snapshot: Snapshot, location: Location, changes: Changes) -> set[Key] | None:
    """Returns the keys of the rows in the stack list to rebuild after ``changes``; ``None`` means all.

    A stack's row is rebuilt if the stack, one of its services or one of its tasks has changed.
    """
    keys: set[Key] = set()
    for key in changes.keys:
        if key.kind is Kind.STACK:
            keys.add(key)
        elif key.kind in (Kind.NODE, Kind.VOLUME):
            return None
        elif key.kind in (Kind.SERVICE, Kind.TASK):
            task = snapshot.tasks.get(key.id) if key.kind is Kind.TASK else None
            service = snapshot.services.get(task.service_id if task else key.id)
            if service is not None and service.labels.get(STACK_LABEL):
                keys.add(Key(Kind.STACK, service.stack))
    return keys


def _tasks(stack: Stack, ctx: RenderContext) -> Line:
    running, desired = stack_tasks(stack, ctx)
    return ((f"{running}/{desired}", "warn bold" if running < desired else ""),)


def _worst(stack: Stack, ctx: RenderContext) -> tuple[int, str]:
    counts = stack_state_counts(stack, ctx)
    return min(((rank(state), state) for state in (("stopped",) if is_stopped(counts) else counts)), default=(9, ""))


def _revision_order(stack: Stack, ctx: RenderContext) -> tuple[int, int]:
    current = current_revision(stack, ctx)
    return -len(current.remarks), -current.number


def _deployed_by(stack: Stack, ctx: RenderContext) -> str:
    labels = [key for s in stack_services(stack, ctx.snapshot) for key in s.labels]
    return next((tool for label, tool in _DEPLOY_TOOLS if label in labels), "")


_FIELDS = {
    "name running wanted replicas services networks configs secrets created": "",
    "state": "That of its worst service",
    "deployed_by": "`docker stack deploy`, `docker compose` or empty",
    "revision revision_status": "The number and status of the newest revision, or `null`",
    "drifted": (
        "The services changed by hand since then. `null` if no revision is readable, or during a stack command"
    ),
}


def _record(stack: Stack, ctx: RenderContext) -> Record:
    snapshot = ctx.snapshot
    healths = stack_healths(stack, ctx)
    current = current_revision(stack, ctx)
    drift = current.drift
    return {
        "name": stack.name,
        "state": _worst(stack, ctx)[1],
        "running": sum(h.running for h in healths),
        "wanted": sum(h.desired for h in healths if h.state != "complete"),
        "replicas": "{}/{}".format(*stack_tasks(stack, ctx, as_docker=True)),
        "services": [service.name for service in stack_services(stack, snapshot)],
        "networks": [snapshot.networks[id].name for id in stack.networks if id in snapshot.networks],
        "configs": [snapshot.configs[id].name for id in stack.configs if id in snapshot.configs],
        "secrets": [snapshot.secrets[id].name for id in stack.secrets if id in snapshot.secrets],
        "deployed_by": _deployed_by(stack, ctx),
        "created": stamp(stack.created),
        "revision": current.number or None,
        "revision_status": current.status,
        "drifted": None if drift is None or drift.problem else [change.name for change in drift.by_hand],
    }


STACKS: TableSpec[Stack] = TableSpec(
    id="stacks",
    scoped=False,
    title="Stacks",
    kind=Kind.STACK,
    rows=lambda s, p: s.stacks.values(),
    row=lambda s, p, k: s.stacks.get(k.id),
    affected=_affected,
    depends=frozenset({Kind.SERVICE, Kind.TASK, Kind.NODE, Kind.VOLUME}),
    columns=(
        name_column("name", "NAME", 20, lambda r, ctx: r.name, narrow=16),
        Column("state", "STATE", 28, stack_state_line, _worst, keep=True, sort_key="S", narrow=14),
        Column(
            "revision",
            "REVISION",
            20,
            lambda r, ctx: revision_cell(current_revision(r, ctx)),
            _revision_order,
            keep=True,
            narrow=19,
        ),
        count_column(
            "services", "SERVICES", 8, lambda r, ctx: len(stack_services(r, ctx.snapshot)), drop_order=3, sort_key="C"
        ),
        count_column("tasks", "TASKS", 9, lambda r, ctx: stack_tasks(r, ctx)[1], _tasks, drop_order=4, sort_key="O"),
        count_column("networks", "NETWORKS", 8, lambda r, ctx: len(r.networks), drop_order=2, sort_key="W"),
        age_column("age", "AGE", 4, lambda r: r.created, drop_order=1, sort_key="B"),
        *metric_columns(lambda r: r.key, shown=2, drop_order=0),
        text_column("maker", "DEPLOYED WITH", 20, _deployed_by, "muted", wide=True),
    ),
    order=("name",),
    measures=load_measures(lambda r: r.key),
    filters={
        "name": lambda r, ctx: r.name,
        "state": lambda r, ctx: " ".join(stack_state_counts(r, ctx)),
        "revision": lambda r, ctx: " ".join(current_revision(r, ctx).remarks),
        "service": lambda r, ctx: " ".join(s.name for s in stack_services(r, ctx.snapshot)),
        "network": lambda r, ctx: " ".join(
            ctx.snapshot.networks[i].name for i in r.networks if i in ctx.snapshot.networks
        ),
    },
    fault=lambda r, ctx: any(severity(state) in ("err", "warn") for state in stack_state_counts(r, ctx)),
    record=_record,
    fields=_FIELDS,
    cli_columns="name state replicas services age networks configs+ secrets+",
    detail=stack_detail,
    empty=("No stacks in this swarm yet.", "Press n to deploy one from a Compose file."),
    needs=frozenset({Kind.SERVICE, Kind.NETWORK, Kind.CONFIG}),
)
