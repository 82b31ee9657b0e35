"""Page that explains why a service, container or node does not work, runs the fix, and watches the result."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from backends.diagnosis.fix import NO_FIX, Fix
from backends.diagnosis.why.report import MAX_EXAMINED, WhyEntry, diagnosed, running_entries, why_entries, worst_first
from backends.model import Key, Kind, Task
from backends.model.api import Interest
from backends.model.spec import as_object, nested
from backends.state.evaluation import listed_tasks
from backends.state.known_causes import task_cause
from backends.state.relations import relations
from backends.state.waiting import wait_until
from backends.util.errors import BackendError
from backends.util.wording import listing
from tui.screens.change.protocol import ChangeUi
from tui.screens.pages.facts import ABSENT, GONE, FactsPage
from tui.screens.tasks import TaskSlot
from tui.text.span import Line
from tui.text.symbols import sym
from tui.views.details.fix import result_lines
from tui.views.details.objects import get
from tui.views.details.sheet import spaced
from tui.views.details.why import WhySheet
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.interest import ALWAYS

if TYPE_CHECKING:
    from backends.diagnosis.faults.fix_run import FixResult

#: Seconds after which a diagnosis is repeated if Swarm reports something new, and if it does not.
_MIN_AGE, _MAX_AGE = 1.0, 15.0
#: Seconds after a fix until the failures from before it count again.
_WATCH = 90.0
#: Seconds for a repeated diagnosis, which nobody waits for.
_PATIENT = 5.0
_MAX_OTHERS, _MAX_OUTPUT = 30, 3


class WhyPage(FactsPage):
    """The subject is the last object of ``location.scope``, or else the swarm.

    Of several problems, one is shown in full, and the keys act on it.
    """

    ui: ChangeUi
    TITLE = "why"

    def __init__(self, location: Location) -> None:
        super().__init__(location)
        self._reading, self._fixing, self._filling = TaskSlot(), TaskSlot(), TaskSlot()
        self._entries: list[WhyEntry] = []
        self._examining, self._examine_at = TaskSlot(), 0.0
        self._examined: dict[Key, WhyEntry] = {}
        self._subject_task: Task | None = None
        """Kept here, because Swarm soon forgets the tasks of a restart loop."""
        self._applied: dict[tuple[Key, int], tuple[str, ...]] = {}
        """The Compose lines of the fixes that were run, by service and its version."""
        self._select(None)
        self._page_actions |= {"cause-fix": self._fix, "cause-again": self._again, "cause-next": self._next}
        self._page_actions["cause-accept"] = self._accept

    def _select(self, entry: WhyEntry | None) -> None:
        self._reading.cancel()
        self._shown = entry
        self._found: WhyEntry | None = None
        self._inputs: object = None
        self._read_at = self._fixed_at = 0.0
        self._fix_result: FixResult | None = None
        self._before_fix: frozenset[str] | None = None
        """The tasks that had ended when the fix was applied. They say nothing about its effect."""

    def open(self, location: Location, ctx: RenderContext) -> None:
        is_same = location.scope == self.location.scope
        task = ctx.snapshot.tasks.get(location.scope[-1].id) if location.scope else None
        self._applied = self._applied if is_same else {}
        self._forget_examinations()
        self._subject_task = task or (self._subject_task if is_same else None)
        self._select(self._shown if is_same and self._shown and not self._shown.is_fine else None)
        super().open(location, ctx)

    def close(self) -> None:
        self._filling.cancel()
        self._reading.cancel()
        self._examining.cancel()

    def _forget_examinations(self, pause: float = 0.0) -> None:
        self._examining.cancel()
        self._examined, self._examine_at = {}, time.time() + pause

    @property
    def _subject(self) -> Key | None:
        task = self._subject_task
        return Key(Kind.SERVICE, task.service_id) if task else next(reversed(self.location.scope), None)

    @property
    def targets(self) -> tuple[Key, ...]:
        return (self._shown.key,) if self._shown else super().targets

    @property
    def interest(self) -> Interest:
        subject = self._subject
        is_local = subject is None or subject.kind in (Kind.CONTAINER, Kind.PROJECT, Kind.NODE)
        return Interest(ALWAYS | {Kind.TASK, *[Kind.CONTAINER] * is_local}, super().interest.services)

    @property
    def idle_actions(self) -> frozenset[str]:
        has = {"cause.fix": self._runnable, "cause.next": self._others, "cause.accept": self._accepts}
        return frozenset(id for id, value in has.items() if not value)

    @property
    def _runnable(self) -> Fix:
        """The fix, or else the command in the advice, whose confirmation repeats its condition."""
        fix = self._shown.fix if self._shown else NO_FIX
        return fix.withheld or fix

    @property
    def _copies(self) -> str:
        return "copies" if self._accepts.steps[1:] else "copy"

    @property
    def _accepts(self) -> Fix:
        return self._shown.diagnosis.accept if self._shown and self._shown.diagnosis else NO_FIX

    @property
    def _others(self) -> list[WhyEntry]:
        """The entries after the one that is shown, and then those before it."""
        at = next((at for at, entry in enumerate(self._entries) if self._is_shown(entry)), None)
        return self._entries if at is None else self._entries[at + 1 :] + self._entries[:at]

    def _is_shown(self, entry: WhyEntry) -> bool:
        shown = self._shown
        return shown is not None and entry.key == shown.key and (entry.check, entry.name) == (shown.check, shown.name)

    def clipboard_text(self) -> str:
        return str(self._shown.fix) if self._shown and self._shown.fix else super().clipboard_text()

    def _show(self, *, keep: bool = True) -> None:
        before = (self.targets, self.idle_actions)
        if self._ctx is not None and self.ready:
            self._update(self._ctx)
        super()._show(keep=keep)
        if before != (self.targets, self.idle_actions):
            self.ui.redraw_footer()
            self.ui.subscriptions.watch_soon()

    def _update(self, ctx: RenderContext) -> None:
        """Brings the shown entry up to date. It stays on screen when it recovers."""
        snapshot = ctx.snapshot
        running = running_entries(snapshot, self._subject, ctx.now)
        self._examine_if_due(running, ctx)
        self._entries = [self._with_examination(each, ctx) for each in why_entries(snapshot, self._subject, ctx.now)]
        if self._subject is not None and self._subject.kind in (Kind.STACK, Kind.PROJECT):
            members = (self._with_examination(each, ctx) for each in running)
            self._entries = worst_first(self._entries + [each for each in members if each.is_problem])
        own = why_entries(snapshot, self._shown.key, ctx.now) if self._shown else []
        own = [self._with_examination(each, ctx) for each in own]
        if (entry := next(filter(self._is_shown, own), None)) is None:
            self._select(entry := min(self._entries, key=lambda each: each.is_fine, default=None))
        if entry is None:
            return
        task = self._subject_task and snapshot.tasks.get(self._subject_task.id, self._subject_task)
        task = task if task and (task.failed or task.error) and self._before_fix is None else None
        has_recovered = entry.is_fine
        if task is not None:
            entry = replace(entry, is_problem=True, task=task, sentence=task_cause(snapshot, task))
        if (
            entry.task is not None
            and entry.task.id in (self._before_fix or ())
            and time.time() - self._fixed_at < _WATCH
        ):
            entry, self._found = replace(entry, sentence="", is_problem=False), None
        elif entry.findings or entry.is_fine or entry.check or ctx.replay:
            self._found = None
        else:
            self._read_if_due(entry, task, ctx)
        if self._found is not None and (diagnosis := self._found.diagnosis) is not None:
            service = snapshot.services.get(entry.key.id)
            has_changed = service is not None and service.version != diagnosis.version
            is_current = not has_changed and not has_recovered
            if not is_current:
                explanation = replace(diagnosis.explanation, fix=NO_FIX, advice="")
                diagnosis = replace(diagnosis, explanation=explanation, accept=NO_FIX)
            entry = replace(entry.explained(diagnosis), compose=self._found.compose if is_current else ())
        self._shown = entry

    def _with_examination(self, entry: WhyEntry, ctx: RenderContext) -> WhyEntry:
        """Uses the last examination, unless the service or container has changed since."""
        examined, service = self._examined.get(entry.key), ctx.snapshot.services.get(entry.key.id)
        if not entry.is_fine or examined is None or examined.findings is None:
            return entry
        if service is None:
            return examined if entry.status == examined.status else entry
        is_outdated = not entry.is_running or service.version != examined.findings.version
        return entry if is_outdated else examined

    def _examine_if_due(self, running: Sequence[WhyEntry], ctx: RenderContext) -> None:
        async def examine() -> None:
            found = await diagnosed(self.ui.cluster, running[:MAX_EXAMINED], _PATIENT if self._examined else None)
            self._examined = {each.key: each for each in found}
            self._examine_at = time.time() + _MAX_AGE
            self._show()

        if running and not ctx.replay and not self._examining.running and time.time() >= self._examine_at:
            self._examine_at = time.time() + _MAX_AGE
            self._examining.replace(self.ui.start_task(examine(), "why"))

    def _read_if_due(self, entry: WhyEntry, task: Task | None, ctx: RenderContext) -> None:
        async def read(limit: float | None) -> None:
            (self._found,) = await diagnosed(self.ui.cluster, [entry], limit, task)
            self._read_at = time.time()
            self._show()

        snapshot, service = ctx.snapshot, ctx.snapshot.services.get(entry.key.id)
        if self._reading.running or (service is not None and listed_tasks(service, snapshot) is None):
            return
        links = [link.state for link in snapshot.links.values()]
        inputs = (entry.state, entry.task, service and service.version, snapshot.nodes, links, len(snapshot.listed))
        if time.time() - self._read_at > (_MAX_AGE if inputs == self._inputs else _MIN_AGE):
            self._inputs, self._read_at = inputs, time.time()
            self._reading.replace(self.ui.start_task(read(_PATIENT if self._found else None), "why"))

    def rows(self, ctx: RenderContext, width: int) -> Sequence[Line]:
        entry, subject, key = self._shown, self._subject, self.ui.keymap.key
        if entry is None:
            is_gone = subject is not None and get(ctx.snapshot, subject) is None
            return (ABSENT if ctx.replay else GONE) if is_gone else self._all_fine(ctx, width)

        def hint(action: str, label: str) -> Line:
            return ((key(action), "strong bold"), (f" {label}", "muted")) if key(action) else ()

        sheet, others = WhySheet(ctx, width), self._others
        if self._fix_result is not None:
            sheet.rows += result_lines(self._fix_result, ctx, width, _MAX_OUTPUT)
        service = ctx.snapshot.services.get(entry.key.id)
        applied = [
            text
            for (fixed, version), lines in self._applied.items()
            if service and fixed == service.key and version != service.version and lines != entry.compose
            for text in lines
        ]
        is_watching = self._before_fix is not None and entry.diagnosis is None
        if is_watching:
            sheet.summary(entry)
            sheet.fact(
                "fix", "applied" if entry.is_fine else (f"{sym('changing')} applied; watching the result", "chg")
            )
            sheet.compose(applied)
            sheet.examination(entry)
        elif (
            entry.is_problem and entry.diagnosis is None and self._found is None and not entry.check and not ctx.replay
        ):
            sheet.summary(entry)
            sheet.fact("", (f"{sym('changing')} diagnosing", "chg"))
        else:
            run = () if self.ui.session.readonly else hint("cause.fix", "preview and run")
            names = entry.findings.inaccessible if entry.findings else ()
            connect = hint("cause.again", f"connect to {listing(names, 3)} for more evidence") if names else ()
            if self._accepts and not self.ui.session.readonly:
                back = hint("cause.fix", "return to the data") if entry.fix else ()
                connect = spaced(back, hint("cause.accept", f"accept the {self._copies} in use"), connect)
            if entry.fix.withheld and not self.ui.session.readonly:
                connect = spaced(hint("cause.fix", "preview the advised command"), connect)
            entry = replace(entry, compose=(*applied, *entry.compose))
            sheet.entry(entry, keys=spaced(run, hint("page.copy", "copy")), connect=connect)
            if self._examining.running and entry.is_running and entry.examination is None:
                sheet.fact("", (f"{sym('changing')} examining", "chg"))
            if entry.diagnosis is None:
                sheet.past_errors(entry)
        if others:
            sheet.head(f"{len(others)} more", hint("cause.next", "next"))
            for other in others[:_MAX_OTHERS]:
                sheet.summary(other)
        return sheet.lines

    def _all_fine(self, ctx: RenderContext, width: int) -> Sequence[Line]:
        sheet, running = WhySheet(ctx, width), running_entries(ctx.snapshot, self._subject, ctx.now)
        if self._examining.running and not self._examined:
            sheet.text((f"{sym('changing')} examining", "chg"))
        else:
            sheet.all_fine(self._subject, [self._with_examination(each, ctx) for each in running])
        return sheet.lines

    def title_counts(self, ctx: RenderContext) -> Line:
        return super().title_counts(ctx) or (((f"{len(self._others)} more below", ""),) if self._others else ())

    def _next(self) -> None:
        if others := self._others:
            self._select(others[0])
            self._show(keep=False)
            self.ui.redraw_footer()
            self.ui.subscriptions.watch_soon()

    def _again(self) -> None:
        entries = [self._shown] if self._shown else self._examined.values()
        names = {name for entry in entries if entry.findings for name in entry.findings.inaccessible}
        node_ids = [id for id, name in relations(self.ui.cluster.snapshot).node_names.items() if name in names]

        async def again() -> None:
            await self.ui.prompts.reach(node_ids, to="gather more evidence")
            self._forget_examinations()
            self._select(self._shown)
            self._show()

        self._reading.replace(self.ui.start_task(again(), "why"))

    async def _keep_next_change(self, key: Key, version: int) -> None:
        """The user completes a fix with placeholders at the command line, so only the spec shows what was run."""
        from backends.diagnosis.why.compose import spec_lines

        cluster = self.ui.cluster

        def has_changed() -> bool:
            service = cluster.snapshot.services.get(key.id)
            return service is None or service.version > nested(after, "Version", "Index")

        with contextlib.suppress(BackendError):
            before = after = as_object(await cluster.inspect(key))
            while not (lines := spec_lines(before["Spec"], after["Spec"], cluster.snapshot)):
                await wait_until(cluster, has_changed, None)
                after = as_object(await cluster.inspect(key))
            self._applied[key, version] = lines
            self._show()

    def _accept(self) -> None:
        if self._shown and self._accepts:
            self._run(self._accepts, f"Accept the {self._copies} in use for {self._shown.name}")
        else:
            self.ui.hint("there is no copy to accept")

    def _fix(self) -> None:
        entry = self._shown
        self._run(self._runnable, f"Return {entry.name} to its data" if entry and self._accepts else "")

    def _run(self, chosen: Fix, goal: str) -> None:
        from tui.screens.change.fix import FixOffer

        entry, scope, found_at = self._shown, self.location.scope, self._read_at
        if self._fixing.running or entry is None or (diagnosis := entry.diagnosis) is None or not chosen:
            self.ui.hint("a fix is already in progress" if self._fixing.running else "there is no fix to run")
            return

        def is_current() -> bool:
            place = self.ui.nav.location
            return (place.view, place.scope) == ("why", scope) and self._is_shown(entry)

        def watch() -> None:
            self._applied[entry.key, diagnosis.version] = entry.compose if chosen == entry.fix else ()
            if is_current():
                tasks = relations(self.ui.cluster.snapshot).tasks_of(entry.key.id)
                self._reading.cancel()
                self._forget_examinations(_MAX_AGE)  # until then, the log still has the errors from before
                self._fixed_at = time.time()
                self._found, self._before_fix = None, frozenset(task.id for task in tasks if task.is_over)
                self._show(keep=False)

        def offer(fix: Fix, then: Fix) -> FixOffer:
            def on_changed(result: FixResult | None) -> bool:
                if result is not None and is_current():
                    self._fix_result = result
                    (self._show if result.code or then else watch)()
                if then and (result is None or result.code == 0):
                    self.ui.start_task(offer(then, NO_FIX).run(), "fix")
                return is_current()

            explanation = replace(diagnosis.explanation, fix=fix)
            return FixOffer(self.ui, explanation, found_at, is_current, on_changed, watch, goal)

        self._filling.cancel()
        if chosen.placeholders and entry.compose and entry.key.kind is Kind.SERVICE:
            self._filling.replace(self.ui.start_task(self._keep_next_change(entry.key, diagnosis.version), "why"))
        self._fixing.replace(self.ui.start_task(offer(chosen, diagnosis.retry).run(), "fix"))
