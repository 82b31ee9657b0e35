"""A plan as lines: summary, warnings, changed values, moving tasks, quorum, facts and the equal command."""

from __future__ import annotations

import json
from collections.abc import Sequence

from backends.change.cli.secrets import redacted_body
from backends.change.diagnostic import Severity, said
from backends.change.node.drain import Drain, Moved
from backends.change.node.quorum import QuorumChange, Votes
from backends.change.plan import Plan
from backends.change.predict.effects import PredictedEffect
from backends.change.predict.summary import lost_volumes, mounted_at, when_deleted
from backends.change.steps import ApiCall
from backends.change.story import ChangedValue, Effect, Fate, ServiceFate
from backends.state.wording import differing, image_change, listing, plural
from tui.details.sheet import grid, hung
from tui.look.symbols import sym
from tui.text.fit import cut_line, line_width, wrap
from tui.text.span import BLANK, Line, line

#: Rows of moving services, and of changed values, that are shown at most.
MOST = 8
#: Cells from the start of a word to its text.
WORD = 12
#: Minimum width for tables with all of their columns.
ROOMY = 90


def plan_rows(plan: Plan, cells: int) -> list[Line]:
    """All of it but what is typed and pressed."""
    return [
        BLANK,
        *_sentences(plan, cells),
        *_wrong(plan, cells),
        *_known([text for text in plan.warned if text not in plan.footnotes], cells),
        *_notes(plan, cells),
        *(_quorum(plan.quorum, cells) if plan.quorum is not None else ()),
        *_volumes(lost_volumes(plan.effects), cells),
        *_changes(plan.values, cells),
        *_services(plan.services, cells),
        *(_moves(plan.drain, cells) if plan.drain is not None else ()),
        *_ways(plan, cells),
        *_known(plan.footnotes, cells),
        BLANK,
        *(row for word, text in plan.facts for row in _fact(word, text, cells)),
        *_fact("equals", plan.shown, cells),
    ]


def _sentences(plan: Plan, cells: int) -> list[Line]:
    """The summary; changed values have rows of their own further down."""
    if plan.refusal is not None:
        return hung((f"{sym('fail')} ", "err"), plan.refusal.sentence, cells, "strong bold", limit=3)
    # The quorum has a table of its own.
    texts = [text for text in plan.main if plan.quorum is None or text != plan.quorum.sentence]
    return [((row, ""),) for text in texts for row in wrap(text, cells, limit=4)]


def _wrong(plan: Plan, cells: int) -> list[Line]:
    """Errors of the plan."""
    mark = (f"{sym('fail')} ", "err")
    return [row for finding in plan.errors for row in hung(mark, said(finding), cells, "err", limit=3)]


def _notes(plan: Plan, cells: int) -> list[Line]:
    """Notes that are no warnings."""
    found = [said(finding) for finding in plan.findings if finding.severity is Severity.NOTE]
    return [((row, "muted"),) for text in found for row in wrap(text, cells, limit=2)]


def _known(texts: Sequence[str], cells: int) -> list[Line]:
    out: list[Line] = [BLANK] if texts else []
    if len(texts) > 1:
        out.append(line((f"{sym('look')} ", "warn"), (f"{len(texts)} warnings", "strong bold")))
    mark = (f"{sym('look')} " if len(texts) == 1 else "- ", "warn")
    return [*out, *(row for text in texts for row in hung(mark, text, cells, limit=3))]


def section(title: str, right: str, cells: int) -> list[Line]:
    """``── Moving tasks ────── a forecast: the scheduler decides ──``, below a blank row."""
    left = f"── {title} "
    tail = f" {right} ──" if right and len(left) + len(right) + 6 < cells else ""
    thin = "─" * max(0, cells - line_width(((left, ""),)) - line_width(((tail, ""),)))
    return [BLANK, line(("── ", "line"), (title, "strong bold"), (f" {thin}", "line"), (tail, "muted"))]


def _quorum(change: QuorumChange, cells: int) -> list[Line]:
    def row(word: str, votes: Votes) -> tuple[str | Line, ...]:
        marks = sym("ok") * min(votes.managers, 9)
        spare = str(max(0, votes.spare)) if votes.held else f"{sym('fail')} no quorum"
        tone = "" if votes.held else "err"
        count = line((marks, "ok" if votes.held else "err"), f"  {votes.managers}")
        return (word, count, str(votes.needed), ((spare, tone),))

    rows = [row("now", change.before), row("after", change.after)]
    return [BLANK, *grid(("", "MANAGERS", "NEEDED", "MAY FAIL"), rows, cells, "llll")]


_EFFECTS = {Effect.NONE: ("nothing restarts", "muted"), Effect.MOVES: ("moves some", "warn")}


def _changes(found: Sequence[ChangedValue], cells: int) -> list[Line]:
    """Changed values, before and after, with their effect on tasks."""
    if not found:
        return []
    rows = [_value_row(v, "", (_EFFECTS.get(v.effect, ("restarts", "warn")),), cells) for v in found[:MOST]]
    out = section("Changes", plural(len(found), "value"), cells)
    return [*out, *_value_grid(("VALUE", "FROM → TO", "TASKS"), rows, cells), *_more(len(found))]


#: The cells of a row, and a line of the whole width below it.
_Row = tuple[tuple[str | Line, ...], str]


