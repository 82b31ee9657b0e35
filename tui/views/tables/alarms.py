"""The table of alarms, with each one's time, cause and state, and the list of rules that raise alarms."""

from __future__ import annotations

from collections.abc import Callable

from backends.model import Key, Kind
from backends.state.alarms import CHANNELS, WEBHOOK, Alarm, Alarms, Rule
from backends.util import folders
from backends.util.quoting import command_line
from backends.util.wording import times
from tui.text.ago import clock, duration, span
from tui.text.fit import line_width, wrap_line
from tui.text.span import BLANK, Line, line, muted, plain
from tui.text.symbols import sym
from tui.views.details.sheet import Sheet, grid, labelled, one_row, spaced
from tui.views.render import Detail, RenderContext
from tui.views.tables.cells import name_column, text_column, time_column
from tui.views.tables.spec import Column, TableSpec

#: Minimum width for showing the rules as a table.
_RULES_TABLE_WIDTH = 90


def _state(alarm: Alarm, alarms: Alarms, now: float) -> Line:
    if alarm.resolved_at is not None:
        return ((f"{sym('ended')} resolved", "muted"),)
    if alarms.is_muted(alarm, now):
        return ((f"{sym('paused')} muted", "muted"),)
    return ((f"{sym('fail' if alarm.severity == 'err' else 'look')} open", alarm.severity),)


def _fired(alarm: Alarm, ctx: RenderContext) -> Line:
    return muted("earlier" if alarm.preexisting else clock(alarm.fired_at or alarm.since, ctx.now))


def _elapsed(alarm: Alarm, ctx: RenderContext) -> float:
    return (alarm.resolved_at or ctx.now) - alarm.since


def _elapsed_cell(alarm: Alarm, ctx: RenderContext) -> Line:
    return muted(">" * alarm.start_unknown + span(_elapsed(alarm, ctx)))


def _condition(rule: Rule) -> str:
    return f"{rule.when} for {duration(rule.wait)}" if rule.wait else rule.when


def _detail(alarm: Alarm, alarms: Alarms, ctx: RenderContext, cells: int) -> Detail:
    """Renders the detail pane for an alarm: its reason, its rule, the notifications sent, and how to mute it."""
    rule = alarms.rule_of(alarm)
    if not rule.channels:
        fired = "no (its rule sends no notifications)"
    elif alarm.fired_at is not None:
        fired = f"{clock(alarm.fired_at, ctx.now)}, once" + f"; occurred {times(alarm.times)}" * (alarm.times > 1)
    else:
        fired = "before dnet-tui started" if alarm.preexisting else "no (muted)"
    failed = alarms.failures.get(alarm.id, "")
    elapsed = "more than " * alarm.start_unknown + duration(_elapsed(alarm, ctx))
    sheet = Sheet(ctx, cells)
    sheet.fact(
        "state", _state(alarm, alarms, ctx.now), f", {'for' if alarm.resolved_at is None else 'after'} {elapsed}"
    )
    sheet.fact("rule", rule.id, (f"   {_condition(rule)}", "muted"))
    sheet.fact("fired", fired)
    sheet.head("Reason")
    sheet.verbatim(alarm.reason)
    sheet.verbatim(alarm.error, alarm.severity)
    if alarm.fired_at is not None:
        sheet.head("Notified by")
        for channel in rule.channels:
            if channel == WEBHOOK:
                sheet.fact(channel, ("only by dnet-tui record", "muted"))
            elif channel == "command" and failed:
                sheet.fact(channel, (f"{sym('fail')} {failed}", "err"))
            else:
                sheet.fact(channel, (sym("check"), "ok"))
    sheet.head("Mute", ctx.key_hint("m", "mute"))
    if (until := alarms.mutes.get(alarm.id, 0.0)) > ctx.now:
        sheet.text(f"Muted until {clock(until, ctx.now)}.")
    sheet.note("Muted alarms stay in this list and make no sound.")
    sheet.head("Configuration")
    sheet.note(folders.abbreviate(folders.config_file()))
    channels = ", ".join(f'"{channel_name}"' for channel_name in rule.channels)
    wait = [f'for = "{rule.wait:.0f}s"'] if rule.check else []
    for text in (f"[alarms.{rule.id}]", *wait, f"notify = [{channels}]"):
        sheet.text(text)
    command = command_line("dnet-tui check", rule.check) if rule.check else ""
    sheet.section("For external monitoring", command, right=ctx.key_hint("c", "copy"))
    compact = (
        *wrap_line(line(alarm.reason, (f"   {alarm.error}" if alarm.error else "", "muted")), cells)[:4],
        one_row("rule", f"{rule.id}: {_condition(rule)}"),
        one_row("fired", fired, cells=cells),
    )
    return Detail(alarm.name, sheet.lines, compact, command)


