"""The ``:alarms`` page: the alarms that have fired, followed by the rules that raise alarms."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from textual.app import ComposeResult
from textual.geometry import Region

from backends.state.alarms import Alarm, Alarms, mute
from backends.util import folders
from backends.util.wording import plural
from tui.config.saving import ConfigWriteError
from tui.screens.pages.list import ListPage
from tui.screens.prompt import Prompt
from tui.screens.protocol import PageUi
from tui.text.span import Line, line
from tui.views.bridge import Frame
from tui.views.details.sheet import hanging_rows
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.alarms import alarms_table, rules_lines
from tui.widgets.lines import LinesView
from tui.widgets.rule import TitleRule

#: Minimum height of the list.
_MIN_LIST_ROWS = 5
HOUR = 3600.0
_MUTE_DURATIONS = ("until resolved", "for 1 hour")


class AlarmControls(Protocol):
    state: Alarms

    def send_test(self) -> None: ...

    def silence(self, alarm: Alarm) -> None:
        """Edits the config file to turn off the rule that raised ``alarm``. Raises ``ConfigWriteError``.

        The rule is turned off only for the object that the alarm is about, such as one service or node.
        """


class AlarmsParts(Protocol):
    @property
    def alarms(self) -> AlarmControls: ...


class AlarmsUi(PageUi, Protocol):
    @property
    def parts(self) -> AlarmsParts: ...


class AlarmsPage(ListPage):
    """Live list of the alarms raised since dnet-tui connected to this cluster, with the alarm rules below."""

    ui: AlarmsUi

    def __init__(self, location: Location) -> None:
        super().__init__(location, alarms_table(lambda: self.ui.parts.alarms.state))
        self.rules_rule = TitleRule(id="rules-rule")
        self.rules = LinesView(id="rules", margin=2)
        self._seen: object = None
        self._page_actions |= {
            "alarm-mute": self._mute,
            "alarm-mute-all": self._mute_all,
            "alarm-try": lambda: self.ui.parts.alarms.send_test(),
        }

    def compose(self) -> ComposeResult:
        yield from super().compose()
        yield self.rules_rule
        yield self.rules

    @property
    def has_events(self) -> bool:
        return self.pane_layout.events > 1

    def regions(self, width: int, height: int) -> dict[str, Region]:
        """Returns the position of each pane. The alarm rules go below the list of alarms if there is room for both."""
        regions = super().regions(width, height)
        area = regions.get("list")
        if area is not None and self.is_attached and self.ui.session.replay is None:  # rules are not recorded
            rows = len(rules_lines(self.ui.parts.alarms.state, area.width - 4))
            if area.height - rows - 1 >= _MIN_LIST_ROWS:
                top = area.bottom - rows
                regions["list"] = Region(area.x, area.y, area.width, area.height - rows - 1)
                regions["rules-rule"] = Region(area.x, top - 1, area.width, 1)
                regions["rules"] = Region(area.x, top, area.width, rows)
                if "line" in regions:
                    below = {regions[name].y: "┤" for name in ("rules-rule", "events-rule") if name in regions}
                    self.line.show({0: "┬", **below})
        return regions

    def frame(self, frame: Frame) -> None:
        super().frame(frame)
        self._sync_alarms()

    def tick(self, now: float) -> bool:
        return self._sync_alarms() or super().tick(now)

    def _sync_alarms(self) -> bool:
        """Redraws the page if the alarms have changed. Returns whether it redrew."""
        state = self.ui.parts.alarms.state
        if self.ctx is None or state is self._seen:
            return False
        self._seen = state
        self.reload_rows()
        return True

    def show_all(self) -> None:
        super().show_all()
        alarms = self.ui.parts.alarms.state
        self.rules.show(rules_lines(alarms, max(20, self.table.size.width - 4)))
        off = sum(rule.is_off for rule in alarms.rules)
        count = f"{len(alarms.rules)}{f', {off} off' if off else ''}"
        self.rules_rule.show((("Rules", ""),), ((count, "muted"),), active=False)

    def title_counts(self, ctx: RenderContext) -> Line:
        alarms = self.ui.parts.alarms.state
        muted = [alarms.is_muted(alarm, ctx.now) for alarm in alarms.listed if alarm.resolved_at is None]
        resolved = len(alarms.listed) - len(muted)
        parts = (
            (muted.count(False), "firing", "err"),
            (muted.count(True), "muted", "muted"),
            (resolved, "resolved", "muted"),
        )
        return line(
            *((f"{count} {label}   ", style) for count, label, style in parts if count), ("newest first", "muted")
        )

    # Muting

    def _mute(self) -> None:
        alarm: Alarm | None = self.one_row()
        if alarm is None or self.ctx is None:
            return
        alarms = self.ui.parts.alarms.state
        if alarms.rule_of(alarm).excludes(alarm.name):
            config_path = folders.abbreviate(folders.config_file())
            self.ui.hint(f"to unmute, remove the name from alarms.{alarm.rule}.off in {config_path}")
        elif alarms.is_muted(alarm, self.ctx.now):
            self.silence([alarm], 0.0, f"{alarm.name} is unmuted")
        else:
            self.ui.open_dialog(MutePrompt(self, alarm))

    def _mute_all(self) -> None:
        alarms = [alarm for alarm in self.ui.parts.alarms.state.listed if alarm.resolved_at is None]
        if alarms:
            self.silence(alarms, None, f"{plural(len(alarms), 'alarm')} muted until resolved")
        else:
            self.ui.hint("no alarms are firing")

    def silence(self, alarms: Sequence[Alarm], until: float | None, message: str) -> None:
        """Mutes alarms until the given time or, if that is ``None``, until they resolve."""
        watch = self.ui.parts.alarms
        for alarm in alarms:
            watch.state = mute(watch.state, alarm, until)
        self._sync_alarms()
        self.ui.show_message(message)


class MutePrompt(Prompt):
    """Asks how long to mute an alarm."""

    fields = 1

    def __init__(self, page: AlarmsPage, alarm: Alarm) -> None:
        self._page, self._alarm = page, alarm

    def title(self) -> str:
        return f"Mute {self._alarm.name}"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        choices = (
            *_MUTE_DURATIONS,
            f"always: turn off rule {self._alarm.rule} for {self._alarm.name} in the config file",
        )
        return [
            row for n, text in enumerate(choices, 1) for row in hanging_rows((f"{n}  ", "strong bold"), text, cells)
        ]

    def press(self, key: str, character: str | None) -> None:
        page, alarm = self._page, self._alarm
        if character not in ("1", "2", "3"):
            page.ui.hint("press 1, 2 or 3; esc cancels")
            return
        if character == "1" and alarm.resolved_at is not None:
            page.ui.hint("already resolved; press 2 or 3 to mute future alarms")
            return
        page.ui.close_dialog(self)
        until = {"1": None, "2": page.ui.session.clock() + HOUR, "3": 0.0}[character]
        how = (*_MUTE_DURATIONS, "permanently")[int(character) - 1]
        try:
            if character == "3":
                page.ui.parts.alarms.silence(alarm)
        except ConfigWriteError as error:
            how = "until dnet-tui exits"
            page.ui.show_message(str(error), bad=True)
        page.silence([alarm], until, f"{alarm.name} is muted {how}")