def _value_row(value: ChangedValue, indent: str, remark: Line, cells: int) -> _Row:
    """Values too long for their column get a line of their own, cut down to the part that differs."""
    what, before, after = value.what, value.before or "none", value.after or "none"
    member = value.before or value.after
    if not (value.before and value.after) and member and what.endswith(f" {member}"):  # a constraint, for one
        what = what.removesuffix(f" {member}")
    text = image_change(before, after) if what == "image" and value.before and value.after else f"{before} → {after}"
    if len(text) <= cells // 3:
        return (f"{indent}{what}", text, remark), ""
    indent_below = f"{indent}  "
    if len(indent_below + text) > cells:
        text = " → ".join(differing(before, after, (cells - len(indent_below) - 3) // 2))
    return (f"{indent}{what}", "", remark), f"{indent_below}{text}"


def _value_grid(heads: Sequence[str], rows: Sequence[_Row], cells: int) -> list[Line]:
    head, *lines = grid(heads, [row for row, _ in rows], cells, "lll", "mmr")
    out = [head]
    for shown, (_, below) in zip(lines, rows, strict=True):
        out += [shown, cut_line(((below, ""),), cells)] if below else [shown]
    return out


def _volumes(volumes: Sequence[PredictedEffect], cells: int) -> list[Line]:
    """Each anonymous volume that goes."""
    if not volumes:
        return []
    rows: list[tuple[str | Line, ...]] = [
        (volume.name[:12] or "name unknown", mounted_at(volume), ((when_deleted(volume), "err"),))
        for volume in volumes[:MOST]
    ]
    out = section("Anonymous volumes", plural(len(volumes), "volume"), cells)
    return [*out, *grid(("VOLUME", "MOUNTED AT", "DATA"), rows, cells, "lll", "rmr"), *_more(len(volumes))]


#: Mark and tone of what happens to a service.
_FATES = {Fate.REMOVED: ("-", "err"), Fate.CHANGED: ("±", "warn"), Fate.CREATED: ("+", "ok"), Fate.LEFT: (" ", "")}


def _services(found: Sequence[ServiceFate], cells: int) -> list[Line]:
    """Each service of a stack, with its changed values under it."""
    if not found:
        return []
    rows: list[_Row] = []
    for one in found:
        mark, tone = _FATES[one.fate]
        quiet = "muted" if one.fate is Fate.LEFT else ""
        name = line((f"{mark} ", tone), (one.name, quiet or "strong bold"))
        rows.append(((name, ((one.fate, quiet),), ((one.tasks, "warn" if one.stops else "muted"),)), ""))
        for value in one.values[:MOST]:
            lost: Line = ((f"{sym('look')} was changed since", "warn"),) if value.by_hand else BLANK
            rows.append(_value_row(value, "    ", lost, cells))
        if len(one.values) > MOST:
            rows.append(((((f"    {len(one.values) - MOST} more", "muted"),), "", ""), ""))
    out = section("Services", "what is not shown is not written", cells)
    return [*out, *_value_grid(("SERVICE", "FROM → TO", "TASKS"), rows, cells)]


def _more(count: int) -> list[Line]:
    return [((f"{count - MOST} more", "muted"),)] if count > MOST else []


def _moves(effects: Drain, cells: int) -> list[Line]:
    if not effects.moved:
        return []
    wide = cells >= ROOMY
    heads = ("SERVICE", "TASKS", *(("MAY RUN ON",) if wide else ()), "LIKELY", "DOWN FOR", "NOTE")
    rows: list[tuple[str | Line, ...]] = []
    for moved in effects.moved[:MOST]:
        row: list[str | Line] = [((moved.service.name, "strong"),), str(len(moved.tasks))]
        if wide:
            row.append(listing(moved.to, 3) if moved.to else "")
        likely: str | Line = moved.to[0] if moved.to else ""
        if moved.stranded:
            likely = ((f"{sym('fail')} no node", "err"),)
        tone = "warn" if not moved.rest and not moved.stays else ""
        rows.append((*row, likely, ((moved.down, tone),), _note(moved)))
    out = section("Moving tasks", "a forecast: the scheduler decides", cells)
    out += grid(heads, rows, cells, "lr" + "l" * (len(heads) - 2), "mr" + "r" * (len(heads) - 2))
    return [*out, *_more(len(effects.moved))]


def _note(moved: Moved) -> Line:
    if moved.stays:
        return (("stops, does not move", "muted"),)
    if moved.data:
        return ((f"{sym('fail')} data stays behind", "err"),)
    if moved.ports:
        return ((f"port {listing(moved.ports, 2)} moves along", "warn"),)
    return ((f"{moved.rest} of {moved.rest + len(moved.tasks)} keep running", "muted"),) if moved.rest else ()


def _ways(plan: Plan, cells: int) -> list[Line]:
    """Safe alternatives."""
    if plan.refusal is None or not plan.refusal.ways:
        return []
    out = section("Safe alternatives", "", cells)
    for number, way in enumerate(plan.refusal.ways, 1):
        out += hung((f"{number}  ", "accent"), way, cells, limit=2)
    return out


def _fact(word: str, text: str, cells: int) -> list[Line]:
    return hung((word.ljust(WORD), "muted"), text, max(20 + WORD, cells), limit=4)


def request_rows(steps: Sequence[ApiCall], cells: int) -> list[Line]:
    """Requests made and to be sent, bodies as JSON without their secrets."""
    asked = [step for step in steps if step.reads]
    writes = [step for step in steps if not step.reads]
    out: list[Line] = []
    if asked:
        out += section("Read", "", cells)
        out += [cut_line(line(("GET    ", "muted"), step.path), cells) for step in asked]
    out += section("Would send, in this order" if writes else "Nothing to send", "", cells)
    for step in writes:
        out.append(cut_line(line((f"{step.method:<7}", "muted"), step.path), cells))
        if step.body is not None:
            text = json.dumps(redacted_body(step.body), indent=2, ensure_ascii=False)
            out += [line(("       ", ""), (row, "")) for row in text.splitlines()]
    return out
