"""Builds and describes the ``docker service create`` command for a temporary copy of a service.

The user opens a shell or runs a command in the copy. The copy has one task. It shares the service's data and networks,
but receives no traffic.

The copy's main process is ``sleep``, so the copy starts even if the service's own program crashes. If nobody removes
the copy, ``sleep`` eventually exits.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from backends.change.cli.flags import OptionSet
from backends.change.plan_summary import PlanSummary
from backends.change.service.changes import path_label
from backends.change.service.edit import as_create, unreproduced_fields
from backends.change.service.flags import CREATE
from backends.change.service.parts import CONTAINER
from backends.change.service.references import show_attachment
from backends.change.service.requests import ServiceCreate
from backends.model import MountSpec, Node, Service, Snapshot
from backends.model.api import ExecRequest
from backends.model.service import ONE_OFF_LABEL
from backends.model.spec import Spec
from backends.state.data.mounts import expanded
from backends.state.data.stores import stores_of
from backends.state.data.writers import written_sharing
from backends.state.relations import relations
from backends.util import quoting
from backends.util.redaction import redacted_arguments, secrets_of
from backends.util.redaction.values import FINGERPRINTS_LABEL
from backends.util.wording import listing, plural, short_image

#: Hours after which the copy's ``sleep`` process exits.
LIFETIME = 24
#: The flags that a copy inherits from its service. ``hostname`` is left out because Docker's DNS server resolves host
#: names, so the copy would receive traffic meant for the service.
_KEPT = (
    *("env", "mount", "config", "secret", "constraint", "user", "group", "workdir", "read-only"),
    *("host", "dns", "dns-option", "dns-search", "cap-add", "cap-drop", "sysctl", "ulimit", "oom-score-adj"),
    *("limit-cpu", "limit-memory", "limit-pids", "memory-swap", "memory-swappiness", "generic-resource"),
    *("credential-spec", "isolation"),
)
#: Templates that ``expanded`` does not replace, and whose value in the copy differs from that in the service's tasks.
_OWN_TEMPLATE = re.compile(r"\{\{[^}]*\.(?:Service\b|Task\.(?:Name|ID))")
#: Docker's limit for the name of a service.
_MAX_NAME = 63


def copy_name(service: Service, token: str) -> str:
    suffix = f"-copy-{token}"
    return service.name[: _MAX_NAME - len(suffix)] + suffix


def _is_own_volume(mount: MountSpec, service: Service) -> bool:
    """Returns whether ``mount`` is a volume that a temporary copy of the service cannot share with the original.

    That is true of an anonymous volume, and of a volume named with a template such as ``{{.Task.ID}}``. The copy gets a
    new, empty volume instead.
    """
    return mount.type == "volume" and (not mount.source or bool(_OWN_TEMPLATE.search(expanded(mount.source, service))))


def shared_mounts(service: Service) -> list[MountSpec]:
    """Returns the mounts that a service would share with a temporary copy of itself (started for a shell or command).

    These are all mounts except tmpfs mounts and volumes that are created separately for each task.
    """
    return [mount for mount in service.mounts if mount.source and not _is_own_volume(mount, service)]


def local_mounts(service: Service, snapshot: Snapshot) -> list[MountSpec]:
    """Returns those ``shared_mounts`` that may show something else on each node, including read-only ones."""
    same = [mount for mount, data in stores_of(service, snapshot) if data.sharing == "shared"]
    return [mount for mount in shared_mounts(service) if mount not in same]


def copy_request(
    service: Service, spec: Spec, names: Mapping[str, str], name: str, node: Node, *, registry_auth: bool
) -> ServiceCreate:
    """Returns the ``docker service create`` command for a temporary copy of ``service``.

    ``spec`` is the service's spec as the API returns it. ``names`` maps network IDs to network names. ``name`` is the
    name of the copy. ``node`` is where the copy runs.
    """
    original = as_create(spec, names).options
    values = {flag: original.values(flag) for flag in _KEPT}
    networks = (CREATE["network"].type.parse(text) for text in original.values("network"))
    # Traefik can be set to route to every service, and it also reads the labels of the image.
    labels = (f"{ONE_OFF_LABEL}={service.name}", "traefik.enable=false")
    # Swarm would fill in templates with the name of the copy, which would then get new, empty volumes.
    values |= {
        "name": (name,),
        "env": tuple(expanded(text, service) for text in values["env"]),
        "mount": tuple(_expanded_mount(text, service) for text in values["mount"]),
        "network": tuple(show_attachment({**network, "Aliases": []}) for network in networks),
        "constraint": (*values["constraint"], f"node.id=={node.id}"),
        "label": (*labels, *(text for text in original.values("label") if text.startswith(FINGERPRINTS_LABEL))),
        "container-label": labels,
        "endpoint-mode": ("dnsrr",),  # no virtual IP
        "entrypoint": ("sleep",),
        "restart-condition": ("none",),
        "stop-signal": ("SIGKILL",),  # as process 1, sleep ignores SIGTERM
        "log-driver": ("local",),  # see ``with_main_process``
        "with-registry-auth": ("true",) if registry_auth else (),
        **dict.fromkeys(("no-healthcheck", "no-resolve-image", "detach"), ("true",)),
    }
    command, options = (str(LIFETIME * 3600),), OptionSet.of(CREATE, values)
    return ServiceCreate(image=service.image, command=command, options=options, known_secrets=secrets_of(spec))


def _expanded_mount(text: str, service: Service) -> str:
    mount = CREATE["mount"].type.parse(text)
    paths = {key: expanded(mount[key], service) for key in ("Source", "Target") if key in mount}
    if mount.get("Type", "volume") == "volume" and _OWN_TEMPLATE.search(paths.get("Source", "")):
        # This volume would be new and empty anyway. Make it anonymous, so that it is removed with the copy.
        return CREATE["mount"].type.show({"Type": "volume", "Target": paths["Target"]})
    return CREATE["mount"].type.show({**mount, **paths})


def with_main_process(request: ServiceCreate, name: str, command: ExecRequest) -> ServiceCreate:
    """Returns a ``docker service create`` request, changed to run the user's command as the main process.

    ``request`` creates a temporary copy of a service. The copy normally runs ``sleep``, and the user's command is
    started with ``docker exec``. This function is for images that have no ``sleep`` command.

    The command's output must then be read from the copy's log. The copy uses the ``local`` log driver, which preserves
    bytes that are not valid UTF-8.
    """
    values = dict(request.options.items)
    values |= {
        "name": (name,),
        "entrypoint": (quoting.join(command.command[:1]),),
        "env": (*values.get("env", ()), *command.env),
    }
    values |= {flag: (text,) for flag, text in (("user", command.user), ("workdir", command.workdir)) if text}
    return replace(request, command=command.command[1:], options=OptionSet.of(CREATE, values))


def describe(
    service: Service,
    spec: Spec,
    snapshot: Snapshot,
    names: Mapping[str, str],
    node: Node,
    command: Sequence[str],
    *,
    has_data: bool,
) -> PlanSummary:
    """Returns the preview that the user confirms before a temporary copy of ``service`` is started on ``node``.

    ``has_data`` is true if that node is known to have the data of the service's local volumes and bind mounts.
    """
    shown = redacted_arguments(secrets_of(spec).words(command))
    program = f"Runs {quoting.join(shown)}" if command else "Opens a shell"
    main = (
        f"{program} in a temporary copy of {service.name} on {node.name}, with its image "
        f"{short_image(service.image)}, environment, secrets, configs, networks and mounts.",
        f"The entrypoint does not run. The copy gets no traffic, and {service.name} is not changed.",
    )
    networks = [names.get(network.target, network.target) for network in service.networks]
    fallback = (
        "the copy's main process is normally `sleep`. If the image has no `sleep` command, "
        "your command takes its place, without stdin or a time limit"
    )
    facts = (
        *(("shares", _mount_text(mount, service)) for mount in shared_mounts(service)),
        ("networks", listing(networks, 8)),
        ("secrets", listing([name for name, _ in service.secrets], 8)),
        ("configs", listing([name for name, _ in service.configs], 8)),
        ("omits", "published ports, aliases, host name, labels, health check and reservations"),
        ("lifetime", f"the copy is removed afterwards; its task runs for at most {LIFETIME} hours"),
        ("fallback", fallback * bool(command)),
    )
    cautions = tuple(_cautions(service, spec, snapshot, names, node, has_data))
    return PlanSummary(
        f"Run a copy of {service.name}", main, cautions=cautions, facts=tuple(f for f in facts if f[1]), action="Run"
    )


def _mount_text(mount: MountSpec, service: Service) -> str:
    kind, access = "path" if mount.type == "bind" else "volume", "read-only" if mount.read_only else "writable"
    return f"{kind} {expanded(mount.source, service)} at {mount.target}, {access}"


def _cautions(
    service: Service, spec: Spec, snapshot: Snapshot, names: Mapping[str, str], node: Node, has_data: bool
) -> Iterator[str]:
    def sources(mounts: Sequence[MountSpec]) -> str:
        return listing([expanded(mount.source, service) for mount in mounts], 8)

    if writable := [mount for mount in shared_mounts(service) if not mount.read_only]:
        is_local = written_sharing(service, snapshot) == "local"
        running = (task for task in relations(snapshot).tasks_of(service.id) if task.state == "running")
        nodes = [snapshot.node_name(task.node_id) for task in running if not is_local or task.node_id == node.id]
        users = f", in use by {plural(len(nodes), 'running task')} on {listing(sorted({*nodes}), 3)}" if nodes else ""
        yield f"The copy can change the real data of {service.name} in {sources(writable)}{users}."
    if (local := local_mounts(service, snapshot)) and len(snapshot.nodes) > 1:
        if has_data:
            yield f"Each node has its own {sources(local)}: the copy sees the data on {node.name}."
        else:
            doubt = f"{sources(local)} may be empty there, or outdated"
            yield f"{service.name} is not known to have run on {node.name}: {doubt}."
    if empty := [mount.target for mount in service.mounts if _is_own_volume(mount, service)]:
        yield f"Each task has its own volume at {listing(empty, 8)}: the copy does not see {service.name}'s data there."
    if varying := [v.partition("=")[0] for v in service.env if _OWN_TEMPLATE.search(expanded(v, service))]:
        variables = listing(varying, 8)
        yield f"These variables use Swarm templates such as {{{{.Task.ID}}}}, so they differ in the copy: {variables}."
    if any(names.get(network.target) == "host" for network in service.networks):
        yield f"The copy is on the host network: a server that you start in it listens on {node.name} itself."
    paths = unreproduced_fields(spec, names)
    lost = [p for p in paths if p[: len(CONTAINER)] == CONTAINER and p[len(CONTAINER)] in ("Privileges", "Mounts")]
    if lost:
        yield f"The copy lacks settings that docker service create cannot set: {listing([*map(path_label, lost)], 6)}."
    if any(variable.startswith("VIRTUAL_HOST=") for variable in service.env):
        yield "A proxy that routes by the variable VIRTUAL_HOST may send requests to the copy."
    if others := sorted(s.name for s in snapshot.services.values() if s.labels.get(ONE_OFF_LABEL) == service.name):
        yield f"Other copies exist. If nobody uses them, run {quoting.command_line('docker service rm', *others)}."
