"""Plans how a stack replaces the ``docker compose up`` project of the same name on the connected node.

The containers are stopped but kept, and each of these writes has an undo command. ``run.takeover`` applies the plan.
"""

from __future__ import annotations

import json
import os
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FlagError, refuse
from backends.change.cli.flags import OptionSet
from backends.change.compose.translate import without_dots
from backends.change.container.requests import ContainerRestart, ContainerUpdate
from backends.change.deploy.requests import ComposeDeploy
from backends.change.network.requests import NetworkConnect, recreate_request
from backends.change.request import render
from backends.change.service import pinning
from backends.change.service.check import checked_service
from backends.change.stack.adopted import adopt, mounts_by_target
from backends.change.stack.compile import CliResponder
from backends.change.steps import ApiCall, Lookup, Recorder, filters, inspect_path, query
from backends.model import Container, MountSpec, Network, Snapshot
from backends.model.container import PROJECT_LABEL, RUNNING
from backends.model.spec import Spec, as_object, nested
from backends.model.storage import is_generated, short_name
from backends.model.wire import decode
from backends.state.constraints import compose_line
from backends.state.data.mounts import store_name
from backends.state.data.stores import stores_of
from backends.state.projects import by_project, service_of
from backends.util.errors import ApiError
from backends.util.wording import listing, plural

_FOLDER_LABEL = f"{PROJECT_LABEL}.working_dir"


async def with_projects(
    request: ComposeDeploy, snapshot: Snapshot, engine: Lookup, env: CommandEnvironment
) -> tuple[ComposeDeploy, Snapshot]:
    """Fetches the connected node's Compose containers."""
    containers = {}
    with suppress(*() if request.options.flag("take-over") else (ApiError,)):  # a proxy may forbid the listing
        listed = await engine.call("GET", f"/containers/json{query(all='1', filters=filters(label=[PROJECT_LABEL]))}")
        decoded = decode.containers(json.dumps(listed).encode(), snapshot.node_id, time.time())
        containers = {c.id: c for c in decoded if not c.task_id}  # tasks inherit the labels of a Compose build
    request = replace(request, host=replace(snapshot, containers=containers))
    return request, replace(snapshot, containers={**snapshot.containers, **containers})


