"""Actions that navigate from the selected object to a related one, such as from a service to its tasks."""

from __future__ import annotations

from dataclasses import replace

from msgspec import Struct

from backends.model import Container, Key, Kind, LinkState, Snapshot, Task
from tui.actions.handlers import GoToFound
from tui.actions.spec import ActionContext, ActionSpec
from tui.actions.views import LIST_IDS, list_of
from tui.views.catalog import VIEWS
from tui.views.details.objects import get, name_of
from tui.views.locations import Location


def scope_with(location: Location, key: Key) -> tuple[Key, ...]:
    """Returns the breadcrumbs to show after the user opens the object ``key`` from ``location``."""
    base = location.scope if location.view in _DRILLS else ()
    return base if base and base[-1] == key else (*base, key)


_DRILLS = frozenset(VIEWS) - {"overview", "topology", "events", "ports"}


class GoTo(Struct, frozen=True):
    """Action handler that opens ``view`` for the object under the cursor, such as the tasks of a service."""

    view: str

    def __call__(self, context: ActionContext) -> None:
        if context.target is not None:
            scope = scope_with(context.location, context.target)
            context.ui.go(Location(self.view, scope))


def _container_available(task: Task, snapshot: Snapshot, can_connect: bool) -> bool:
    """Returns whether a task's container is in the snapshot, or will be once its node's containers are loaded."""
    if task.container_id in snapshot.containers:
        return True
    if not task.container_id or task.state != "running":
        return False
    if task.node_id == snapshot.node_id:
        return Kind.CONTAINER not in snapshot.listed
    link = snapshot.links.get(task.node_id)
    connectable = link is None or link.state in (LinkState.CONNECTING, LinkState.LIVE)
    return can_connect and connectable and (Kind.CONTAINER, task.node_id) not in snapshot.listed_on


def _task_container(context: ActionContext) -> None:
    key = context.target
    if key is None:
        return
    scope = scope_with(context.location, key)
    task = context.snapshot.tasks.get(key.id)
    if task is not None and _container_available(task, context.snapshot, context.ui.cluster.nodes is not None):
        scope = (*scope, Key(Kind.CONTAINER, task.container_id))
    context.ui.go(Location("describe", scope))


def _open(kind: Kind, view: str, title: str, help: str) -> ActionSpec:
    return ActionSpec(
        id=f"open.{kind.value}",
        title=title,
        help=help,
        keys=("enter",),
        kinds=frozenset({kind}),
        # In the rollouts and traffic lists, enter opens the rollout or the traffic instead.
        views=LIST_IDS - {"rollouts", "traffic"},
        verb="open",
        arguments="NAME",
        footer=4 if kind is Kind.SERVICE else 1,
        low_priority=kind is Kind.PROJECT,
        run=GoTo(view),
    )


OPEN: tuple[ActionSpec, ...] = (
    _open(Kind.NODE, "tasks", "tasks", "Shows the tasks on the node."),
    _open(Kind.SERVICE, "tasks", "tasks", "Shows the tasks of the service."),
    replace(
        _open(
            Kind.TASK,
            "describe",
            "container",
            "Shows the task's container, or the task itself if the container is unknown.",
        ),
        views=LIST_IDS - {"traffic"},
        run=_task_container,
    ),
    _open(Kind.CONTAINER, "describe", "describe", "Describes the container."),
    _open(Kind.NETWORK, "endpoints", "endpoints", "Shows the endpoints of the network."),
    _open(Kind.STACK, "services", "services", "Shows the services of the stack."),
    _open(Kind.PROJECT, "containers", "containers", "Shows the containers of the compose project."),
    _open(Kind.VOLUME, "describe", "describe", "Describes the volume."),
    _open(Kind.IMAGE, "describe", "describe", "Describes the image."),
    _open(Kind.CONFIG, "describe", "describe", "Describes the config."),
    _open(Kind.SECRET, "describe", "describe", "Describes the secret; its data cannot be read back."),
)


