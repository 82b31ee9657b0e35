"""Renders the result of a shell command that was run on a node to fix a network problem."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from backends.util.redaction import redacted_text
from tui.text.span import Line
from tui.text.symbols import sym
from tui.views.details.sheet import Sheet
from tui.views.render import RenderContext

if TYPE_CHECKING:
    from backends.diagnosis.faults.fix_run import FixResult


def result_lines(result: FixResult, ctx: RenderContext, cells: int, max_output: int | None = None) -> Sequence[Line]:
    """Renders the exit code, the command, and the last ``max_output`` lines of its output."""
    sheet, output = Sheet(ctx, cells), result.output.splitlines()
    sign, style = ("ok", "ok") if result.code == 0 else ("fail", "err")
    if result.started and result.code is None:
        sign, style = "unknown", "warn"
    sheet.text((f"{sym(sign)} ", style), result.summary, hang=2)
    sheet.verbatim(f"# {redacted_text(result.fix.command)}", "muted", indent=2)
    if max_output is not None and len(output) > max_output:
        sheet.note(f"{len(output) - max_output} earlier lines are not shown; see :journal", indent=2)
        output = output[-max_output:]
    if output:
        sheet.verbatim("\n".join(output), indent=2)
    return sheet.lines
