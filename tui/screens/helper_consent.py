"""Asks for consent before starting privileged "helper" containers that inspect the nodes' networking.

Such a container has root-equivalent access to its node.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterable, Sequence
from functools import partial

from backends.nodes.cluster_api import Cluster
from backends.nodes.probe.helper import CAPABILITIES, equivalent_command, sweep
from backends.nodes.probe.probes import NodeAccess, PrivilegeMethod
from backends.util.errors import BackendError
from backends.util.wording import listing, plural
from tui.screens.confirm import ConfirmDialog
from tui.screens.dialog import Button
from tui.screens.protocol import PageUi
from tui.text.span import Line
from tui.text.symbols import sym
from tui.views.details.objects import is_connected
from tui.views.details.sheet import Sheet
from tui.views.render import RenderContext

#: Cells from the start of a label to its value.
_LABEL = 12


async def prepare_node_access(
    ui: PageUi,
    node_ids: Iterable[str],
    *,
    to: str = "inspect the network",
    optional: bool = True,
    maintains: bool = False,
    on_ask: Callable[[], object] = lambda: None,
) -> bool:
    """Gets root access to nodes, asking the user first if a privileged container is needed.

    Set ``optional`` if the caller can also work without root access. The user may then skip the containers. ``on_ask``
    is called just before the user is asked. ``to`` says what the user is trying to do, and ``maintains`` that this
    changes the nodes.

    Returns ``False`` if the user cancels. ``True`` means that the caller may proceed, but some nodes may still be
    inaccessible.
    """
    # Tie the consent dialog to the page that is open now, not to the previous page, where the user pressed the key.
    ui.prompts.set_origin()
    cluster, nodes = ui.cluster, tuple(node_ids)
    reached, declined = [id for id in nodes if is_connected(cluster.snapshot, id)], asyncio.Event()
    asks_both = optional and cluster.inside.helpers is None and 0 < len(reached) < len(nodes)
    asks_both = asks_both and any(access.needs_helper for access in await cluster.inside.check_access(reached))
    if not await ui.prompts.reach(nodes, optional=optional, to=to, on_no_helpers=declined.set if asks_both else None):
        return False
    accesses = await cluster.inside.check_access(nodes)
    need_helper = [access.node_id for access in accesses if access.needs_helper]
    decided = cluster.inside.helpers is not None if optional else cluster.inside.helpers
    if decided or declined.is_set() or ui.session.readonly or not need_helper:
        return True
    await asyncio.gather(*(_sweep(cluster, node_id) for node_id in need_helper))
    on_ask()
    dialog = partial(HelperConsentDialog, ui, accesses, purpose=to, optional=optional, maintains=maintains)
    return await ui.prompts.confirmed(dialog)


async def _sweep(cluster: Cluster, node_id: str) -> None:
    """Removes dnet-tui's leftover helper containers from a node, ignoring errors.

    Such a container is left behind if dnet-tui is killed between creating and starting it.
    """
    with contextlib.suppress(BackendError):
        await sweep(await cluster.engine_at(node_id))


class HelperConsentDialog(ConfirmDialog):
    """Dialog that asks for permission to start helper containers, which have root-equivalent access to nodes.

    It lists the affected nodes. The default answer is no.
    """

    status = "not started yet"
    details_label = "details and command"

    def __init__(
        self,
        ui: PageUi,
        accesses: Sequence[NodeAccess],
        answer: Callable[[bool], None],
        purpose: str,
        *,
        optional: bool,
        maintains: bool = False,
    ) -> None:
        super().__init__(ui, answer)
        self._maintains = maintains
        self._accesses, self._purpose, self._optional = accesses, purpose, optional
        self._inside = ui.cluster.inside
        engine = ui.cluster.snapshot.engine
        self._command = (
            equivalent_command(engine.api_version, rootless=engine.rootless) if engine else equivalent_command()
        )
        self._need_helper = [access for access in accesses if access.needs_helper]

    def title(self) -> str:
        if len(self._need_helper) == 1:
            return f"Start a helper container on {self._name(self._need_helper[0])}?"
        return f"Start helper containers on {len(self._need_helper)} nodes?"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        sheet, limit = Sheet(ctx, cells, label=_LABEL), len(self._accesses) if self.shows_details else 2
        sheet.text(
            f"{'Root access' if self._maintains else 'Access to network namespaces'} is needed to {self._purpose}."
        )
        root = f"This is equivalent to root on {'that node' if len(self._need_helper) == 1 else 'those nodes'}: "
        scope = "a helper sees every process and every network there. "
        use = "It only reads state and sends test packets." if self._optional else "It cannot change the node's files."
        use = "It runs your command, and the reboot." if self._maintains else use
        sheet.text((f"{sym('look')} ", "warn"), (root, "warn bold"), scope, use, hang=2)
        sheet.note("Applies to all nodes of this Swarm until you quit.", indent=2)
        sheet.gap()
        for method, label in (
            (None, "via a helper container"),
            (PrivilegeMethod.SUDO, "via sudo"),
            (PrivilegeMethod.ROOT, "as root"),
        ):
            group = [access for access in self._accesses if access.method is method and (method or access.needs_helper)]
            if group and (method is None or self.shows_details):
                names = listing(sorted(map(self._name, group)), max(3, limit))
                sheet.fact(plural(len(group), "node"), names, "  ", (label, "strong bold"))
        skipped = [access for access in self._accesses if access.method is None and not access.needs_helper]
        for access in skipped[:limit]:
            name = self._name(access)
            why = access.problem.partition(": ")[0]
            sheet.fact("skipped" if access is skipped[0] else "", name, "  ", (why, "muted"))
        if len(skipped) > limit:
            sheet.fact("", (f"{len(skipped) - limit} more", "muted"))
        sheet.fact("image", "built on the node, runs the node's own programs; ", ("nothing is pulled", "strong bold"))
        sheet.fact("lifetime", "removed when dnet-tui exits, even if it is killed")
        if self.shows_details:
            sheet.fact("privileges", f"{', '.join(CAPABILITIES)}; runs without --privileged")
            sheet.fact("command", self._command)
        if self._optional:
            sheet.fact("if skipped", "whatever needs a helper is reported as ", ("unknown", "strong bold"))
        return sheet.lines

    def _name(self, access: NodeAccess) -> str:
        return self._ui.cluster.snapshot.node_name(access.node_id) or "this machine"

    def buttons(self) -> Sequence[Button]:
        start, cancel = Button("Start helpers", "go"), Button("Cancel", "cancel")
        return (Button("Skip helpers", "without", self.first_key), start, cancel) if self._optional else (cancel, start)

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("tab", "next"), ("c", "copy command"))

    def press(self, key: str, character: str | None) -> bool:
        if key != "c":
            return False
        self._ui.copy(self._command, "the command")
        return True

    def on_button(self, act: str) -> None:
        self._ui.close_dialog(self)
        if act != "cancel":
            self._inside.helpers = act == "go"
        self._answer(act != "cancel")
