from __future__ import annotations

from backends.diagnosis.faults.causes import CauseGroup, CauseTrait, FaultCause
from scripts.reference import table

_INTRODUCTION = """# Causes of network faults

[Trace and doctor](../trace.md) and [URL traces](../routes.md) report these IDs. With `--json`, `cause` is the ID,
`message` the explanation, `fix` the command, and `fix_on` the node to run it on. Not every case has a fix.
The last column names the doctor's check that fails; the fault is an error unless marked as a warning."""


def _row(cause: FaultCause) -> tuple[str, ...]:
    checks = ", ".join(check.label for check in cause.spec.checks)
    return f"`{cause}`", cause.spec.meaning, cause.spec.fix, checks + " (warning)" * cause.has(CauseTrait.MINOR)


def page() -> str:
    header = ("Cause", "Meaning", "Fix", "Doctor")
    sections = (f"## {group.value}\n\n{table(header, map(_row, group.causes))}" for group in CauseGroup)
    return "\n\n".join((_INTRODUCTION, *sections)) + "\n"
