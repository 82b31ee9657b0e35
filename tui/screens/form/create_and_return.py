"""Opens the form for a new network from wherever its name was typed, and returns there afterwards."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from backends import quoting
from backends.change.run.outcome import Outcome
from tui.forms.model import Form
from tui.forms.registry import form_location
from tui.forms.spec import Values
from tui.locations import Location
from tui.screens.protocol import ScreenUi


@dataclass(slots=True)
class CreateAndReturn:
    """A network form that returns to its origin; kept in ``ScreenUi.create_and_return``."""

    screen: ScreenUi
    location: Location
    """Location of the form, including the Docker command that fills it."""
    created: Callable[[str], None]
    """Called with the network's name after returning."""
    cancelled: Callable[[], None]
    """Called after returning without creating a network."""
    origin: Location | None = None
    form: Form | None = None
    """Set once the form is open."""
    draft: Values = field(default_factory=dict)
    """An earlier draft that the command replaced in the form."""

    def opened(self, location: Location, form: Form) -> None:
        """Attaches to its form when that opens; gives up if a different form opens."""
        if self.form is None and location == self.location:
            self.form, self.draft = form, form.values_before_fill
            send = self.screen.keymap.key("form.send")
            self.screen.hint(f"{send} creates the network and returns; esc returns without it")
        elif form is not self.form:
            self.closed()

    def closed(self) -> None:
        """Abandons the return if the form was left without creating a network."""
        if self.form is None or self.screen.nav.location.view == "help":
            return
        self.screen.create_and_return = None
        if self.screen.nav.location == self.origin:
            self.screen.call_later(self.cancelled)

    def finished(self, outcome: Outcome) -> bool:
        """Returns to the origin with the new network; ``False`` if going back would lead elsewhere."""
        if self.screen.nav.parent() != self.origin:
            return False
        self.screen.create_and_return = None
        self.screen.back()
        self.created(outcome.request.arguments[0])
        return True


def create_network(
    screen: ScreenUi, name: str, created: Callable[[str], None], cancelled: Callable[[], None] = lambda: None
) -> None:
    """Opens the form of a new overlay network with its name filled in."""
    line = quoting.join(["docker", "network", "create", "--driver", "overlay", name])
    flow = CreateAndReturn(screen, form_location("network-create", line=line), created, cancelled)
    screen.create_and_return = flow
    screen.go(flow.location)
    flow.origin = screen.nav.parent()