def owner_of(snapshot: Snapshot, key: Key) -> Key | str:
    """Returns the key of an object's owner. If there is no owner, returns a message that says why.

    - A container belongs to its task.
    - A task, volume or image belongs to its node.
    - A service, network, config or secret belongs to its stack.
    """
    obj = get(snapshot, key)
    name = name_of(snapshot, key)
    match obj:
        case None:
            return f"{name} no longer exists"
        case Task():
            if not obj.node_id:
                return f"{name} has no node yet"
            return Key(Kind.NODE, obj.node_id)
        case Container():
            if obj.task_id in snapshot.tasks:
                return Key(Kind.TASK, obj.task_id)
            if obj.service_id in snapshot.services:
                return Key(Kind.SERVICE, obj.service_id)
            if obj.task_id:
                return f"the task of {name} is unknown here; only managers list tasks"
            return f"{name} was not started by a service"
        case _ if key.kind in (Kind.VOLUME, Kind.IMAGE):
            node_id = getattr(obj, "node_id", "")
            return Key(Kind.NODE, node_id) if node_id in snapshot.nodes else f"{name} is not on a known swarm node"
    stack = getattr(obj, "stack", "")
    return Key(Kind.STACK, stack) if stack in snapshot.stacks else f"{name} belongs to no stack"


def _owner_location(context: ActionContext, key: Key) -> Location | str:
    owner = owner_of(context.snapshot, key)
    return owner if isinstance(owner, str) else in_its_list(context.snapshot, owner)


def in_its_list(snapshot: Snapshot, key: Key) -> Location:
    """Returns the ``Location`` of the list that contains an object, such as Nodes, with that object selected."""
    task = snapshot.tasks.get(key.id)
    scope = (Key(Kind.SERVICE, task.service_id),) if task is not None else ()
    return Location(list_of(key.kind), scope, cursor=key)


def _owner(title: str, help: str, *kinds: Kind) -> ActionSpec:
    run = GoToFound(_owner_location)
    return ActionSpec(
        id=f"owner.{title}",
        title=title,
        help=help,
        keys=("o",),
        kinds=frozenset(kinds),
        views=(LIST_IDS | {"describe"}) - {"traffic"},
        verb="owner",
        arguments="[NAME]",
        footer=7,
        when=run.applies,
        run=run,
    )


OWNERS: tuple[ActionSpec, ...] = (
    _owner("node", "Goes to the node that the object is on.", Kind.TASK, Kind.VOLUME, Kind.IMAGE),
    _owner("task", "Goes to the container's task.", Kind.CONTAINER),
    _owner(
        "stack", "Goes to the stack that the object belongs to.", Kind.SERVICE, Kind.NETWORK, Kind.CONFIG, Kind.SECRET
    ),
)


def _used_by(kind: Kind, view: str, title: str, help: str) -> ActionSpec:
    return ActionSpec(
        id=f"used.{kind.value}",
        title=title,
        help=help,
        keys=("u",),
        kinds=frozenset({kind}),
        views=LIST_IDS | {"describe"},
        verb="used",
        arguments="[NAME]",
        footer=6,
        run=GoTo(view),
    )


USED: tuple[ActionSpec, ...] = (
    _used_by(Kind.SERVICE, "networks", "networks", "Shows the networks the service is on."),
    _used_by(Kind.CONTAINER, "networks", "networks", "Shows the networks the container is on."),
    _used_by(Kind.NODE, "containers", "containers", "Shows the known containers on the node."),
    _used_by(Kind.STACK, "networks", "networks", "Shows the networks of the stack."),
    _used_by(Kind.NETWORK, "services", "used by", "Shows the services on the network."),
    _used_by(Kind.VOLUME, "containers", "used by", "Shows the containers that mount the volume."),
    _used_by(Kind.IMAGE, "containers", "used by", "Shows the containers that run the image."),
    _used_by(Kind.CONFIG, "services", "used by", "Shows the services that use the config."),
    _used_by(Kind.SECRET, "services", "used by", "Shows the services that use the secret."),
)


TREE = ActionSpec(
    id="tree",
    title="tree",
    help="Shows the object's resources as a tree: tasks, networks, configs, secrets and volumes.",
    keys=("b",),
    low_priority=True,
    kinds=frozenset({Kind.STACK, Kind.SERVICE, Kind.NODE}),
    views=LIST_IDS | {"describe"},
    run=GoTo("tree"),
)

OPENING: tuple[ActionSpec, ...] = (*OPEN, *OWNERS, *USED)
