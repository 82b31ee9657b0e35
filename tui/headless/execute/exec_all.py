"""``dnet-tui exec --all``: runs a command in all replicas of a service; identical output is shown once."""

from __future__ import annotations

import asyncio
import base64
import os
from collections.abc import Sequence
from dataclasses import replace

from backends.model.api import Json
from backends.operations.exec_results import (
    AT_ONCE,
    ExecResult,
    ResultGroup,
    grouped,
    run_one,
    worst,
)
from tui.headless import plain
from tui.headless.commands.containers import ExecCommand
from tui.headless.execute.exec import build_request, warn_of_unread_input
from tui.headless.find_container import Finder
from tui.headless.plain import SkippedNode
from tui.headless.settle import ConnectedCluster
from tui.text.ago import size
from tui.text.clean import clean
from tui.text.span import Line


async def run(connection: ConnectedCluster, args: ExecCommand) -> int:
    """Runs the user's command in every replica of a service and prints the results. Returns the exit code.

    Raises ``UsageError`` and ``BackendError``.
    """
    cluster = connection.cluster
    exec_request = replace(build_request(args), stdin=False, tty=False)
    finder = Finder(cluster, args.timeout)
    replicas = await finder.find_all(args.target, args.node)
    named = [(c, finder.name(c), finder.node(c)) for c in replicas.containers]
    gate = asyncio.Semaphore(AT_ONCE)
    tasks = [
        asyncio.create_task(run_one(cluster, c.key, ExecResult(name, node, c.id, c.node_id), exec_request, gate))
        for c, name, node in named
    ]
    results, stopped = await gather_results(
        tasks, [interrupted(ExecResult(n, node, c.id, c.node_id)) for c, n, node in named]
    )
    warn_of_unread_input(args)
    return report(results, replicas.unreachable, args, connection, stopped=stopped)


async def gather_results[T](tasks: Sequence[asyncio.Task[T]], fallbacks: Sequence[T]) -> tuple[list[T], bool]:
    """Awaits ``tasks`` and returns (results, interrupted).

    The second value is true if the wait was cancelled, for example by ctrl+c. If ``tasks[n]`` is cancelled, its result
    is ``fallbacks[n]``.
    """
    try:
        return [*await asyncio.gather(*tasks)], False
    except asyncio.CancelledError:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        return [
            other if task.cancelled() else task.result() for task, other in zip(tasks, fallbacks, strict=True)
        ], True


def interrupted(blank: ExecResult) -> ExecResult:
    """Returns the result to report for a command that the user interrupted with ctrl-c."""
    return replace(blank, problem="interrupted; the command may still be running", effective_code=130)


def report(
    results: Sequence[ExecResult],
    skipped: Sequence[SkippedNode],
    args: ExecCommand,
    connection: ConnectedCluster,
    *,
    stopped: bool,
) -> int:
    """Prints the results of a command that ran on several replicas or nodes, and returns the exit code.

    Identical output is printed only once. ``stopped`` means that the user interrupted the run; ``CancelledError`` is
    then raised after printing.
    """
    groups = grouped(results)
    if args.json:
        for result in results:
            plain.record(_record(result, next(g.differs for g in groups if result in g.results)))
    else:
        for group in groups:
            _show(group, groups[0].result, connection.style)
    plain.flush()
    plain.print_skipped(skipped, args.json, connection.cluster)
    plain.flush()
    if stopped:
        raise asyncio.CancelledError
    return worst(results, bool(skipped))


_FIELDS = {
    "name node node_id container_id exit_code stdout stderr": "",
    "differs": "`true` if the output or exit code is not the most common one",
    "encoding": "Of `stdout` and `stderr`: `utf-8`, or `base64` for binary output",
    "skipped_bytes": "How much output was cut",
    "problem": "Why the command did not start or finish, such as `killed by a signal`",
}
JSON = {"With `--all` or `--nodes`, one object per target": _FIELDS}


def _record(result: ExecResult, differs: bool) -> dict[str, Json]:
    texts: list[str] = []
    encoding = "utf-8"
    try:
        texts = [data.decode() for data in (result.stdout, result.stderr)]
    except UnicodeDecodeError:
        encoding = "base64"
        texts = [base64.b64encode(data).decode() for data in (result.stdout, result.stderr)]
    return {
        "name": result.name,
        "node": result.node if result.container_id else result.name,
        "node_id": result.node_id,
        "container_id": result.container_id,
        "exit_code": result.code,
        "differs": differs,
        "encoding": encoding,
        "stdout": texts[0],
        "stderr": texts[1],
        "skipped_bytes": result.skipped,
        "problem": result.problem,
    }


def _show(group: ResultGroup, reference: ExecResult, style: plain.Style) -> None:
    """Prints a command's output once for a group of replicas that all gave the same result.

    A ``!`` marks each line that is not in ``reference``, the most common result.
    """
    result = group.result
    status = result.problem if result.code is None else f"exit {result.code}"
    if result.code is not None and result.problem:
        status += f", {result.problem}"
    head: Line = (
        (", ".join(member.label for member in group.results), "bold"),
        ("  ", ""),
        (status, "err" if result.effective_code else "ok"),
    )
    if group.differs:
        head = (*head, ("  differs", "warn"))
    plain.line(head, replace(style, width=0))
    for name, data, other in (("", result.stdout, reference.stdout), ("2> ", result.stderr, reference.stderr)):
        reference_lines = set(other.splitlines()) if group.differs else None
        for row in data.splitlines():
            _row(row, "! " if reference_lines is not None and row not in reference_lines else "  ", name, style)
    if result.skipped:
        plain.line((("  ", ""), (f"{size(result.skipped)} more omitted", "warn")), style)


def _row(row: bytes, mark: str, name: str, style: plain.Style) -> None:
    if not os.isatty(1):
        plain.raw(mark.encode() + name.encode() + row + b"\n")
        return
    text = clean(row.decode("utf-8", "replace"))
    plain.line(((mark, "warn"), (name, "muted"), (text, "")), replace(style, width=0))
