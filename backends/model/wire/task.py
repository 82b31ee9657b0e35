"""Decodes swarm tasks from the Engine API (``GET /tasks``)."""

import json
import re
from collections.abc import Callable
from functools import cache

from msgspec import Raw, field
from msgspec.structs import astuple

from backends.model import MountSpec, PublishedPort, Resources, Task, TaskAttachment
from backends.model.guard import GUARD_SERVICE_LABEL
from backends.model.rehearsal import REHEARSAL_LABEL
from backends.model.relay import RUN_LABEL
from backends.model.task import ENDED
from backends.model.wire import rfc3339
from backends.model.wire.common import NameOnly, ObjectVersion
from backends.model.wire.lenient import ListDecoder, StrList, StrMap, Wire
from backends.model.wire.service import resources
from backends.model.wire.service_json import PluginSpecWire, ResourcesWire
from backends.util.redaction import redacted_text, secrets_of
from backends.util.redaction.ordinary import FIXED_MESSAGE, is_docker_word


class _ContainerStatusWire(Wire):
    ContainerID: str = ""
    PID: int = 0
    ExitCode: int = 0


class _HostPortWire(Wire):
    Protocol: str = "tcp"
    TargetPort: int = 0
    PublishedPort: int = 0


class _PortStatusWire(Wire):
    Ports: list[_HostPortWire] | None = None


class _TaskStatusWire(Wire):
    Timestamp: str = ""
    State: str = "new"
    Message: str = ""
    Err: str = ""
    ContainerStatus: _ContainerStatusWire | None = None
    PortStatus: _PortStatusWire | None = None


class _OwnLabelsWire(Wire):
    run: str | None = field(default=None, name=RUN_LABEL)
    guarded: str | None = field(default=None, name=GUARD_SERVICE_LABEL)
    rehearsed: str | None = field(default=None, name=REHEARSAL_LABEL)


class _TaskMountWire(Wire):
    Type: str = "volume"
    Source: str = ""
    Target: str = ""
    ReadOnly: bool = False


class _ContainerImageWire(Wire):
    Image: str = ""
    Labels: _OwnLabelsWire | None = None
    Mounts: list[_TaskMountWire] | None = None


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
    JobIteration: ObjectVersion | None = None
    Version: ObjectVersion | None = None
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


class _RawSpecWire(Wire):
    ID: str = ""
    Spec: Raw = Raw(b"null")


_TASKS = ListDecoder(_TaskWire)
_RAW_SPECS = ListDecoder(_RawSpecWire)
_NONE = Resources()
#: Other characters than ASCII form words of their own, because JSON may escape them.
_WORD = re.compile(r"\w+|[^\0-\x7f]+", re.ASCII)


def tasks(data: bytes, *, with_own: bool = False) -> list[Task]:
    """Decodes a list of tasks, including finished ones. Raises ``BadResponse`` if ``data`` is not a list.

    Tasks of relay and guard services are left out, unless ``with_own`` is set.

    A task may have no service: Swarm creates one for each standalone container on an overlay network. The engine lists
    such tasks only with the filter ``runtime=attachment`` (moby ``daemon/cluster/tasks.go``).
    """
    share = cache(str)  # interns strings to save memory: 10,000 tasks repeat a few hundred images and nodes
    safe_error = _error_redactor(data)
    share_mounts = cache(_mounts)
    result = []
    shared: dict[Resources, Resources] = {_NONE: _NONE}
    for t in _TASKS.decode(data):
        if not t.ID:
            continue
        status = t.Status or _TaskStatusWire()
        container = status.ContainerStatus
        spec = t.Spec
        image, mounts = "", None
        container_id = container.ContainerID if container else ""
        if spec is not None:
            if spec.ContainerSpec is not None:
                labels = spec.ContainerSpec.Labels
                is_own = labels is not None and any(value is not None for value in astuple(labels))
                if is_own and not with_own:
                    continue
                image, mounts = spec.ContainerSpec.Image, spec.ContainerSpec.Mounts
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
                error=status.Err and share(safe_error(t.ID, status.Err)),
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
                mounts=share_mounts(*map(astuple, mounts)) if mounts else (),
                host_ports=_host_ports(status.PortStatus) if status.PortStatus else None,
            )
        )
    return result


def _host_ports(status: _PortStatusWire) -> tuple[PublishedPort, ...]:
    """The engine lists a port once for IPv4 and once for IPv6."""
    if not status.Ports:
        return ()
    ports = (
        PublishedPort(target=p.TargetPort, published=p.PublishedPort, protocol=p.Protocol, mode="host")
        for p in status.Ports
    )
    return tuple(dict.fromkeys(ports))


def _mounts(*fields: tuple[str, str, str, bool]) -> tuple[MountSpec, ...]:
    return tuple(MountSpec(type=kind, source=source, target=to, read_only=ro) for kind, source, to, ro in fields)


def _error_redactor(data: bytes) -> Callable[[str, str], str]:
    """Returns a function that redacts the error of a task in ``data``, given the task's ID and the error.

    An error may quote any part of the task's spec. A spec is decoded only if the two have a word in common.
    """
    specs = cache(lambda: {task.ID: task.Spec for task in _RAW_SPECS.decode(data)})
    secrets, by_patterns = cache(lambda spec: secrets_of(json.loads(spec))), cache(redacted_text)
    words = cache(lambda error: [word for word in _WORD.findall(error) if not is_docker_word(word)])

    def redact(id: str, error: str) -> str:
        if FIXED_MESSAGE.fullmatch(error):
            return error
        spec = bytes(specs()[id]).decode(errors="replace")
        return by_patterns(secrets(spec).message(error) if any(word in spec for word in words(error)) else error)

    return redact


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
