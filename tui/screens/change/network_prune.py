"""The ``:prune`` dialog, which removes the networks that no node uses.

The dialog lists the unused networks. For the remaining networks, it says why they are kept.

The user chooses which networks to remove, so each is removed with its own ``docker network rm``.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from backends.change.cli.flag_error import BadCommand
from backends.change.network.prune import UnusedNetwork, plan_pruning
from backends.change.network.requests import NetworkRemove
from backends.change.network.users import name_of
from backends.change.network_survey import Survey, survey
from backends.change.pruning import default_matcher
from backends.change.run.outcome import OutcomeState
from backends.model import Snapshot
from backends.util.errors import BackendError, ReadOnly
from backends.util.wording import listing, plural
from tui.screens.change.protocol import ChangeUi
from tui.screens.confirm import ConfirmDialog
from tui.screens.dialog import Button
from tui.text.fit import wrapped
from tui.text.line_edit import LineEdit
from tui.text.span import Line, line
from tui.views.details.network.prune import filter_text, prune_outline
from tui.views.details.plan import outline_rows
from tui.views.render import RenderContext

#: Minimum ages that ``t`` cycles through, in seconds: any, an hour, a day, a week, thirty days.
AGES = (0.0, 3600.0, 86400.0, 7 * 86400.0, 30 * 86400.0)


async def open_prune(ui: ChangeUi, label: str = "") -> None:
    """Asks every connected node which networks are in use, then opens the dialog for pruning the unused ones."""
    try:
        ui.parts.change_flow.changer.require_writable()
    except ReadOnly as error:
        ui.show_message(str(error), bad=True)
        return
    ui.hint("checking which networks are in use")
    try:
        result = await survey(ui.cluster)
        dialog = PruneDialog(ui, result, label)
    except BadCommand as refused:
        ui.show_message(f"{refused.errors[0].message}.", bad=True)
        return
    except BackendError as error:
        ui.show_message(error.with_hint, bad=True)
        return
    ui.hint("")
    ui.prompts.offer(dialog)


class PruneDialog(ConfirmDialog):
    """Asks the user to confirm a network prune. Cancel is the default button.

    If the cluster is marked as production, the user must first type ``prune``.
    """

    details_label = "details"
    _ui: ChangeUi

    def __init__(self, ui: ChangeUi, result: Survey, label: str = "") -> None:
        super().__init__(ui, self._answered, "prune" if ui.session.mark == "production" else None)
        self._survey = result
        self._age, self._label = 0.0, label
        self._allowed = default_matcher(result.snapshot)
        self._typing_label = False
        self._edit = LineEdit.of(label)
        self._row = 0
        self._update_candidates()
        self._marked = {candidate.network.id for candidate in self._pruning.unused if candidate.marked}
        # Focus the list first, so that in production the user reviews it before typing the confirmation word.
        self.at = self.fields

    def _update_candidates(self) -> None:
        ui, result = self._ui, self._survey
        self._pruning = plan_pruning(
            result.snapshot,
            result.responded,
            result.missing,
            now=ui.session.clock(),
            older=self._age,
            label=self._label,
            allowed=self._allowed,
        )
        self._row = max(0, min(self._row, len(self._pruning.unused) - 1))

    @property
    def selected(self) -> list[UnusedNetwork]:
        """The networks that the user has ticked for removal, except those excluded by the age or label filter."""
        return [candidate for candidate in self._pruning.unused if candidate.network.id in self._marked]

    @property
    def _choices(self) -> Sequence[UnusedNetwork]:
        return () if self.shows_details else self._pruning.unused

    @property
    def can_confirm(self) -> bool:
        return bool(self.selected) and super().can_confirm

    @property
    def typing(self) -> bool:
        return self._typing_label or super().typing

    def title(self) -> str:
        return "Prune networks?"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        content = prune_outline(self._pruning, self.selected, ctx.now, full=self.shows_details)
        nodes = len(self._survey.snapshot.nodes)
        if (missing := nodes - len(self._survey.responded)) > 0:
            content = replace(content, warnings=[f"{missing} of {nodes} nodes not checked."])
        room, cursor = (None, -1) if self.shows_details else (self.room, self._row)
        return outline_rows(content, cells, room, cursor)

    def foot(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        rows = wrapped(filter_text(self._age, self._label), cells, "accent")
        if self._typing_label:
            rows = [line(("label     ", "muted"), self._edit.render(cells - 10))]
        return [*rows, *super().foot(ctx, cells)]

    def buttons(self) -> Sequence[Button]:
        self.confirm_label = f"remove {plural(len(self.selected), 'network')}"
        return super().buttons()

    def keys(self) -> Sequence[tuple[str, str]]:
        return (*(("↓↑", "move"), ("space", "toggle")) * bool(self._choices), ("t", "older than"), ("=", "label"))

    # Keys

    def intercept_key(self, key: str, character: str | None) -> bool:
        if not self._typing_label:
            return super().intercept_key(key, character)
        if key in ("enter", "tab"):
            self._typing_label, self._label = False, self._edit.text.strip()
            self._update_candidates()
        elif key == "escape":
            self._typing_label = False
        else:
            self._edit = self._edit.key(key, character) or self._edit
        return True

    def press(self, key: str, character: str | None) -> bool:
        candidates = self._choices
        if super().press(key, character):
            return True
        if key in ("down", "up", "j", "k") and candidates:
            step = 1 if key in ("down", "j") else -1
            self._row = max(0, min(self._row + step, len(candidates) - 1))
        elif key == "space" and candidates:
            self._marked ^= {candidates[self._row].network.id}
        elif key == "t":
            self._age = AGES[(AGES.index(self._age) + 1) % len(AGES)]
            self._update_candidates()
        elif key in ("equals_sign", "="):
            self._typing_label, self._edit = True, LineEdit.of(self._label)
        else:
            return False
        return True

    def paste(self, text: str) -> None:
        """Pastes into the label filter only, so that the confirmation word ``prune`` has to be typed by hand."""
        if self._typing_label:
            self._edit = self._edit.insert(text)

    def on_button(self, act: str) -> None:
        if act == "closed" and not self.selected:
            self._ui.hint("nothing is ticked")
        else:
            super().on_button(act)

    def _answered(self, yes: bool) -> None:
        if yes:
            self._ui.start_task(self._send(self.selected), "prune")
        else:
            self._ui.hint("cancelled, nothing was sent")

    # Sending

    async def _send(self, selected: Sequence[UnusedNetwork]) -> None:
        """Removes each of the ``selected`` networks on its node, after checking again that it is unused.

        A failure is reported and does not stop the other removals.
        """
        ui, done, failed = self._ui, list[str](), list[str]()
        ui.hint("checking again which networks are in use")
        try:
            fresh = await survey(ui.cluster)
        except BackendError as error:
            ui.show_message(error.with_hint, bad=True)
            return
        now = plan_pruning(fresh.snapshot, fresh.responded, fresh.missing, now=ui.session.clock())
        idle = {candidate.network.id for candidate in now.unused}
        for candidate in selected:
            name = candidate.network.name
            if candidate.network.id in idle:
                ui.hint(f"removing {name} on {candidate.node}")
                if (problem := await self._remove(candidate, fresh.snapshot)) is None:
                    done.append(name)
                else:
                    failed.append(f"{name}: {problem.rstrip('.')}")
            elif candidate.network.id in fresh.snapshot.networks:
                failed.append(f"{name} is now in use and was kept")
        ui.hint("")
        summary = f"{plural(len(done), 'network')} removed" if done else "No network was removed"
        if failed:
            ui.show_message(f"{summary}; {'; '.join(failed)}.", bad=True)
        else:
            ui.show_message(f"{summary}: {listing(done, 3)}.")

    async def _remove(self, candidate: UnusedNetwork, snapshot: Snapshot) -> str | None:
        """Removes one network. Returns the error message if that fails."""
        network, flow = candidate.network, self._ui.parts.change_flow
        request = NetworkRemove(names=(name_of(network, snapshot),), node=network.node_id)
        try:
            changer = await flow.changer.for_request(request, recent_snapshot=snapshot)
            prepared = await changer.prepare(request, expected=(network.key,))
            if isinstance(prepared, tuple):
                return prepared[0].message
            with flow.in_flight(f"Remove {network.name} on {candidate.node}"):
                outcome = await changer.submit(prepared)
        except (BackendError, OSError) as error:
            return str(error)
        return None if outcome.state is OutcomeState.DONE else outcome.message
