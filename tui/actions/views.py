"""Declares the UI's views, such as the Services list and the Logs page.

Each view has an ID and the commands that open it from the ``:`` command line. It also names the kinds of object that it
lists.

Tab titles, shortcut keys and tab order are in ``tui.views.tabs``, so that the startup screen can use them
without the delay of importing this module.
"""

from __future__ import annotations

from types import MappingProxyType

from msgspec import Struct

from backends.model import Kind
from tui.views.tabs import MORE, TABS, title

#: The types of Docker object. ``SWARM`` and ``ENGINE`` are left out: they identify rows that stand for no object.
ALL_KINDS = frozenset(Kind) - {Kind.SWARM, Kind.ENGINE}
_TRAFFIC = frozenset({Kind.SERVICE, Kind.TASK, Kind.CONTAINER})


class ViewSpec(Struct, frozen=True, kw_only=True):
    """Declaration of a list view, such as Services, or of a page, such as Logs."""

    id: str
    title: str
    description: str
    """Sentence fragment for the help page, e.g. ``list of services``."""
    aliases: tuple[str, ...] = ()
    """Alternative ``:`` commands that open the view, in addition to its ID."""
    key: str = ""
    kinds: frozenset[Kind] = frozenset()
    """The types of Docker object that the view's rows can represent."""


_KEYS = {view: key for view, key, _, _ in TABS}


def _view(id: str, description: str, aliases: str = "", *kinds: Kind) -> ViewSpec:
    return ViewSpec(
        id=id,
        title=title(id),
        description=description,
        aliases=tuple(aliases.split()),
        key=_KEYS.get(id, ""),
        kinds=frozenset(kinds),
    )


#: List views in tab order, followed by those that ``0`` cycles through.
LISTS: tuple[ViewSpec, ...] = (
    _view(
        "overview",
        "problems, quorum, nodes and services at a glance",
        "ov home",
        Kind.NODE,
        Kind.SERVICE,
        Kind.TASK,
        Kind.CONTAINER,
        Kind.NETWORK,
        Kind.STACK,
        Kind.SWARM,
    ),
    _view("nodes", "list of nodes", "node no", Kind.NODE),
    _view("services", "list of services", "svc service", Kind.SERVICE),
    _view("tasks", "list of tasks", "task tsk", Kind.TASK),
    _view("networks", "list of networks", "net network", Kind.NETWORK),
    _view("containers", "list of containers", "ctr container ps", Kind.CONTAINER),
    _view("stacks", "list of stacks", "stk stack", Kind.STACK, Kind.PROJECT),
    _view("topology", "networks and their services, and who can reach whom", "topo map", Kind.SERVICE, Kind.NETWORK),
    _view("events", "recent events", "ev event", *ALL_KINDS),
    _view("volumes", "list of volumes", "vol volume", Kind.VOLUME),
    _view("images", "list of images", "img", Kind.IMAGE),
    _view("configs", "list of configs", "cfg config", Kind.CONFIG),
    _view("secrets", "list of secrets", "sec secret", Kind.SECRET),
    _view("ports", "published ports and conflicts", "port", *_TRAFFIC),
    _view("tree", "stacks and services with their resources", "", *ALL_KINDS),
    _view("grid", "nodes, with a symbol for each task", "", Kind.NODE),
    _view("rollouts", "services that are updating, paused, rolled back or recently changed", "", Kind.SERVICE),
)

#: IDs of the views that ``0`` cycles through, in order.
MORE_IDS: tuple[str, ...] = tuple(view for view, _ in MORE)

#: Lists without a tab, reached by drill-down or command.
INNER: tuple[ViewSpec, ...] = (
    _view("endpoints", "endpoints of a network", "", *_TRAFFIC),
    _view("rollout", "one rollout, replica by replica", "", Kind.TASK),
    _view("routes", "hosts and paths of reverse proxies, and their services"),
    _view("traffic", "observed connections", "", *_TRAFFIC, Kind.NODE),
    _view("capture", "packets of containers"),
    _view("names", "DNS names of a container, and how they resolve"),
    _view("journal", "your dnet-tui changes"),
    _view("timeline", "past incidents on a time axis, by node and service"),
    _view("incident", "cause, effects and evidence of an incident"),
    _view("gaps", "data missing from the timeline, and why"),
    _view("doctor", "network problems on all nodes"),
    _view("alarms", "fired alarms and alarm rules", "", Kind.NODE, Kind.SERVICE, Kind.CONTAINER, Kind.NETWORK),
    _view("files", "files of a container or volume"),
    _view("top", "busiest containers of the whole swarm", "", Kind.CONTAINER, Kind.TASK),
    _view("forwards", "container ports forwarded to this machine"),
    _view("sessions", "open shells of all clusters"),
    _view("revisions", "revisions of a stack, and their differences"),
    _view("updates", "images of a stack, and their newer digests"),
    _view("disk", "docker's disk usage on every node", "", Kind.NODE),
)

#: Pages: text or a table about one subject; ``esc`` goes back.
PAGES: tuple[ViewSpec, ...] = (
    _view("describe", "description of an object", "", *ALL_KINDS),
    _view("inside", "processes and changed files of a container", "", Kind.CONTAINER),
    _view("layers", "layers of an image", "", Kind.IMAGE),
    _view("yaml", "all fields of an object", "", *ALL_KINDS),
    _view("logs", "log of a container, task or service", "", *_TRAFFIC),
    _view("trace", "every hop from source to destination", "", *_TRAFFIC, Kind.NODE),
    _view("why", "cause of a failure or pending task", "", Kind.NODE, Kind.SERVICE, Kind.TASK),
    _view("all", "command output of all replicas or nodes", "", Kind.SERVICE),
    _view("reach", "SSH connection and settings of a node", "", Kind.NODE),
    _view("join", "machines to add to the swarm"),
    _view("tokens", "join tokens, unlock key and settings of the swarm"),
    _view("unlock", "unlock a locked swarm"),
    _view("differences", "differences between the replayed time and now"),
    _view("help", "keys that work here"),
    _view("info", "engine and swarm information"),
    _view("drivers", "network drivers and the container network model"),
    _view("form", "create/edit form", "", Kind.SERVICE, Kind.NETWORK, Kind.NODE, Kind.CONTAINER),
    _view("contexts", "docker contexts"),
    _view("terminal", "scrollback of a shell in the dock"),
    _view("dock", "shell and log panes, below or beside the list"),
)

VIEWS = MappingProxyType({view.id: view for view in (*LISTS, *INNER, *PAGES)})

#: Ids of all views with a list that has a cursor.
LIST_IDS = frozenset(view.id for view in (*LISTS, *INNER))
#: Ids of the views that are tables of objects: filter, wide columns, sort order, marks.
TABLE_IDS = LIST_IDS - {"overview", "topology"}
#: Ids of all pages.
PAGE_IDS = frozenset(view.id for view in PAGES)
#: IDs of the views that can move to the dock.
DOCKABLE_IDS = frozenset({"logs", "events", "capture", "rollout"})
#: IDs of the text pages, searchable with ``/``, ``n`` and ``N``.
TEXT_IDS = frozenset({"differences", "yaml", "logs", "describe", "inside", "layers", "why", "all", "trace", "terminal"})
