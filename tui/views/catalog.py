"""Declares every view. Its tab, ``:`` command, ``--view`` name, table and first requests derive from this.

The startup screen needs this module, so it imports nothing: object kinds are values of ``Kind``, separated by spaces.
"""

from __future__ import annotations

_ALL_KINDS = "node service task container network volume image config secret stack project"


class ViewSpec:
    """A list, such as Services, or a page, such as Logs."""

    def __init__(
        self,
        id: str,
        description: str,
        *,
        kinds: str = "",
        table: str = "",
        loads: str = "",
        from_manager: str = "",
        aliases: str = "",
        tab: tuple[str, str] = ("", ""),
        tabs: str = "",
        modes: str = "",
        label: str = "",
        startable: bool = False,
    ) -> None:
        self.id, self.description = id, description
        self.kinds = kinds.split()
        """What its rows can stand for."""
        self.table = table
        """The module in ``tui.views.tables`` that defines its table, under the ID in upper case."""
        self.loads = loads.split()
        """What is requested if the UI starts here, besides nodes, services and networks."""
        self.from_manager = from_manager.split()
        """What it lists that only a manager knows."""
        self.aliases = tuple(aliases.split())
        """The ``:`` commands that open it, besides its ID."""
        self.key, self.short_title = tab
        self.modes = (id, *modes.split())
        """The views that show the same objects, and so share the filter and the selection."""
        self.family = (*self.modes, *tabs.split())
        """The views that are tabs in its title rule."""
        self.label = label or id.capitalize()
        """Its name among those tabs."""
        self.startable = startable
        """Whether ``--view`` accepts it although it is not in ``LISTS``."""


#: The lists that ``:ID`` and ``--view ID`` open, in the order of their tabs.
LISTS = (
    ViewSpec(
        "overview",
        "problems, quorum, nodes and services at a glance",
        kinds="node service task container network stack swarm",
        loads="container",
        aliases="ov home",
        tab=("1", "Home"),
        tabs="alarms doctor",
        label="Problems",
    ),
    ViewSpec(
        "nodes",
        "list of nodes",
        kinds="node",
        table="nodes",
        loads="task",
        from_manager="node",
        aliases="node no",
        tab=("2", "Nodes"),
        modes="grid disk",
        tabs="tokens",
    ),
    ViewSpec(
        "services",
        "list of services",
        kinds="service",
        table="services",
        from_manager="service",
        aliases="svc service",
        tab=("3", "Svc"),
        modes="tree",
    ),
    ViewSpec(
        "tasks",
        "list of tasks",
        kinds="task",
        table="tasks",
        loads="task",
        from_manager="service task",
        aliases="task tsk",
        tab=("4", "Tasks"),
    ),
    ViewSpec(
        "networks",
        "list of networks",
        kinds="network",
        table="network.networks",
        aliases="net network",
        tab=("5", "Net"),
    ),
    ViewSpec(
        "containers",
        "list of containers",
        kinds="container",
        table="containers",
        loads="container",
        aliases="ctr container ps",
        tab=("6", "Ctr"),
        modes="top",
    ),
    ViewSpec(
        "stacks",
        "list of stacks",
        kinds="stack project",
        table="stacks",
        loads="config secret container",
        from_manager="service",
        aliases="stk stack",
        tab=("7", "Stacks"),
    ),
    ViewSpec(
        "topology",
        "networks and their services, and who can reach whom",
        kinds="service network",
        from_manager="service",
        aliases="topo map",
        tab=("8", "Map"),
        tabs="traffic ports routes",
    ),
    ViewSpec(
        "events",
        "recent events",
        kinds=_ALL_KINDS,
        table="events",
        aliases="ev event",
        tab=("9", "Events"),
        tabs="timeline journal rollouts",
    ),
    ViewSpec(
        "volumes",
        "list of volumes",
        kinds="volume",
        table="storage",
        loads="container volume",
        aliases="vol volume",
        tab=("0", "Vol/Img/Sec"),
        tabs="images configs secrets",
    ),
    ViewSpec("images", "list of images", kinds="image", table="storage", loads="container image", aliases="img"),
    ViewSpec(
        "configs",
        "list of configs",
        kinds="config",
        table="storage",
        loads="config",
        from_manager="config",
        aliases="cfg config",
    ),
    ViewSpec(
        "secrets",
        "list of secrets",
        kinds="secret",
        table="storage",
        loads="secret",
        from_manager="secret",
        aliases="sec secret",
    ),
    ViewSpec(
        "ports",
        "published ports and conflicts",
        kinds="service task container",
        table="network.ports",
        loads="container",
        aliases="port",
    ),
    ViewSpec(
        "tree",
        "stacks and services with their resources",
        kinds=_ALL_KINDS,
        table="tree",
        loads="task volume config secret",
        from_manager="service",
    ),
    ViewSpec(
        "grid", "nodes, with a symbol for each task", kinds="node", table="grid", loads="task", from_manager="node"
    ),
    ViewSpec(
        "rollouts",
        "services that are updating, paused, rolled back or recently changed",
        kinds="service",
        table="rollouts",
        from_manager="service",
    ),
)

