"""Builds the swarm objects of a rehearsal. A copy keeps only the settings that are known to reach nothing else."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from backends.change.cli.flag_error import BadCommand, FlagError
from backends.change.service.check import checked_service
from backends.change.stack.revisions import reference_key, references
from backends.change.steps import Recorder, list_objects
from backends.change.transfer.archive.manifest import Manifest
from backends.change.transfer.backup import service_copies
from backends.model import Node
from backends.model.rehearsal import REHEARSAL_LABEL, REHEARSAL_PREFIX
from backends.model.relay import HELPER
from backends.model.spec import Spec, nested
from backends.state.data.mounts import expanded
from backends.util.quoting import command_line

_KEPT = (
    *("Image", "Command", "Args", "Env", "Hostname", "Dir", "User", "Groups", "TTY", "OpenStdin", "ReadOnly", "Init"),
    *("Healthcheck", "Secrets", "Configs", "Sysctls", "Ulimits", "CapabilityDrop", "DNSConfig"),
)
#: Docker's default capabilities, which a spec may add again after dropping all, and two that databases ask for.
_KEPT_CAPABILITIES = (
    *("AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "NET_RAW"),
    *("SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT", "IPC_LOCK", "SYS_RESOURCE"),
)
_KEPT_NETWORK_OPTIONS = ("encrypted", "com.docker.network.driver.mtu")
#: These tools act on every container unless it opts out, or on the labels of its image.
_OPT_OUTS = {"traefik.enable": "false", "com.centurylinklabs.watchtower.enable": "false"}


def _renaming(token: str) -> service_copies.Renaming:
    return service_copies.Renaming("", f"{REHEARSAL_PREFIX}{token}")


def network(token: str, manifest: Manifest) -> Spec:
    saved = (item for body in manifest.networks.values() for item in (body.get("Options") or {}).items())
    options = {key: value for key, value in saved if key in _KEPT_NETWORK_OPTIONS}
    return {**service_copies.network_body(_renaming(token)), "Labels": {REHEARSAL_LABEL: token}, "Options": options}


def isolated(spec: Spec, name: str, token: str, node: Node, mounts: list[Spec], slot: int) -> Spec:
    """Returns the spec of the copy ``name``, which runs once, in the place of the original's replica ``slot``."""
    service = checked_service(spec).service
    template = service_copies.copy_of(spec, _renaming(token), restored=()).spec["TaskTemplate"]
    original = template["ContainerSpec"]
    container = {field: original[field] for field in _KEPT if field in original}
    added = original.get("CapabilityAdd") or ()
    container |= {
        "Labels": {REHEARSAL_LABEL: token, HELPER: "1", **_OPT_OUTS},
        "Hostname": expanded(original.get("Hostname") or "", service, slot, node),
        "Env": [expanded(text, service, slot, node) for text in original.get("Env") or ()],
        "Mounts": mounts,
        "CapabilityAdd": [each for each in added if each.upper().removeprefix("CAP_") in _KEPT_CAPABILITIES],
        "StopSignal": "SIGKILL",
        "OomScoreAdj": 1000,
    }
    return {
        "Name": name,
        "Labels": {REHEARSAL_LABEL: token, **_OPT_OUTS},
        "Mode": {"Replicated": {"Replicas": 1}},
        "EndpointSpec": {"Mode": "dnsrr"},
        "TaskTemplate": {
            "ContainerSpec": container,
            "Networks": template["Networks"],
            "Resources": {"Limits": nested(template, "Resources", "Limits") or {}},
            "Placement": {"Constraints": [f"node.id=={node.id}"]},
            "RestartPolicy": {"Condition": "none"},
            "LogDriver": {"Name": "local"},
        },
    }


def attach_configs(specs: Iterable[Spec], token: str, manifest: Manifest, recorder: Recorder) -> None:
    """Queues a temporary config for each one that ``specs`` use, and makes them refer to it."""
    names: dict[str, str] = {}
    for entry in (entry for spec in specs for noun, entry in references(spec) if noun == "Config"):
        original = entry["ConfigName"]
        if original not in names:
            name = names[original] = f"{REHEARSAL_PREFIX}{token}-{len(names) + 1}"
            body = {**manifest.configs.get(original, {}), "Name": name, "Labels": {REHEARSAL_LABEL: token}}
            recorder.write("POST", "/configs/create", body, id_placeholder=f"new/configs/{name}")
        entry |= {"ConfigName": names[original], "ConfigID": f"new/configs/{names[original]}"}


async def attach_secrets(specs: Mapping[str, Spec], recorder: Recorder) -> None:
    """Makes the copies refer to this swarm's secrets. ``specs`` are by the original's name. Raises ``BadCommand``."""
    ids = {secret["Spec"]["Name"]: secret["ID"] for secret in await list_objects(recorder.engine, "secrets")}
    present = {
        reference_key(service["Spec"]["Name"], noun, entry): entry["SecretName"]
        for service in await list_objects(recorder.engine, "services")
        for noun, entry in references(service["Spec"])
        if noun == "Secret"
    }
    missing = {}
    for service, spec in specs.items():
        for entry in (entry for noun, entry in references(spec) if noun == "Secret"):
            saved: str = entry["SecretName"]
            name = saved if saved in ids else present.get(reference_key(service, "Secret", entry), saved)
            if name not in ids:
                hint = f"run {command_line('docker secret create', name, 'FILE')}"
                missing[name] = FlagError(f"{service} needs the secret {name}, which no backup holds", suggestion=hint)
            elif name != saved:
                recorder.warnings.append(f"The secret {saved} is gone, so {service} gets {name}, which it has today.")
            entry |= {"SecretName": name, "SecretID": ids.get(name)}
    if missing:
        raise BadCommand(*missing.values())
