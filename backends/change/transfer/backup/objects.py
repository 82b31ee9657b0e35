"""Saves the specs of services with their networks and configs, and plans the writes that restore them."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Mapping, Sequence
from ipaddress import IPv4Network, IPv6Network, ip_network

from msgspec.structs import replace

from backends.change.cli.environment import Credentials
from backends.change.cli.flag_error import FlagError, refuse
from backends.change.overrides.override import released
from backends.change.stack.history import network_body
from backends.change.stack.reconcile import reconciled_spec
from backends.change.stack.remains import is_removed
from backends.change.stack.revisions import StackState, read_stack, references
from backends.change.steps import Lookup, Recorder, inspect, list_objects
from backends.change.transfer.archive.manifest import Manifest
from backends.model import STACK_LABEL
from backends.model.spec import Spec, assign, image_of, nested
from backends.util.quoting import command_line


async def read_services(engine: Lookup, manifest: Manifest, names: Iterable[str]) -> StackState:
    """Reads the named services and, for a stack, its other services and its revisions."""
    wanted = set(names)
    is_stack = manifest.kind == "stack"
    services = []
    for service in await list_objects(engine, "services"):
        is_in_stack = is_stack and nested(service, "Spec", "Labels", STACK_LABEL) == manifest.name
        if service["Spec"]["Name"] in wanted or is_in_stack:
            services.append(service)
    return await read_stack(engine, manifest.name, None if is_stack else (), services=services)


def _attached_networks(specs: Mapping[str, Spec]) -> set[str]:
    names: set[str] = set()
    for spec in specs.values():
        attachments = nested(spec, "TaskTemplate", "Networks") or ()
        names.update(attachment["Target"] for attachment in attachments)
    return names


async def _referenced_specs(specs: Mapping[str, Spec], noun: str, engine: Lookup) -> list[Spec]:
    """Inspects the objects that the services refer to. ``noun`` is ``Config`` or ``Secret``."""
    ids = {entry[f"{noun}ID"] for spec in specs.values() for kind, entry in references(spec) if kind == noun}
    return [nested(await inspect(engine, f"{noun.lower()}s", id), "Spec") for id in sorted(ids)]


async def with_objects(manifest: Manifest, names: Collection[str], engine: Lookup) -> Manifest:
    """Adds the named services, and what they refer to."""
    state = await read_services(engine, manifest, names)
    specs = {name: released(spec) for name, spec in state.specs.items() if name in names}
    attached = _attached_networks(specs)
    configs = await _referenced_specs(specs, "Config", engine)
    secrets = await _referenced_specs(specs, "Secret", engine)
    return replace(
        manifest,
        services=specs,
        networks={network["Name"]: network_body(network) for network in state.networks if network["Name"] in attached},
        configs={config["Name"]: config for config in configs},
        secrets={secret["Name"]: secret.get("Labels") or {} for secret in secrets},
        depends_on=state.data.depends_on,
        declared=state.data.declared,
    )


async def restore_references(manifest: Manifest, specs: Mapping[str, Spec], recorder: Recorder) -> list[FlagError]:
    """Queues the missing configs, and updates the IDs in ``specs``. Returns an error for each missing secret."""
    existing = {
        (noun, item["Spec"]["Name"]): item
        for noun in ("Secret", "Config")
        for item in await list_objects(recorder.engine, f"{noun.lower()}s")
    }
    for name, config in manifest.configs.items():
        if ("Config", name) not in existing:
            placeholder = f"new/configs/{name}"
            existing["Config", name] = {"ID": placeholder}
            recorder.write("POST", "/configs/create", {**config, "Name": name}, id_placeholder=placeholder)
        elif existing["Config", name]["Spec"].get("Data") != config.get("Data"):
            recorder.warnings.append(f"The config {name} is kept, although the backup has other content for it.")
    missing = {}
    for spec in specs.values():
        for noun, entry in references(spec):
            name = str(entry.get(f"{noun}Name"))
            if (noun, name) in existing:
                entry[f"{noun}ID"] = existing[noun, name]["ID"]
            else:
                missing[name] = _must_be_created(noun.lower(), name, manifest.secrets.get(name, {}))
    return list(missing.values())


def _must_be_created(noun: str, name: str, labels: Mapping[str, str]) -> FlagError:
    label_flags = [f"--label={key}={text}" for key, text in labels.items()]
    command = command_line("docker", noun, "create", *label_flags, name, "FILE")
    return FlagError(f"The {noun} {name} must be created first", suggestion=f"run {command}")


def _subnets(network: Spec) -> list[IPv4Network | IPv6Network]:
    configs = nested(network, "IPAM", "Config") or ()
    return [ip_network(config["Subnet"], strict=False) for config in configs if config.get("Subnet")]


def restore_networks(manifest: Manifest, existing: Sequence[Spec], recorder: Recorder) -> list[FlagError]:
    """Queues the missing overlay networks. Returns an error for each network that it cannot create."""
    existing_by_name = {network["Name"]: network for network in existing}
    taken = [subnet for network in existing for subnet in _subnets(network)]
    errors = []
    bodies = []
    for name, body in manifest.networks.items():
        if name in existing_by_name:
            if is_removed(existing_by_name[name]):
                errors.append(FlagError(f"The network {name} is still being removed", suggestion="try again shortly"))
        elif body.get("Driver") != "overlay":
            errors.append(FlagError(f"The {body.get('Driver')} network {name} must be created first"))
        elif clashes := [subnet for subnet in _subnets(body) if any(map(subnet.overlaps, taken))]:
            recorder.warnings.append(f"The network {name} gets another subnet, because {clashes[0]} is in use.")
            bodies.append({**body, "Name": name, "IPAM": None})
        else:  # first, so that Swarm does not give its subnet to one of the others
            bodies.insert(0, {**body, "Name": name})
    for body in bodies:
        recorder.write("POST", "/networks/create", body)
    return errors


async def restore_services(
    specs: Mapping[str, Spec], state: StackState, recorder: Recorder, credentials: Credentials | None
) -> None:
    """Queues a write for each service that is missing or differs. New services get ``credentials``."""
    network_ids = {network["Name"]: network["Id"] for network in state.networks if network.get("Scope") == "swarm"}
    for name, spec in specs.items():
        current = state.services.get(name)
        if current is None:
            await _create_service(name, spec, recorder, credentials)
        else:
            _update_service(name, spec, current, network_ids, recorder)


async def _create_service(name: str, spec: Spec, recorder: Recorder, credentials: Credentials | None) -> None:
    if ".Service.ID" in str(nested(spec, "TaskTemplate", "ContainerSpec", "Mounts")):
        raise refuse(f"A mount of {name} is named after its ID, which would change", "", "extract it with tar")
    headers = None
    if credentials:
        headers = {"X-Registry-Auth": await asyncio.to_thread(credentials, image_of(spec))}
    recorder.write("POST", "/services/create", spec, headers)


def _update_service(name: str, spec: Spec, current: Spec, network_ids: Mapping[str, str], recorder: Recorder) -> None:
    before = current["Spec"]
    if _stack_and_mode(before) != _stack_and_mode(spec):
        hint = f"first run {command_line('docker service rm', name)}"
        raise refuse(f"The service {name} has another mode or stack than in the backup", "", hint)
    assign(spec["TaskTemplate"], "ForceUpdate", nested(before, "TaskTemplate", "ForceUpdate"))
    after = reconciled_spec(before, spec, network_ids, recorder.api_version)
    if after != before:
        recorder.update("service", current, after, name)


def _stack_and_mode(spec: Spec) -> tuple[str | None, list[str]]:
    return nested(spec, "Labels", STACK_LABEL), list(spec.get("Mode", ()))