#: Lists that an action opens.
INNER = (
    ViewSpec(
        "endpoints",
        "endpoints of a network",
        kinds="service task container",
        table="network.endpoints",
        loads="container",
    ),
    ViewSpec("rollout", "one rollout, replica by replica", kinds="task", table="rollout", from_manager="service"),
    ViewSpec(
        "routes",
        "hosts and paths of reverse proxies, and their services",
        table="network.routes",
        loads="container volume",
    ),
    ViewSpec(
        "traffic", "observed connections", kinds="node service task container", table="network.traffic", startable=True
    ),
    ViewSpec("capture", "packets of containers", table="network.capture"),
    ViewSpec("names", "DNS names of a container, and how they resolve", table="network.names", loads="task container"),
    ViewSpec("journal", "your dnet-tui changes", table="journal"),
    ViewSpec(
        "timeline", "past incidents on a time axis, by node and service", table="timeline.incidents", startable=True
    ),
    ViewSpec("incident", "cause, effects and evidence of an incident", table="timeline.incidents"),
    ViewSpec("gaps", "data missing from the timeline, and why", table="timeline.gaps"),
    ViewSpec("doctor", "network problems on all nodes", table="network.doctor"),
    ViewSpec("alarms", "fired alarms and alarm rules", kinds="node service container network", table="alarms"),
    ViewSpec("files", "files of a container or volume", table="files"),
    ViewSpec(
        "top",
        "busiest containers of the whole swarm",
        kinds="task container",
        table="top",
        loads="container",
        startable=True,
    ),
    ViewSpec("forwards", "container ports forwarded to this machine", table="network.forwards"),
    ViewSpec("sessions", "open shells of all clusters", table="sessions"),
    ViewSpec(
        "revisions",
        "revisions of a stack, and their differences",
        table="stack.revisions",
        loads="config",
        from_manager="config",
    ),
    ViewSpec("updates", "images of a stack, and their newer digests", table="stack.updates", from_manager="service"),
    ViewSpec("disk", "docker's disk usage on every node", kinds="node", table="disk", loads="container volume image"),
)

#: Pages: text or a table about one subject; ``esc`` goes back.
PAGES = (
    ViewSpec("describe", "description of an object", kinds=_ALL_KINDS),
    ViewSpec("inside", "processes and changed files of a container", kinds="container"),
    ViewSpec("interfaces", "interfaces, routes, resolver and sockets of a container", kinds="service task container"),
    ViewSpec("layers", "layers of an image", kinds="image"),
    ViewSpec("yaml", "all fields of an object", kinds=_ALL_KINDS),
    ViewSpec("logs", "log of a container, task or service", kinds="service task container"),
    ViewSpec("trace", "every hop from source to destination", kinds="node service task container"),
    ViewSpec("why", "cause of a failure or pending task", kinds="node service task container"),
    ViewSpec("all", "command output of all replicas or nodes", kinds="service"),
    ViewSpec("reach", "SSH connection and settings of a node", kinds="node"),
    ViewSpec("join", "machines to add to the swarm"),
    ViewSpec("tokens", "join tokens, unlock key and settings of the swarm", label="Swarm"),
    ViewSpec("unlock", "unlock a locked swarm"),
    ViewSpec("differences", "differences between the replayed time and now"),
    ViewSpec("help", "keys that work here"),
    ViewSpec("info", "engine and swarm information", startable=True),
    ViewSpec("drivers", "network drivers and the container network model", startable=True),
    ViewSpec("form", "create/edit form", kinds="node service container network"),
    ViewSpec("contexts", "docker contexts"),
    ViewSpec("terminal", "scrollback of a shell in the dock"),
    ViewSpec("dock", "shell and log panes, below or beside the list"),
)

VIEWS = {view.id: view for view in (*LISTS, *INNER, *PAGES)}