def rules_lines(alarms: Alarms, cells: int) -> list[Line]:
    """Renders the alarm rules as a table with their notification channels.

    In a narrow pane, shows only each rule's name and how long its condition must last.
    """
    if cells < _RULES_TABLE_WIDTH:
        short: list[Line] = [()]
        for rule in alarms.rules:
            wait = " off" if rule.is_off else f" {rule.wait:.0f}s" if rule.wait else ""
            item = line((rule.id, "faint" if rule.is_off else ""), (f"{wait}   ", "muted"))
            if line_width((*short[-1], *item)) > cells + 3:
                short.append(())
            short[-1] = (*short[-1], *item)
        return short
    fired = [alarm.rule for alarm in alarms.listed if alarm.fired_at is not None]
    rows: list[list[Line]] = []
    for rule in alarms.rules:
        color = "faint" if rule.is_off else "muted"
        channel_marks = [((sym("check"), "") if channel in rule.channels else ("·", "faint"),) for channel in CHANNELS]
        off: list[Line] = [((f"{sym('paused')} off", "faint"),), (), (), ()]
        name = line((rule.id, color if rule.is_off else ""))
        count = line((str(fired.count(rule.id)), color))
        rows.append([name, line((_condition(rule), color)), *(off if rule.is_off else channel_marks), count])
    heads = ["RULE", "CONDITION", *(channel.upper() for channel in CHANNELS), "FIRED"]
    legend = (
        ("message", "shown until a key press"),
        ("terminal", "notification"),
        ("command", "receives the alarm as JSON"),
    )
    return [*grid(heads, rows, cells, "llllllr"), BLANK, spaced(*(labelled(channel, text) for channel, text in legend))]


def alarms_table(alarms: Callable[[], Alarms]) -> TableSpec[Alarm]:
    """Returns the definition of the alarms table. The callback ``alarms`` returns the current alarms and rules."""

    def state(alarm: Alarm, ctx: RenderContext) -> Line:
        return _state(alarm, alarms(), ctx.now)

    def state_name(alarm: Alarm, ctx: RenderContext) -> str:
        return plain(state(alarm, ctx))[2:]

    return TableSpec(
        id="alarms",
        title="Alarms",
        rows=lambda _, __: alarms().listed,
        key=lambda a: Key(Kind.ENGINE, f"alarm/{a.rule}/{a.subject_id}/{a.since}"),
        subject=lambda a: a.key,
        objects=lambda a: (a.key,),
        affected=lambda _, __, ___: (),
        columns=(
            time_column("rang", "FIRED", _fired, lambda a, ctx: a.fired_at or a.since, narrow=8),
            Column("state", "STATE", 10, state, state_name, keep=True, sort_key="S"),
            name_column("what", "NAME", 20, lambda a, ctx: a.name, narrow=16),
            text_column("why", "REASON", 0, lambda a, ctx: a.reason, truncate="w", keep=True, wraps=True, narrow=24),
            Column("for", "FOR", 4, _elapsed_cell, _elapsed, align="r", keep=True),
        ),
        extra_lines=lambda a, ctx, cells: (),
        expands_on_cursor=True,
        order=("rang",),
        cursor_stays_on_top=True,
        filters={"state": state_name, "rule": lambda a, ctx: a.rule, "name": lambda a, ctx: a.name},
        haystack=lambda a, ctx: f"{a.name}\n{a.rule}\n{a.reason}\n{a.error}",
        fault=lambda a, ctx: a.resolved_at is None,
        style=lambda a, ctx: "muted" if a.resolved_at is not None else "",
        detail=lambda a, ctx, cells: _detail(a, alarms(), ctx, cells),
        empty=("No alarms.", "Alarms fire while dnet-tui is running, on any page."),
        empty_override=lambda ctx: ("No alarms.", "None had been recorded by this time.") if ctx.replay else None,
    )


#: An empty instance of the table, from which key bindings and help are generated.
ALARMS: TableSpec[Alarm] = alarms_table(Alarms)
