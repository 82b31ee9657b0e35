"""Renders the rows of the dialog in which the user chooses a replica to open a shell in."""

from __future__ import annotations

from collections.abc import Sequence

from backends.model import Kind
from backends.state.relations import relations
from backends.util.quoting import command_line, over_ssh
from tui.actions.exec_targets import ExecTarget
from tui.text.fit import fit, wrap_line
from tui.text.span import BLANK, Line, line
from tui.text.symbols import state, sym
from tui.views.details.machines.access import access_line, address
from tui.views.details.sheet import grid
from tui.views.details.task import task_state_line
from tui.views.render import RenderContext


def picker_rows(choice: Sequence[ExecTarget], cursor: int, ctx: RenderContext, cells: int) -> list[Line]:
    """Renders the table in which the user picks a replica to open a shell in.

    ``choice`` holds the replicas, ``cursor`` is the index of the highlighted one, and ``cells`` is the table's width.
    """
    rows: list[list[Line | str]] = []
    for replica in choice:
        node = ctx.snapshot.nodes.get(replica.node_id)
        rows.append(
            [
                str(replica.slot) if replica.slot else replica.name.rpartition(".")[2],
                state_of(replica, ctx),
                ctx.snapshot.node_name(replica.node_id),
                ((replica.address, "muted"),),
                access_line(node, ctx) if node is not None else state("ready", "this engine"),
            ]
        )
    table = cursor_table(("SLOT", "STATE", "NODE", "ADDRESS", "ACCESS"), rows, cursor, cells)
    return [*table, BLANK, (("healthy replicas first, then those on this engine", "muted"),)]


def cursor_table(titles: Sequence[str], rows: Sequence[Sequence[Line | str]], cursor: int, cells: int) -> list[Line]:
    """Renders a table in which the row at the index ``cursor`` is highlighted over the full width."""
    head, *body = grid(titles, rows, cells - 2, cuts="m" * len(titles))
    out = [line("  ", *(((text, "faint"),) for text, _ in head))]
    for number, row in enumerate(body):
        padded = fit(row, cells - 2)
        if number == cursor:
            padded = tuple((text, f"{style} on_sel".strip()) for text, style in padded)
        out.append(line((sym("cursor") if number == cursor else " ", "accent"), " ", padded))
    return out


def state_of(replica: ExecTarget, ctx: RenderContext) -> Line:
    """Formats a replica's health status. For a replica without a health check, formats the task's state instead."""
    if replica.health:
        return state(replica.health)
    related = relations(ctx.snapshot)
    container = ctx.snapshot.containers.get(replica.key.id) if replica.key.kind is Kind.CONTAINER else None
    task = related.task_of(container) if container is not None else ctx.snapshot.tasks.get(replica.key.id)
    return task_state_line(task, ctx) if task is not None else state("running")


def equivalent_command_rows(replica: ExecTarget, ctx: RenderContext, cells: int) -> list[Line]:
    """Renders the ``docker exec`` command, over SSH if needed, that opens a shell in ``replica``."""
    access_status = ctx.access_status.get(replica.node_id)
    target = access_status.link.target if access_status is not None and access_status.link is not None else None
    container = ctx.snapshot.containers.get(replica.key.id)
    task = ctx.snapshot.tasks.get(replica.key.id)
    name = container.name if container is not None else task.container_id[:12] if task is not None else replica.name
    remote = replica.node_id not in ("", ctx.snapshot.node_id)
    login = address(target).rpartition(":")[0] if target is not None else ctx.snapshot.node_name(replica.node_id)
    port = ["-p", str(target.port)] if target is not None and target.port != 22 else []
    command = command_line("docker exec -it", name, "sh")
    rows = wrap_line(((over_ssh(["-t", *port, login], command) if remote else command, ""),), cells, indent=2)
    return [
        (("Equivalent command", "strong bold"),),
        *rows,
        (("As another user or in another directory: :exec NAME -u USER -w DIR", "muted"),),
    ]
