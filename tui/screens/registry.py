"""Maps each view name, such as ``services``, to the page that displays it.

Pages are imported on first use, since most runs need only a few.
"""

from __future__ import annotations

from collections.abc import Callable
from importlib import import_module
from typing import TYPE_CHECKING, Any

from tui.views.locations import Location
from tui.views.tables.spec import TableSpec

if TYPE_CHECKING:
    from tui.screens.page import Page

#: View id to ``module:class``; every view that is not here is a list.
PAGES: dict[str, str] = {
    "overview": "tui.screens.pages.overview:OverviewPage",
    "events": "tui.screens.pages.events:EventsPage",
    "topology": "tui.screens.pages.network.topology:TopologyPage",
    "traffic": "tui.screens.pages.network.traffic:TrafficPage",
    "capture": "tui.screens.pages.network.capture:CapturePage",
    "routes": "tui.screens.pages.network.routes:RoutesPage",
    "names": "tui.screens.pages.network.names:NamesPage",
    "interfaces": "tui.screens.pages.network.interfaces:InterfacesPage",
    "describe": "tui.screens.pages.describe:DescribePage",
    "trace": "tui.screens.pages.network.trace:TracePage",
    "why": "tui.screens.pages.why:WhyPage",
    "inside": "tui.screens.pages.processes:ContainerProcessesPage",
    "layers": "tui.screens.pages.layers:LayersPage",
    "yaml": "tui.screens.pages.yaml:YamlPage",
    "logs": "tui.screens.pages.logs:LogsPage",
    "differences": "tui.screens.pages.differences:DifferencesPage",
    "help": "tui.screens.pages.help:HelpPage",
    "info": "tui.screens.pages.info:InfoPage",
    "all": "tui.screens.pages.all:AllPage",
    "reach": "tui.screens.pages.ssh_settings:SshSettingsPage",
    "join": "tui.screens.join.page:JoinPage",
    "tokens": "tui.screens.join.tokens:TokensPage",
    "unlock": "tui.screens.join.unlock:UnlockPage",
    "form": "tui.screens.form.page:FormPage",
    "files": "tui.screens.pages.files:FilesPage",
    "alarms": "tui.screens.pages.alarms:AlarmsPage",
    "forwards": "tui.screens.pages.network.forwards:ForwardsPage",
    "sessions": "tui.screens.pages.sessions:SessionsPage",
    "disk": "tui.screens.pages.disk:DiskPage",
    "doctor": "tui.screens.pages.network.doctor:DoctorPage",
    "journal": "tui.screens.pages.journal:JournalPage",
    "timeline": "tui.screens.pages.timeline.page:TimelinePage",
    "incident": "tui.screens.pages.timeline.evidence:IncidentPage",
    "gaps": "tui.screens.pages.timeline.gaps:GapsPage",
    "revisions": "tui.screens.pages.revisions:RevisionsPage",
    "updates": "tui.screens.pages.updates:UpdatesPage",
    "drivers": "tui.screens.pages.network.drivers:DriversPage",
    "rollout": "tui.screens.pages.rollout:RolloutPage",
}


def page_id(location: Location) -> str:
    """Returns the ID of the UI page that displays ``location``.

    This is usually ``location.view``, such as ``"logs"``. Plain tables, such as the list of services, all use the page
    ``"list"``.
    """
    return location.view if location.view in PAGES else "list"


def make_page(location: Location, table_of: Callable[[Location], TableSpec[Any]]) -> Page:
    """Creates the page that ``location.view`` names, such as ``services``. Raises ``LookupError`` if unknown."""
    if location.view not in PAGES:
        from tui.screens.pages.list import ListPage

        return ListPage(location, table_of(location), table_of)
    module, _, name = PAGES[location.view].partition(":")
    factory: Callable[[Location], Page] = getattr(import_module(module), name)
    return factory(location)