@dataclass
class ComposeTakeover:
    """The part of one deploy's plan that concerns Compose."""

    request: ComposeDeploy
    recorder: Recorder
    host: Snapshot
    facts: list[tuple[str, str]] = field(default_factory=list)
    cautions: list[str] = field(default_factory=list)
    replaces_project: bool = False

    async def plan(self, responder: CliResponder) -> None:
        """Queues the writes that stop the project, and gives the new services its data. Raises ``BadCommand``."""
        name, is_new = self.request.name, not responder.services
        specs = {s["Name"]: s for c in responder.writes if c.path == "/services/create" and (s := as_object(c.body))}
        self.cautions += self._other_names(specs) if is_new else ()
        project, is_wanted = by_project(self.host.containers.values()).get(name), self.request.options.flag("take-over")
        if is_wanted and is_new and project is None:
            self.cautions.append(f"There is no Compose project {name} on {self._node}, so nothing is taken over.")
        if project is None or not (is_new or is_wanted):
            return
        created = {nested(call.body, "Name") for call in responder.writes if call.path == "/networks/create"}
        own = (n for n in self.host.networks.values() if n.is_swarm or n.node_id in ("", self.host.node_id))
        networks = [each for each in own if each.name in created and each.labels.get(PROJECT_LABEL) == name]
        containers = project.containers
        details = [await self.recorder.peek(inspect_path("containers", each.id)) for each in reversed(containers)]
        writes = [*_stops(details), *(call for network in networks for call in _removal(network, details))]
        if not is_wanted:
            data = [source for each in containers for source in _data(each).values()]
            at_risk = networks or any(is_generated(one) or (writes and one in _sources(specs)) for one in data)
            return self._offer("running" if project.running else "stopped", is_required=bool(at_risk))
        if writes and not is_new:
            message = f"{name} exists as a stack and as a Compose project"
            raise refuse(message, "take-over", "remove the one that does not have the current data")
        await self._check_bystanders(containers, networks)
        for service, spec in specs.items():
            self._keep_data(spec, [each for each in containers if self._service(each) == service], containers)
        if is_new:
            self.replaces_project = True
            self.recorder.steps += writes
            self._describe(containers, specs)

    @property
    def _node(self) -> str:
        return self.host.node_name(self.host.node_id)

    def _service(self, container: Container) -> str:
        return f"{self.request.name}_{without_dots(service_of(container))}"

    def _is_from_here(self, container: Container) -> bool:
        assert self.request.project is not None
        folder = container.labels.get(_FOLDER_LABEL, "/")
        return os.path.realpath(folder) == os.path.realpath(self.request.project.folder)

    def _other_names(self, specs: dict[str, Spec]) -> Iterator[str]:
        """Warns of the volumes of projects that were started from the same directory under another name."""
        for name, project in by_project(filter(self._is_from_here, self.host.containers.values())).items():
            volumes = {mount.name for each in project.containers for mount in each.mounts} - {"", *_sources(specs)}
            if name != self.request.name and volumes:
                yield (
                    f"{self.request.name} does not get the data in {listing(sorted(map(short_name, volumes)))} of the "
                    f"Compose project {name} on {self._node}. To keep it, deploy as {name}, with --take-over."
                )

    def _offer(self, state: str, *, is_required: bool) -> None:
        request = self.request
        message = f"{request.name} is a {state} Compose project on {self._node}"
        advice = "--take-over replaces it with the stack, and keeps its volumes"
        if is_required:
            offer = replace(request, options=request.options.with_values(request.flags, "take-over", ["true"]))
            raise BadCommand(FlagError(message, "take-over", suggestion=advice, alternative=render(offer)))
        self.cautions.append(f"{message}; {advice}.")

    async def _check_bystanders(self, containers: Sequence[Container], networks: Sequence[Network]) -> None:
        ids = {each.id for each in containers}
        for each in self.host.containers.values():
            if each.project == self.request.name and each.id not in ids and each.state in RUNNING:
                raise refuse(f"The one-off container {each.name} is running", "take-over", "let it end, or stop it")
        for network in networks:
            if network.is_swarm:
                message = f"Compose created the swarm network {network.name}"
                raise refuse(message, "take-over", "declare it as external in the file, with that name")
            attached = as_object((await self.recorder.peek(inspect_path("networks", network.id))).get("Containers"))
            if others := sorted(endpoint["Name"] for id, endpoint in attached.items() if id not in ids):
                message = f"The network {network.name} must be replaced, but is also used by {listing(others)}"
                raise refuse(message, "take-over", "run docker network disconnect first")

    def _keep_data(self, spec: Spec, own: Sequence[Container], containers: Sequence[Container]) -> None:
        """Gives a service the anonymous volumes of its container, and pins it if it mounts anything of the project."""
        service, node = checked_service(spec).service, self.host.nodes[self.host.node_id]
        if len(own) == 1 and (service.replicas or 0) <= 1:
            volumes = {target: name for target, name in _data(own[0]).items() if is_generated(name)}
            if targets := adopt(spec, volumes):
                self.facts.append(("keeps", f"the anonymous volume of {service.name} at {listing(targets)}"))
        used = {mount.name or mount.source for each in containers for mount in each.mounts}
        stores = stores_of(checked_service(spec).service, self.host)  # now with the adopted volumes
        names = (name for mount, data in stores if data.at_risk for name in (mount.source, data.name))
        if service.mode.is_global or used.isdisjoint(names):
            return
        if conflicts := pinning.conflicts(spec, node):
            message = f"{service.name} has its data on {node.name}, but requires {listing(conflicts)}"
            raise refuse(message, "take-over", "take it over without that constraint, then use dnet-tui move")
        if not node.takes_tasks:
            raise refuse(f"{node.name} has the data, but accepts no tasks", "take-over", "activate the node first")
        spec.update(pinning.pinned(spec, node, self.host))

    def _describe(self, containers: Sequence[Container], specs: dict[str, Spec]) -> None:
        for each in containers:
            spec = specs.get(self._service(each))
            mounts = mounts_by_target(spec or {})
            left = [f"{short_name(s)} at {t}" for t, s in _data(each).items() if nested(mounts, t, "Source") != s]
            if spec is None and each.state in RUNNING:
                self.cautions.append(f"{each.name} stops, and no service of this deploy replaces it.")
            elif spec is not None and left:
                self.cautions.append(f"{spec['Name']} starts without the data of {each.name} in {listing(left)}.")
        if folders := {c.labels.get(_FOLDER_LABEL, "") for c in containers if not self._is_from_here(c)} - {""}:
            self.cautions.append(f"Compose started the project from another directory: {listing(sorted(folders))}.")
        kept = {source for each in containers for source in _data(each).values()} & _sources(specs)
        if named := sorted(source for source in kept if not is_generated(source)):
            self.facts.insert(0, ("keeps", f"the data in {listing(named, 8)}"))
        if pins := {name: pin for name, spec in sorted(specs.items()) if (pin := pinning.pin_of(spec))}:
            line = compose_line(min(pins.values()))
            self.facts.append(("pins", f"{listing([*pins], 8)} to {self._node}; for the file: {line}"))
        self.facts += [
            ("retires", f"{plural(len(containers), 'container')}: kept stopped for good. Only mounts are taken over"),
            ("on failure", "removes the stack, and restores the Compose project"),
        ]


