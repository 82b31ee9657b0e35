"""Dialogs for SSH login questions and host keys."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from backends.model import Node
from backends.util.errors import HostKeyChanged
from tui.screens.dialog import SCROLL, Button, Dialog
from tui.text.line_edit import LineEdit
from tui.text.span import Line
from tui.views.details import ssh_prompts
from tui.views.render import RenderContext

if TYPE_CHECKING:
    from backends.model.access.questions import Question
    from tui.app.prompting import PromptScheduler
    from tui.app.workspace import Workspace


class QuestionDialog(Dialog):
    """Base class of dialogs that ask an SSH login question, such as a password or whether to trust a host key."""

    def __init__(self, prompts: PromptScheduler, question: Question) -> None:
        self._prompts = prompts
        self.question = question

    def title(self) -> str:
        return ssh_prompts.question_title(self.question, self._prompts.ctx)

    def note(self) -> str:
        others = len(self._prompts.waiting) - 1
        return f"{others} more" if others > 0 else ""

    def is_relevant(self, ctx: RenderContext) -> bool:
        return self.question in self._prompts.waiting


class SecretDialog(QuestionDialog):
    """Prompts for a passphrase, password or code."""

    fields = 1
    confirm_act = "answer"

    def __init__(self, prompts: PromptScheduler, question: Question) -> None:
        super().__init__(prompts, question)
        self._edit = LineEdit()
        self._revealed = False

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        return ssh_prompts.secret_rows(
            self.question,
            ctx,
            cells,
            self._edit,
            shown=self._revealed,
            active=self.at == 0 and self._prompts.workspace.dialog.active,
        )

    def buttons(self) -> Sequence[Button]:
        verb = {"passphrase": "Unlock", "password": "Log in"}.get(self.question.kind, "Submit")
        return (Button(verb, "answer", self.first_key), Button("Later", "cancel"), Button("Skip", "decline"))

    def keys(self) -> Sequence[tuple[str, str]]:
        show = () if self.question.echo else (("^v", "hide" if self._revealed else "show"),)
        return (*show, ("tab", "next"))

    def press(self, key: str, character: str | None) -> bool:
        """Handles a key in the input field. ``ctrl+v`` shows or hides the typed secret."""
        if key == "ctrl+v" and not self.question.echo:
            self._revealed = not self._revealed
            return True
        if self.at:
            return False
        if key == "enter":
            self.on_button("answer")
            return True
        if key in ("up", "down", "pageup", "pagedown"):
            return False
        changed = self._edit.key(key, character)
        if changed is not None:
            self._edit = changed
        return True

    def paste(self, text: str) -> None:
        """Inserts a pasted password, without its trailing newline."""
        self._edit = self._edit.insert(text)

    def on_button(self, act: str) -> None:
        if act == "answer":
            text, self._edit = self._edit.text, LineEdit()
            if not text and self.question.kind != "prompt":
                self._prompts.workspace.hint("the field is empty")
                return
            self._prompts.answer(self.question, text)
        elif act == "decline":
            self._prompts.answer(self.question, None)
        else:
            self._edit = LineEdit()
            self._prompts.postpone()


class UnknownHostKeyDialog(QuestionDialog):
    """Asks whether to trust an unknown SSH host key, and shows its fingerprint. Cancel is the default."""

    docked = False
    border_color = "warn"
    confirm_act = "trust"

    def note(self) -> str:
        return super().note() or "not connected"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        """Renders the host key's fingerprint, how to verify it, and the file that it is added to if trusted."""
        return ssh_prompts.unknown_key_rows(self.question, ctx, cells)

    def buttons(self) -> Sequence[Button]:
        return (Button("Cancel", "cancel"), Button("Trust and connect", "trust"))

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("c", "copy fingerprint"), SCROLL)

    def press(self, key: str, character: str | None) -> bool:
        if key == "c":
            self._prompts.workspace.copy(self.question.fingerprint, "the fingerprint")
            return True
        return False

    def on_button(self, act: str) -> None:
        from backends.model.access.questions import YES

        self._prompts.answer(self.question, YES if act == "trust" else None)


class HostKeysDialog(Dialog):
    """Shows a node's known host keys, or the details of a changed host key. A changed key cannot be accepted here."""

    docked = False

    def __init__(self, workspace: Workspace, node: Node) -> None:
        self._workspace, self._node = workspace, node
        self.border_color = "err" if self._changed is not None else "accent"

    @property
    def _changed(self) -> HostKeyChanged | None:
        status = self._workspace.ctx.access_status.get(self._node.id)
        return status.problem if status is not None and isinstance(status.problem, HostKeyChanged) else None

    def title(self) -> str:
        name = self._node.name
        return f"Host key of {name} has changed" if self._changed is not None else f"Host key of {name}"

    def note(self) -> str:
        return "not connected" if self._changed is not None else ""

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        access_status, changed = ctx.access_status.get(self._node.id), self._changed
        if access_status is not None and changed is not None:
            return ssh_prompts.changed_key_rows(self._node, access_status, changed, ctx, cells)
        return ssh_prompts.known_key_rows(self._node, access_status, ctx, cells)

    def buttons(self) -> Sequence[Button]:
        """Returns the dialog's buttons. There is deliberately none to accept a changed host key."""
        close = Button("Close", "cancel")
        return (close, Button("Copy commands", "copy", "c")) if self._changed is not None else (close,)

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("c", "copy fingerprint"), ("t", "retry"), SCROLL)

    def press(self, key: str, character: str | None) -> bool:
        if key == "c":
            self.on_button("copy")
        elif key == "t":
            self._workspace.dialog.close()
            self._workspace.call("node-try", self._node.id)
        else:
            return False
        return True

    def on_button(self, act: str) -> None:
        if act != "copy":
            self._workspace.dialog.close()
            return
        access_status, changed = self._workspace.ctx.access_status.get(self._node.id), self._changed
        report = access_status.link if access_status is not None else None
        if changed is not None:
            name = report.target.key_name if report is not None else self._node.name
            self._workspace.copy(ssh_prompts.commands_to_copy(changed, name), "2 lines")
        elif access_status is not None and (holder := access_status.relay or report) and holder.fingerprint:
            self._workspace.copy(holder.fingerprint, "the fingerprint")
