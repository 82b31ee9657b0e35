"""Page for ``docker swarm unlock``. A locked manager cannot read the swarm's state until it is unlocked."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Protocol

from backends.change.run.outcome import OutcomeState
from backends.change.swarm.requests import SwarmUnlock
from backends.operations.joining.sender import RemoteChangeSender
from backends.util.errors import BackendError, ReadOnly
from tui.screens.change.protocol import ChangeUi
from tui.screens.own_keys import OwnKeysPage, OwnKeysUi
from tui.screens.pages.facts import FactsPage
from tui.text.fit import wrap
from tui.text.line_edit import LineEdit
from tui.text.span import BLANK, Line, line
from tui.text.symbols import sym
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.widgets.frame import states


class UnlockUi(OwnKeysUi, ChangeUi, Protocol): ...


class UnlockPage(OwnKeysPage, FactsPage):
    """Page that asks for the key to unlock a locked swarm manager. The key is discarded once it is sent."""

    ui: UnlockUi
    filterable = False

    def __init__(self, location: Location) -> None:
        super().__init__(location)
        self._line = LineEdit()
        self._revealed = False
        self._problem = ""
        self._sending = False

    @property
    def pane(self) -> str:
        return "form"

    def close(self) -> None:
        self._line, self._problem, self._revealed = LineEdit(), "", False
        super().close()

    def _show(self, *, keep: bool = True) -> None:
        ctx = self._ctx
        if ctx is None or not self.ready:
            return
        self.view.show(self.rows(ctx, max(20, self.view.text_width)), keep=keep)
        self.rule.show((("Unlock this manager", ""),), (), active=True)

    def rows(self, ctx: RenderContext, width: int) -> list[Line]:
        engine = ctx.snapshot.engine
        if engine is None or engine.swarm.state != "locked":
            notice = states.not_a_manager(ctx, "nodes", width)
            return list(notice) or [BLANK, (("  This manager is not locked.", "strong bold"),)]
        room = max(20, min(90, width - 4))
        edit = self._line if self._revealed else LineEdit("•" * len(self._line.text), self._line.cursor)
        field = line((" ", "on_fieldf"), edit.render(room - 7, "strong on_fieldf", pad=True))
        explanation = (
            "It was restarted with autolock on, so its state is encrypted. Get the key with docker swarm unlock-key "
            "on another manager. Until it is unlocked, this node does not act as a manager and runs no tasks."
        )
        out: list[Line] = [BLANK]
        out += [((f"  {text}", "strong bold"),) for text in wrap(f"{engine.name} is a locked manager.", room)]
        out += [((f"  {text}", "muted"),) for text in wrap(explanation, room)]
        out += [BLANK, line(("  Key   ", "strong bold"), field)]
        if self._sending:
            out.append(line("        ", (f"{sym('changing')} ", "chg"), "sent"))
        elif self._problem:
            out += [((f"        {text}", "err"),) for text in wrap(f"{sym('fail')} {self._problem}", room - 8)]
        else:
            out.append((("        SWMKEY-1-…   never stored or logged", "faint"),))
        out += [BLANK, *(((f"  {text}", "muted"),) for text in wrap(_LOST_KEY_HELP, room))]
        return [*out, BLANK, line(("  command ", "muted"), "docker swarm unlock")]

    def footer(self, width: int) -> Line | None:
        return self.mode_footer(width, labels={"unlock.show": "hide" if self._revealed else "show"})

    @property
    def modes(self) -> tuple[str, ...]:
        return ("unlock",)

    @property
    def typing(self) -> bool:
        return True

    @property
    def action_handlers(self) -> Mapping[str, Callable[[], object]]:
        return {"unlock.send": self._send, "unlock.show": self._toggle_revealed}

    def type_key(self, key: str, character: str | None) -> bool:
        changed = self._line.key(key, character)
        if changed is not None:
            self._line, self._problem = changed, ""
        return changed is not None

    def after_key(self) -> None:
        self._show()
        self.ui.redraw_footer()

    def _toggle_revealed(self) -> None:
        self._revealed = not self._revealed

    def paste(self, text: str) -> bool:
        self._line, self._problem = self._line.insert(text.strip()), ""
        self._show()
        return True

    def _send(self) -> None:
        key, ui = self._line.text.strip(), self.ui
        if not key:
            self._problem = "Enter the key."
        elif ui.session.readonly:
            self._problem = str(ReadOnly(ui.session.readonly))
        elif not self._sending:
            self._line, self._sending = LineEdit(), True
            ui.start_task(self._unlock(key), "unlock")

    async def _unlock(self, key: str) -> None:
        ui, changer = self.ui, self.ui.parts.change_flow.changer
        sender = RemoteChangeSender(changer.journal, changer.context, ui.session.readonly)
        try:
            outcome = await sender.send(SwarmUnlock(), ui.cluster.engine, secret=key)
            self._problem = "" if outcome.state is OutcomeState.DONE else outcome.with_hint
        except (BackendError, OSError) as error:
            self._problem = str(error)
        finally:
            self._sending = False
        if not self._problem:
            ui.show_message("unlocked: this manager is back in the swarm")
            ui.cluster.retry()
            ui.cluster.refresh()
            if self.display:
                ui.back()
        self._show()


_LOST_KEY_HELP = (
    "Lost the key? Run docker swarm unlock-key on another manager that is up. Without the key, this node can only "
    "leave (docker swarm leave --force), and the state of the swarm is lost with it."
)
