"""Converts one service of a Compose project into the format that ``docker stack deploy`` accepts.

``docker compose config`` fills in some defaults that ``docker stack deploy`` leaves unset. This module removes those
defaults, so that ``dnet-tui deploy`` and ``docker stack deploy`` send the same spec for the same file. If the specs
differed, switching between the two commands would restart the tasks.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import Any

from backends.change.compose import cli_features as features
from backends.change.compose.cli_features import StackFeature, StackFormat
from backends.change.compose.deploy_section import deploy_section
from backends.change.compose.section import ModelSection
from backends.model.spec import Spec

_UNCHANGED = (
    *("image", "hostname", "user", "working_dir", "labels", "init", "isolation", "read_only", "tty", "stdin_open"),
    *("stop_signal", "stop_grace_period", "sysctls", "ulimits"),
)
_SETS = ("cap_add", "cap_drop", "dns", "dns_search")
_FILE_REFERENCE = ("source", "target", "uid", "gid", "mode")
#: Keys that Compose has already applied.
_LOADED = ("profiles", "extends", "env_file", "label_file")
#: Matches Go template syntax that is clearly meant for Swarm, such as ``{{.Task.Slot}}``.
_SWARM_TEMPLATE = re.compile(r"""\{\{-?\s*["`]|\{\{[^}]*\.(Service|Node|Task)\b""")


def translate_service(service: ModelSection, file_format: StackFormat, awaited: bool) -> Spec:
    """Converts a Compose service into its definition for ``docker stack deploy``.

    ``awaited`` is true if another service depends on this service with ``service_completed_successfully``.
    """
    _check_image(service)
    service.take(*_LOADED)
    result = service.take(*_UNCHANGED) | {key: _unique(values) for key, values in service.take(*_SETS).items()}
    for key, words in service.take("entrypoint", "command").items():
        result[key] = words
        if not words and (key == "entrypoint" or "entrypoint" not in result):
            service.note(key, "has no effect when empty; the image's default is used")
    if "logging" in service.values:
        result["logging"] = service.child("logging").take("driver", "options")
    if "healthcheck" in service.values:
        result["healthcheck"] = _healthcheck(service.child("healthcheck"), file_format)
    _network_mode(service)
    return {
        **result,
        "deploy": deploy_section(service, awaited),
        "credential_spec": service.child("credential_spec").take("config", "file", "registry"),
        "environment": dict(_environment(service.child("environment"))),
        "extra_hosts": _unique(re.sub(r"^([^=:]*)=", r"\1:", host) for host in service.pop("extra_hosts", ())),
        "ports": _unique(map(_port, service.entries("ports"))),
        "volumes": [_mount(entry, file_format) for entry in service.entries("volumes")],
        "networks": {entry.key: _attachment(entry, file_format) for entry in service.entries("networks")},
        "secrets": [entry.take(*_FILE_REFERENCE) for entry in service.entries("secrets")],
        "configs": [entry.take(*_FILE_REFERENCE) for entry in service.entries("configs")],
    }


def _unique(values: Iterable[Any]) -> list[Any]:
    return list({repr(value): value for value in values}.values())


def _take_if_supported(section: ModelSection, key: str, feature: StackFeature, file_format: StackFormat) -> Spec:
    taken = section.take(key)
    if taken and (missing := file_format.require(feature)):
        section.note(key, f"has no effect; it needs {missing}")
        return {}
    return taken


def _check_image(service: ModelSection) -> None:
    if service.values.get("image"):
        return
    if "build" in service.values:
        fix = f"add image: REGISTRY/{service.key}, then run docker compose build --push"
        service.fail("build", "has build but no image, and Swarm does not build images", fix)
    elif "provider" in service.values:
        service.fail("provider", "has a provider, which Swarm cannot run", "add profiles: [local] to skip it")
    else:
        service.fail("", "has no image", "add image: NAME")


def _network_mode(service: ModelSection) -> None:
    mode = service.pop("network_mode")
    if mode == "host":
        service.note("network_mode", 'has no effect; attach the service to the external network named "host"')
    elif mode == "none":
        service.note("network_mode", "none has no effect: the service still has network access", serious=True)
    elif mode and ":" in mode:
        message = f"has no effect: the service does not share the network namespace of {mode.partition(':')[2]}"
        service.note("network_mode", f"{message}, so its traffic does not go through that container", serious=True)
    elif mode:
        service.note("network_mode", "has no effect; the service joins the default network")


def _healthcheck(section: ModelSection, file_format: StackFormat) -> Spec:
    if section.pop("disable"):
        for key in section.take(*section.values):
            section.note(key, "has no effect; the check is disabled")
        return {"disable": True}
    check = section.take("test", "interval", "timeout", "retries", "start_period")
    return check | _take_if_supported(section, "start_interval", features.START_INTERVAL, file_format)


def _environment(section: ModelSection) -> Iterator[tuple[str, str | None]]:
    for name in list(section.values):
        value = section.pop(name)
        if value and "{{" in value and not _SWARM_TEMPLATE.search(value):
            value = value.replace("{{", '{{"{{"}}')
            section.note(name, 'has "{{" escaped to prevent template expansion', translated=True)
        # The docker CLI would replace an empty value with the variable NAME from its own environment. Using the key
        # ``NAME=`` without a value prevents that, since no variable can have that name.
        yield (f"{name}=", None) if value == "" else (name, value)


def _port(entry: ModelSection) -> Spec:
    port = entry.take("target", "protocol", "mode")
    if entry.is_written("target"):
        port = {key: value for key, value in port.items() if entry.is_written(key)}
    published, address = str(entry.pop("published", "")), entry.pop("host_ip", "")
    # Port ranges were expanded during loading. All ports of a range get identical notes, which are deduplicated later.
    written = entry.text("published") or entry.text()
    ports = re.search(r"(\d+-\d+)(?::\d+(-\d+)?(/\w+)?)?$", written)
    label = f"{'port' if published else 'a random port for'} {ports[1] if ports else published or port.get('target')}"
    if address not in ("", "0.0.0.0", "::"):
        where = "its node" if port.get("mode") == "host" else "all nodes"
        entry.note("host_ip", f"is OPEN on all addresses of {where}, not only {address}", serious=True, label=label)
    if ports and published and not ports[2]:
        entry.note("published", "publishes the whole range, not one port", translated=True, label=label)
    if published.isdecimal() and int(published) <= 65535:
        port["published"] = int(published)
    elif published:
        entry.fail("published", f"publishes the invalid port {published}", "use a number up to 65535")
    return port


def _mount(entry: ModelSection, file_format: StackFormat) -> Spec:
    mount = entry.take("type", "source", "target", "read_only", "consistency")
    kind = mount.get("type")
    if kind in ("bind", "npipe"):
        is_written, options = entry.is_written("bind"), entry.child("bind")
        if not options.is_written("create_host_path") or not options.values.get("create_host_path"):
            options.pop("create_host_path")
        if (bind := options.take("propagation")) or is_written:
            mount["bind"] = bind
    elif kind == "tmpfs" and "tmpfs" in entry.values:
        mount["tmpfs"] = {key: int(size) for key, size in entry.child("tmpfs").take("size").items()}
    elif kind == "volume" and mount.get("source"):
        options = entry.child("volume")
        mount["volume"] = options.take("nocopy", "subpath")
        if "subpath" in mount["volume"] and (missing := file_format.require(features.SUBPATH)):
            del mount["volume"]["subpath"]
            options.note("subpath", f"needs {missing}: the WHOLE volume is mounted", serious=True, label="subpath")
    elif kind == "image":
        if entry.child("image").pop("subpath"):  # no version of docker stack deploy supports this key
            entry.fail("image", "mounts a subpath of an image, which a stack cannot do", "mount the whole image")
        if missing := file_format.require(features.IMAGE_MOUNT):
            entry.fail("type", f"mounts an image, which needs {missing}", "upgrade Docker, or use a volume")
    return mount


def _attachment(entry: ModelSection, file_format: StackFormat) -> Spec:
    options = _take_if_supported(entry, "driver_opts", features.ATTACHMENT_OPTIONS, file_format)
    return {"aliases": _unique(entry.pop("aliases", ())), **options}
