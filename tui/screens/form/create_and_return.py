"""Lets the user create a missing network, secret or config, and return to the form or command that named it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Protocol

from backends.change.run.outcome import Outcome
from backends.model import Kind
from backends.util import quoting
from tui.forms.model import Form
from tui.forms.registry import form_location
from tui.forms.spec import Values
from tui.screens.protocol import PageUi
from tui.views.locations import Location


class ReturnUi(PageUi, Protocol):
    create_and_return: CreateAndReturn | None
    """Set while the user is creating a missing object, in order to return afterwards to the form or command that named
    it. Otherwise ``None``.
    """


@dataclass(slots=True)
class CreateAndReturn:
    """Lets the user leave a form or command to create a missing object, then takes them back to it."""

    ui: ReturnUi
    location: Location
    """Identifies the creating form to open, and holds the docker command that prefills it."""
    created: Callable[[str], None]
    """Called with the new object's name once the user is back on the page that opened the creating form."""
    cancelled: Callable[[], None]
    """Called if the user leaves the creating form and returns to the previous page without creating anything."""
    origin: Location | None = None
    form: Form | None = None
    """The creating form; ``None`` until it has opened."""
    draft: Values = field(default_factory=dict)
    """The values that the creating form held before it was prefilled with the missing object's name."""

    def opened(self, location: Location, form: Form) -> None:
        """Called whenever a form opens. Remembers the creating form that ``create_missing`` asked for.

        If any other form opens after that, the automatic return to the user's original page is cancelled.
        """
        if self.form is None and location == self.location:
            self.form, self.draft = form, form.values_before_fill
            send = self.ui.keymap.key("form.send")
            if form.text_field is not None:
                form.go(form.text_field.name)
            self.ui.hint(f"{send}: create the {form.spec.verb.words[0]} and go back; esc: just go back")
        elif form is not self.form:
            self.closed()

    def closed(self) -> None:
        """Handles the user leaving the creating form without creating anything."""
        if self.form is None or self.ui.nav.location.view == "help":
            return
        self.ui.create_and_return = None
        if self.ui.nav.location == self.origin:
            asyncio.get_running_loop().call_soon(self.cancelled)

    def finished(self, outcome: Outcome) -> bool:
        """Called once the missing object has been created. Goes back to the page that needed it.

        Returns ``False`` and does nothing if that page is no longer the previous page.
        """
        if self.ui.nav.parent() != self.origin:
            return False
        self.ui.create_and_return = None
        self.ui.back()
        self.created(outcome.request.arguments[0])
        return True


def create_missing(
    ui: ReturnUi, kind: Kind, name: str, created: Callable[[str], None], cancelled: Callable[[], None] = lambda: None
) -> None:
    """Opens the form for an overlay network, secret or config called ``name``, and returns to this page afterwards.

    If the user creates it, ``created`` is called with its name. Otherwise ``cancelled`` is called.
    """
    arguments = ["--driver", "overlay", name] if kind is Kind.NETWORK else [name, "-"]
    line = quoting.join(["docker", kind.value, "create", *arguments])
    flow = CreateAndReturn(ui, form_location(f"{kind.value}-create", line=line), created, cancelled)
    ui.create_and_return = flow
    ui.go(flow.location)
    flow.origin = ui.nav.parent()
