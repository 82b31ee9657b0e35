"""Asks for consent before starting helper containers, which have root-equivalent access to their nodes."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterable, Sequence

from backends.api import Cluster
from backends.errors import BackendError
from backends.inside.helper import CAPABILITIES, equivalent_command, sweep
from backends.inside.probes import NodeAccess, PrivilegeMethod
from backends.state.wording import listing, plural
from tui.details.sheet import Sheet
from tui.look.symbols import sym
from tui.screens.dialog import Button, Dialog
from tui.screens.protocol import ScreenUi
from tui.tables.spec import RenderContext
from tui.text.fit import cut_text
from tui.text.span import BLANK, Line

#: Cells from the start of a label to its value.
_LABEL = 12
#: Maximum number of skipped nodes listed with a reason.
_MAX_SKIPPED = 4


async def prepare_node_access(main: ScreenUi, node_ids: Iterable[str], *, optional: bool = True) -> bool:
    """Sets up access to the nodes' namespaces, asking once per run before starting helper containers.

    Returns whether to continue; results for inaccessible nodes stay unknown. Pass ``optional=False`` if the operation
    cannot work without helpers: the user is then asked even if they declined earlier.
    """
    cluster, nodes = main.cluster, tuple(node_ids)
    for node_id in nodes:
        main.prompts.expect_login(node_id)
    try:
        accesses = await cluster.inside.check_access(nodes)
    finally:
        for node_id in nodes:
            main.prompts.done(node_id)
    need_helper = [one.node_id for one in accesses if one.needs_helper]
    decided = cluster.inside.helpers is not None if optional else cluster.inside.helpers
    if decided or main.readonly or not need_helper:
        return True
    await asyncio.gather(*(_sweep(cluster, node_id) for node_id in need_helper))
    return await main.prompts.confirmed(lambda answer: HelperConsentDialog(main, accesses, answer, optional=optional))


async def _sweep(cluster: Cluster, node_id: str) -> None:
    """Removes what a killed dnet-tui process left on a node."""
    with contextlib.suppress(BackendError):
        await sweep(await cluster.engine_at(node_id))


class HelperConsentDialog(Dialog):
    """Explains what will run on which nodes. Continuing without helpers is the safe default."""

    docked = False
    tone = "warn"
    confirm_act, confirm_label = "start", "starts"

    def __init__(
        self, screen: ScreenUi, accesses: Sequence[NodeAccess], answer: Callable[[bool], None], *, optional: bool
    ) -> None:
        super().__init__()
        self._screen, self._accesses, self._answer, self._optional = screen, accesses, answer, optional
        self._inside = screen.cluster.inside
        engine = screen.cluster.snapshot.engine
        self._command = (
            equivalent_command(engine.api_version, rootless=engine.rootless) if engine else equivalent_command()
        )
        self._need_helper = [one for one in accesses if one.needs_helper]

    def title(self) -> str:
        if len(self._need_helper) == 1:
            return f"Start a helper on {self._name(self._need_helper[0])}?"
        return f"Start helpers on {len(self._need_helper)} nodes?"

    def note(self) -> str:
        return "nothing has been started yet"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        sheet = Sheet(ctx, cells, label=_LABEL)
        sheet.rows.append(BLANK)
        probe = "What containers see is tested from inside their networks."
        shell = "The shell runs in that network with the programs of the node, whose files it cannot change."
        sheet.text(probe if self._optional else shell)
        sheet.text(("One question for all nodes of this Swarm; not asked again until you quit.", "muted"))
        sheet.gap()
        for method, label in (
            (None, "a helper container"),
            (PrivilegeMethod.SUDO, "by sudo"),
            (PrivilegeMethod.ROOT, "as root"),
        ):
            group = [one for one in self._accesses if one.method is method and (method or one.needs_helper)]
            if group:
                names = listing(sorted(map(self._name, group)), max_items=8)
                sheet.fact(plural(len(group), "node"), names, "  ", (label, "strong bold"))
        skipped = [one for one in self._accesses if one.method is None and not one.needs_helper]
        for access in skipped[:_MAX_SKIPPED]:
            name = self._name(access)
            why = access.problem.partition(": ")[0]
            sheet.fact("left out" if access is skipped[0] else "", name, "  ", (why, "muted"))
        if len(skipped) > _MAX_SKIPPED:
            sheet.fact("", (f"{len(skipped) - _MAX_SKIPPED} more", "muted"))
        sheet.gap()
        root = f"This amounts to root on {'that node' if len(self._need_helper) == 1 else 'those nodes'}: "
        scope = "a helper sees every process and every network there."
        tests = " It only looks and sends test packets." if self._optional else ""
        sheet.text((f"{sym('look')} ", "warn"), (root, "warn bold"), scope, tests, hang=2)
        sheet.gap()
        sheet.fact("image", "made on the node, which lends its programs; ", ("nothing is pulled", "strong bold"))
        sheet.fact("may", f"{', '.join(CAPABILITIES)}; not privileged")
        sheet.fact("ends", "with dnet-tui, also when that is killed; then it is removed")
        sheet.fact("equals", cut_text(self._command, cells - _LABEL))
        if self._optional:
            sheet.gap()
            sheet.fact("without", "what only a helper would see stays ", ("unknown", "strong bold"))
        return sheet.lines

    def _name(self, access: NodeAccess) -> str:
        return self._screen.cluster.snapshot.node_name(access.node_id) or "this machine"

    def buttons(self) -> Sequence[Button]:
        start, cancel = Button("Start helpers", "start"), Button("Cancel", "cancel")
        return (Button("Go on without", "without"), start, cancel) if self._optional else (cancel, start)

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("esc", "cancels"), ("tab", "moves"), ("c", "copies the command"), ("↑↓", "scroll"))

    def press(self, key: str, character: str | None) -> bool:
        if key != "c":
            return False
        self._screen.copy(self._command, "the command")
        return True

    def on_button(self, act: str) -> None:
        self._screen.dialog.close()
        if act != "cancel":
            self._inside.helpers = act == "start"
        self._answer(act != "cancel")
