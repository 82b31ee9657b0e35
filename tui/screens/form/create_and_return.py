"""Lets the user create a missing network, and then return to the form or command line that named it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Protocol

from backends.change.run.outcome import Outcome
from backends.util import quoting
from tui.forms.model import Form
from tui.forms.registry import form_location
from tui.forms.spec import Values
from tui.screens.protocol import PageUi
from tui.views.locations import Location


class ReturnUi(PageUi, Protocol):
    create_and_return: CreateAndReturn | None
    """Set while the user is creating a missing network, in order to return afterwards to the form or command that named
    it. Otherwise ``None``.
    """


@dataclass(slots=True)
class CreateAndReturn:
    """Lets the user leave a form or command to create a missing network, then takes them back to it."""

    ui: ReturnUi
    location: Location
    """Identifies the "create network" form to open, and holds the docker command that prefills it."""
    created: Callable[[str], None]
    """Called with the new network's name once the user is back on the page that opened the network form."""
    cancelled: Callable[[], None]
    """Called if the user leaves the network form and returns to the previous page without creating a network."""
    origin: Location | None = None
    form: Form | None = None
    """The new-network form; ``None`` until it has opened."""
    draft: Values = field(default_factory=dict)
    """The values that the new-network form held before it was prefilled with the missing network's name."""

    def opened(self, location: Location, form: Form) -> None:
        """Called whenever a form opens. Remembers the "create network" form that ``create_network`` asked for.

        If any other form opens after that, the automatic return to the user's original page is cancelled.
        """
        if self.form is None and location == self.location:
            self.form, self.draft = form, form.values_before_fill
            send = self.ui.keymap.key("form.send")
            self.ui.hint(f"{send}: create the network and go back; esc: just go back")
        elif form is not self.form:
            self.closed()

    def closed(self) -> None:
        """Handles the user leaving the "create network" form without creating a network."""
        if self.form is None or self.ui.nav.location.view == "help":
            return
        self.ui.create_and_return = None
        if self.ui.nav.location == self.origin:
            asyncio.get_running_loop().call_soon(self.cancelled)

    def finished(self, outcome: Outcome) -> bool:
        """Called once the missing network has been created. Goes back to the page that needed the network.

        Returns ``False`` and does nothing if that page is no longer the previous page.
        """
        if self.ui.nav.parent() != self.origin:
            return False
        self.ui.create_and_return = None
        self.ui.back()
        self.created(outcome.request.arguments[0])
        return True


def create_network(
    ui: ReturnUi, name: str, created: Callable[[str], None], cancelled: Callable[[], None] = lambda: None
) -> None:
    """Opens the form for creating an overlay network called ``name``, and returns to the current page afterwards.

    If the user creates the network, ``created`` is called with its name. If the user goes back without creating it,
    ``cancelled`` is called.
    """
    line = quoting.join(["docker", "network", "create", "--driver", "overlay", name])
    flow = CreateAndReturn(ui, form_location("network-create", line=line), created, cancelled)
    ui.create_and_return = flow
    ui.go(flow.location)
    flow.origin = ui.nav.parent()
