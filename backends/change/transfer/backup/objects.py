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
    wanted, is_stack = set(names), manifest.kind == "stack"
    services = [
        item
        for item in await list_objects(engine, "services")
        if item["Spec"]["Name"] in wanted or (is_stack and nested(item, "Spec", "Labels", STACK_LABEL) == manifest.name)
    ]
    return await read_stack(engine, manifest.name, None if is_stack else (), services=services)


def _attached(specs: Mapping[str, Spec]) -> set[str]:
    return {each["Target"] for spec in specs.values() for each in nested(spec, "TaskTemplate", "Networks") or ()}


async def with_objects(manifest: Manifest, names: Collection[str], engine: Lookup) -> Manifest:
    """Adds the named services, and what they refer to."""
    state = await read_services(engine, manifest, names)
    specs = {name: released(spec) for name, spec in state.specs.items() if name in names}
    used, attached = {(n, e[f"{n}ID"]) for spec in specs.values() for n, e in references(spec)}, _attached(specs)
    inspected = [(noun, nested(await inspect(engine, f"{noun.lower()}s", id), "Spec")) for noun, id in sorted(used)]
    return replace(
        manifest,
        services=specs,
        networks={each["Name"]: network_body(each) for each in state.networks if each["Name"] in attached},
        configs={spec["Name"]: spec for noun, spec in inspected if noun == "Config"},
        secrets={spec["Name"]: spec.get("Labels") or {} for noun, spec in inspected if noun == "Secret"},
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
            existing["Config", name] = {"ID": (placeholder := f"new/configs/{name}")}
            recorder.write("POST", "/configs/create", {**config, "Name": name}, id_placeholder=placeholder)
        elif existing["Config", name]["Spec"].get("Data") != config.get("Data"):
            recorder.warnings.append(f"The config {name} is kept, although the backup has other content for it.")
    missing = {}
    for noun, entry in (reference for spec in specs.values() for reference in references(spec)):
        if item := existing.get((noun, name := str(entry.get(f"{noun}Name")))):
            entry[f"{noun}ID"] = item["ID"]
        else:
            labels = (f"--label={key}={text}" for key, text in manifest.secrets.get(name, {}).items())
            command = command_line("docker", noun.lower(), "create", *labels, name, "FILE")
            missing[name] = FlagError(f"The {noun.lower()} {name} must be created first", suggestion=f"run {command}")
    return [*missing.values()]


def _subnets(network: Spec) -> list[IPv4Network | IPv6Network]:
    configs = nested(network, "IPAM", "Config") or ()
    return [ip_network(each["Subnet"], strict=False) for each in configs if each.get("Subnet")]


def restore_networks(manifest: Manifest, existing: Sequence[Spec], recorder: Recorder) -> list[FlagError]:
    """Queues the missing overlay networks. Returns an error for each network that it cannot create."""
    named, taken = {each["Name"]: each for each in existing}, [net for each in existing for net in _subnets(each)]
    errors, bodies = [], []
    for name, body in manifest.networks.items():
        if name in named:
            if is_removed(named[name]):
                errors.append(FlagError(f"The network {name} is still being removed", suggestion="try again shortly"))
        elif body.get("Driver") != "overlay":
            errors.append(FlagError(f"The {body.get('Driver')} network {name} must be created first"))
        elif clashes := [net for net in _subnets(body) if any(map(net.overlaps, taken))]:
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
    networks = {each["Name"]: each["Id"] for each in state.networks if each.get("Scope") == "swarm"}
    for name, spec in specs.items():
        if (current := state.services.get(name)) is None:
            if ".Service.ID" in str(nested(spec, "TaskTemplate", "ContainerSpec", "Mounts")):
                raise refuse(f"A mount of {name} is named after its ID, which would change", "", "extract it with tar")
            login = {"X-Registry-Auth": await asyncio.to_thread(credentials, image_of(spec))} if credentials else None
            recorder.write("POST", "/services/create", spec, login)
            continue
        before = current["Spec"]
        if len({(nested(each, "Labels", STACK_LABEL), *each.get("Mode", ())) for each in (before, spec)}) > 1:
            hint = f"first run {command_line('docker service rm', name)}"
            raise refuse(f"The service {name} has another mode or stack than in the backup", "", hint)
        assign(spec["TaskTemplate"], "ForceUpdate", nested(before, "TaskTemplate", "ForceUpdate"))
        if (after := reconciled_spec(before, spec, networks, recorder.api_version)) != before:
            recorder.update("service", current, after, name)