def _data(container: Container) -> dict[str, str]:
    """Returns the volumes and bind sources that a container can write to, by target."""
    mounts = {
        m.destination: MountSpec(type=m.type, source=m.name or m.source, read_only=m.read_only)
        for m in container.mounts
    }
    return {target: mount.source for target, mount in mounts.items() if store_name(mount) and not mount.read_only}


def _sources(specs: dict[str, Spec]) -> set[str]:
    return {mount.get("Source", "") for spec in specs.values() for mount in mounts_by_target(spec).values()}


def _stops(details: Sequence[Spec]) -> Iterator[ApiCall]:
    """Stops containers, and keeps a reboot from starting them."""
    for each in details:
        path, names = f"/containers/{each['Id']}", (each["Name"].removeprefix("/"),)
        if nested(each, "State", "Running"):
            # Unlike start, restart also works while an interrupted stop is still under way.
            timeout = max(0, nested(each, "Config", "StopTimeout") or 0) + 60
            yield ApiCall("POST", f"{path}/stop", timeout=timeout, undo=ContainerRestart(names=names))
        policy = as_object(nested(each, "HostConfig", "RestartPolicy"))
        if policy.get("Name") not in (None, "", "no"):
            old = f"{policy['Name']}:{policy.get('MaximumRetryCount') or 0}".removesuffix(":0")
            undo = ContainerUpdate(names=names, options=OptionSet.of(ContainerUpdate.flags, {"restart": [old]}))
            yield ApiCall("POST", f"{path}/update", {"RestartPolicy": {"Name": "no"}}, undo=undo)


def _removal(network: Network, details: Sequence[Spec]) -> Iterator[ApiCall]:
    """Frees a network's name. Stopped containers remember its ID, so an undo must connect them to the new one."""
    for each in details:
        if (endpoint := nested(each, "NetworkSettings", "Networks", network.name)) is not None:
            fixed = as_object(endpoint.get("IPAMConfig"))
            flags = {
                flag: [fixed[key]] for flag, key in (("ip", "IPv4Address"), ("ip6", "IPv6Address")) if fixed.get(key)
            }
            flags |= {"alias": endpoint.get("Aliases") or [], "link": endpoint.get("Links") or []}
            options = OptionSet.of(NetworkConnect.flags, flags)
            undo = NetworkConnect(network=network.name, container=each["Name"].removeprefix("/"), options=options)
            yield ApiCall("POST", f"/networks/{network.id}/disconnect", {"Container": each["Id"]}, undo=undo)
    yield ApiCall("DELETE", f"/networks/{network.id}", undo=recreate_request(network))
