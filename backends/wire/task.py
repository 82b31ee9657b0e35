"""Decodes swarm tasks from the Engine API (``GET /tasks``)."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache

from msgspec import field

from backends.model import Resources, Task, TaskAttachment
from backends.model.relay import RUN_LABEL
from backends.model.task import ENDED
from backends.redaction import redacted
from backends.wire import rfc3339
from backends.wire.common import NameOnly, Version
from backends.wire.lenient import ListDecoder, StrList, StrMap, Wire
from backends.wire.service import resources
from backends.wire.service_json import PluginSpecWire, ResourcesWire


class _ContainerStatusWire(Wire):
    ContainerID: str = ""
    PID: int = 0
    ExitCode: int = 0


class _TaskStatusWire(Wire):
    Timestamp: str = ""
    State: str = "new"
    Message: str = ""
    Err: str = ""
    ContainerStatus: _ContainerStatusWire | None = None


class _RelayLabelWire(Wire):
    run: str | None = field(default=None, name=RUN_LABEL)


class _ContainerImageWire(Wire):
    Image: str = ""
    Labels: _RelayLabelWire | None = None
    Env: StrList = None


class _AttachmentSpecWire(Wire):
    ContainerID: str = ""


class _TaskSpecWire(Wire):
    ContainerSpec: _ContainerImageWire | None = None
    PluginSpec: PluginSpecWire | None = None
    NetworkAttachmentSpec: _AttachmentSpecWire | None = None
    Resources: ResourcesWire | None = None


class _AttachedNetworkWire(Wire):
    ID: str = ""
    Spec: NameOnly | None = None


class _AttachmentWire(Wire):
    Network: _AttachedNetworkWire | None = None
    Addresses: StrList = None


class _TaskWire(Wire):
    ID: str = ""
    JobIteration: Version | None = None
    Version: Version | None = None
    CreatedAt: str = ""
    UpdatedAt: str = ""
    Labels: StrMap = None
    Spec: _TaskSpecWire | None = None
    ServiceID: str = ""
    Slot: int = 0
    NodeID: str = ""
    Status: _TaskStatusWire | None = None
    DesiredState: str = "running"
    NetworksAttachments: list[_AttachmentWire] | None = None


_TASKS = ListDecoder(_TaskWire)
_NONE = Resources()


def tasks(data: bytes, *, with_relays: bool = False) -> list[Task]:
    """Decodes a list of tasks, including finished ones. Raises ``BadResponse`` if ``data`` is not a list.

    Tasks of the temporary services that dnet-tui starts to reach nodes without SSH are left out, unless ``with_relays``
    is set.

    A task may have no service: Swarm creates one for each standalone container on an overlay network. The engine lists
    such tasks only with the filter ``runtime=attachment`` (moby ``daemon/cluster/tasks.go``).
    """
    share = cache(str)  # interns strings to save memory: 10,000 tasks repeat a few hundred images and nodes
    safe_error = cache(_safe_error)
    result = []
    shared: dict[Resources, Resources] = {_NONE: _NONE}
    for t in _TASKS.decode(data):
        if not t.ID:
            continue
        status = t.Status or _TaskStatusWire()
        container = status.ContainerStatus
        spec = t.Spec
        image = ""
        container_id = container.ContainerID if container else ""
        if spec is not None:
            if spec.ContainerSpec is not None:
                if (labels := spec.ContainerSpec.Labels) is not None and labels.run is not None and not with_relays:
                    continue
                image = spec.ContainerSpec.Image
            elif spec.PluginSpec is not None:
                image = spec.PluginSpec.Remote
            elif spec.NetworkAttachmentSpec is not None:
                container_id = container_id or spec.NetworkAttachmentSpec.ContainerID
        result.append(
            Task(
                id=t.ID,
                version=t.Version.Index if t.Version else 0,
                service_id=share(t.ServiceID),
                node_id=share(t.NodeID),
                slot=t.Slot,
                iteration=t.JobIteration.Index if t.JobIteration else 0,
                state=share(status.State),
                desired_state=share(t.DesiredState),
                message=share(status.Message),
                error=status.Err and safe_error(status.Err, *_quoted_variables(status.Err, spec)),
                container_id=container_id,
                # A running task also reports ExitCode 0, so use it only once the task has ended.
                exit_code=container.ExitCode if container and container.ContainerID and status.State in ENDED else None,
                pid=container.PID if container else 0,
                image=share(image),
                networks=_networks(t.NetworksAttachments, share) if t.NetworksAttachments else (),
                resources=_resources(spec, shared),
                labels={share(name): share(value) for name, value in t.Labels.items()} if t.Labels else {},
                created=rfc3339.parse(t.CreatedAt),
                updated=rfc3339.parse(t.UpdatedAt),
                since=rfc3339.parse(status.Timestamp),
            )
        )
    return result


def _quoted_variables(error: str, spec: _TaskSpecWire | None) -> list[str]:
    """Returns the task's environment variables whose value occurs in its error message."""
    env = spec.ContainerSpec.Env if spec is not None and spec.ContainerSpec is not None else None
    return [variable for variable in env or () if variable.partition("=")[2] in error]


def _safe_error(error: str, *env: str) -> str:
    """Redacts a task's error, which may quote its command or the options of a mount."""
    return str(redacted({"Err": error, "Env": env})["Err"])


def _resources(spec: _TaskSpecWire | None, shared: dict[Resources, Resources]) -> Resources | None:
    if spec is None or spec.Resources is None:
        return _NONE if spec is not None else None
    decoded = resources(spec.Resources)
    return shared.setdefault(decoded, decoded)


def _networks(attachments: list[_AttachmentWire], share: Callable[[str], str]) -> tuple[TaskAttachment, ...]:
    return tuple(
        TaskAttachment(
            network_id=share(a.Network.ID),
            network_name=share(a.Network.Spec.Name) if a.Network.Spec else "",
            addresses=tuple(a.Addresses or ()),
        )
        for a in attachments
        if a.Network is not None
    )
