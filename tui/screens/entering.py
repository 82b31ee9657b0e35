"""The question before helper containers run: they amount to root on their nodes."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterable, Sequence

from backends.api import Cluster
from backends.errors import BackendError
from backends.inside.entrance import Entered, Way
from backends.inside.helper import CAPABILITIES, equal_command, sweep
from backends.state.wording import listing, plural
from tui.details.sheet import Sheet
from tui.look.symbols import sym
from tui.screens.box import Button, Content
from tui.screens.protocol import ScreenUi
from tui.tables.spec import Moment
from tui.text.fit import cut_text
from tui.text.span import BLANK, Line

#: Cells from the start of a label to its value.
_LABEL = 12
#: Nodes that are left out of which the reason is said.
_OUT = 4


async def enter(main: ScreenUi, node_ids: Iterable[str], *, without: bool = True) -> bool:
    """Enters nodes, and asks before helper containers run there: once in a run of the program. Returns whether to go
    on; what was not entered stays unknown. ``without`` is false for what makes no sense there: then a "without" of
    before is no answer."""
    cluster, nodes = main.cluster, tuple(node_ids)
    for node_id in nodes:
        main.asking.cause(node_id)
    try:
        entered = await cluster.inside.look(nodes)
    finally:
        for node_id in nodes:
            main.asking.done(node_id)
    wanting = [one.node_id for one in entered if one.wants_helper]
    asked = cluster.inside.helpers is not None if without else cluster.inside.helpers
    if asked or main.readonly or not wanting:
        return True
    await asyncio.gather(*(_sweep(cluster, node_id) for node_id in wanting))
    return await main.asking.confirmed(lambda answer: HelperQuestion(main, entered, answer, without=without))


async def _sweep(cluster: Cluster, node_id: str) -> None:
    """Removes what a killed dnet-tui has left on a node."""
    with contextlib.suppress(BackendError):
        await sweep(await cluster.engine_at(node_id))


class HelperQuestion(Content):
    """Says what will run where; going on without is the safe answer."""

    docked = False
    tone = "warn"
    confirms, does = "start", "starts"

    def __init__(
        self, screen: ScreenUi, entered: Sequence[Entered], answer: Callable[[bool], None], *, without: bool
    ) -> None:
        super().__init__()
        self._screen, self._entered, self._answer, self._without = screen, entered, answer, without
        self._inside = screen.cluster.inside
        engine = screen.cluster.snapshot.engine
        self._command = equal_command(engine.api_version, rootless=engine.rootless) if engine else equal_command()
        self._wanting = [one for one in entered if one.wants_helper]

    def title(self) -> str:
        if len(self._wanting) == 1:
            return f"Start a helper on {self._name(self._wanting[0])}?"
        return f"Start helpers on {len(self._wanting)} nodes?"

    def note(self) -> str:
        return "nothing has been started yet"

    def body(self, moment: Moment, cells: int) -> Sequence[Line]:
        sheet = Sheet(moment, cells, label=_LABEL)
        sheet.rows.append(BLANK)
        looks = "What containers see is tested from inside their networks."
        shell = "The shell runs in that network with the programs of the node, whose files it cannot change."
        sheet.text(looks if self._without else shell)
        sheet.text(("One question for all nodes of this Swarm; not asked again until you quit.", "muted"))
        sheet.gap()
        for way, words in ((None, "a helper container"), (Way.SUDO, "by sudo"), (Way.ROOT, "as root")):
            among = [one for one in self._entered if one.way is way and (way or one.wants_helper)]
            if among:
                names = listing(sorted(map(self._name, among)), most=8)
                sheet.fact(plural(len(among), "node"), names, "  ", (words, "strong bold"))
        out = [one for one in self._entered if one.way is None and not one.wants_helper]
        for one in out[:_OUT]:
            name = self._name(one)
            why = one.problem.partition(": ")[0]
            sheet.fact("left out" if one is out[0] else "", name, "  ", (why, "muted"))
        if len(out) > _OUT:
            sheet.fact("", (f"{len(out) - _OUT} more", "muted"))
        sheet.gap()
        root = f"This amounts to root on {'that node' if len(self._wanting) == 1 else 'those nodes'}: "
        does = "a helper sees every process and every network there."
        tests = " It only looks and sends test packets." if self._without else ""
        sheet.text((f"{sym('look')} ", "warn"), (root, "warn bold"), does, tests, hang=2)
        sheet.gap()
        sheet.fact("image", "made on the node, which lends its programs; ", ("nothing is pulled", "strong bold"))
        sheet.fact("may", f"{', '.join(CAPABILITIES)}; not privileged")
        sheet.fact("ends", "with dnet-tui, also when that is killed; then it is removed")
        sheet.fact("equals", cut_text(self._command, cells - _LABEL))
        if self._without:
            sheet.gap()
            sheet.fact("without", "what only a helper would see stays ", ("unknown", "strong bold"))
        return sheet.lines

    def _name(self, one: Entered) -> str:
        return self._screen.cluster.snapshot.node_name(one.node_id) or "this machine"

    def buttons(self) -> Sequence[Button]:
        start, cancel = Button("Start helpers", "start"), Button("Cancel", "cancel")
        return (Button("Go on without", "without"), start, cancel) if self._without else (cancel, start)

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("esc", "cancels"), ("tab", "moves"), ("c", "copies the command"), ("↑↓", "scroll"))

    def press(self, key: str, character: str | None) -> bool:
        if key != "c":
            return False
        self._screen.copy(self._command, "the command")
        return True

    def chosen(self, act: str) -> None:
        self._screen.box.close()
        if act != "cancel":
            self._inside.helpers = act == "start"
        self._answer(act != "cancel")
