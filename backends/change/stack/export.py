"""Exports a running stack as a compose file. Deploying that file should leave the stack unchanged.

The exporter works on a copy of each service spec, and deletes each field that it exports. The leftover fields are
reported to the user as not exported. This way, even a field from a newer Docker version is not lost silently.
"""

from __future__ import annotations

import base64
import copy
import ipaddress
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path
from typing import Any

import yaml

from backends.change.cli.image_reference import with_tag
from backends.change.cli.numbers import show_cpus, show_duration, show_size
from backends.change.overrides.override import holder, own_spec, released
from backends.change.service.stopping import started
from backends.change.stack.interpolation import escaped
from backends.change.steps import Recorder, segment
from backends.model import STACK_LABEL
from backends.model.base import PINNED_LABEL
from backends.model.guard import is_guard_spec
from backends.model.service import IMAGE_LABEL
from backends.model.spec import Spec, as_object, nested
from backends.util.errors import NotFound
from backends.util.quoting import command_line
from backends.util.redaction.values import FINGERPRINTS_LABEL

#: Container spec fields that map directly to a compose key.
_COMPOSE_KEYS: Mapping[str, str] = {
    "Command": "entrypoint",
    "Args": "command",
    "Hostname": "hostname",
    "Dir": "working_dir",
    "User": "user",
    "TTY": "tty",
    "OpenStdin": "stdin_open",
    "ReadOnly": "read_only",
    "StopSignal": "stop_signal",
    "Sysctls": "sysctls",
    "CapabilityAdd": "cap_add",
    "CapabilityDrop": "cap_drop",
    "Init": "init",
}
_MODES = {"Replicated": None, "Global": "global", "ReplicatedJob": "replicated-job", "GlobalJob": "global-job"}
#: Networks on which a service has no alias.
_PREDEFINED = ("host", "bridge", "none")
_DEFAULT_POOL = "10.0.0.0/8"


@dataclass(frozen=True, slots=True)
class ExportedStack:
    """A compose file and the files that it references."""

    text: str
    files: Mapping[str, bytes] = field(repr=False)
    """Content of the stack's configs, by file name."""
    not_exported: Sequence[str] = ()
    """Settings that a compose file cannot express: ``Groups of web``."""

    def write(self, path: Path) -> None:
        """Writes the compose file to ``path``, and the stack's configs as files next to it.

        Only the current user can read the files. Raises ``OSError`` on failure, including if a file already exists,
        except for a config with the same content. A failure leaves no new files behind.
        """
        configs = {path.parent / name: data for name, data in self.files.items()}
        files = {path: self.text.encode()}
        files |= {
            target: data for target, data in configs.items() if not target.is_file() or target.read_bytes() != data
        }
        with ExitStack() as cleanup:
            for target, data in files.items():
                try:
                    target.touch(0o600, exist_ok=False)
                except FileExistsError:
                    other = "file" if target == path else "directory"
                    raise FileExistsError(f"{target} already exists; choose another {other}") from None
                cleanup.callback(target.unlink, missing_ok=True)
                target.write_bytes(data)
            cleanup.pop_all()


async def compose_file(recorder: Recorder, stack: str) -> ExportedStack:
    """Exports a running stack as a compose file.

    Raises ``BackendError``, or ``NotFound`` if the stack does not exist.
    """
    specs = [as_object(service.get("Spec")) for service in await recorder.list("/services")]
    specs = [spec for spec in specs if nested(spec, "Labels", STACK_LABEL) == stack and not is_guard_spec(spec)]
    if not specs:
        raise NotFound(f"Nothing found in stack: {stack}.", status=404)
    networks = await recorder.list("/networks")
    targets = {attached["Target"] for spec in specs for attached in nested(spec, "TaskTemplate", "Networks") or ()}
    # Predefined networks such as ``host`` have separate swarm IDs, which ``GET /networks`` does not show.
    for id in targets - {network["Id"] for network in networks}:
        with suppress(NotFound):
            networks.append(await recorder.get(f"/networks/{segment(id)}") | {"Id": id})
    swarm = await recorder.get("/swarm")
    return export_stack(stack, specs, networks, await recorder.list("/configs"), await recorder.list("/secrets"), swarm)


def export_stack(
    stack: str,
    specs: Iterable[Spec],
    networks: Iterable[Spec],
    configs: Iterable[Spec],
    secrets: Iterable[Spec] = (),
    swarm: Spec | None = None,
) -> ExportedStack:
    """Builds a compose file for ``stack`` from its service specs, ``specs``.

    ``networks``, ``configs``, ``secrets`` and ``swarm`` are the Engine API's JSON for those objects. ``swarm`` supplies
    the default address pools.
    """
    objects = {item["ID"]: item["Spec"] for item in (*configs, *secrets)}
    writer = _Writer(stack, {network["Id"]: network for network in networks}, objects, swarm or {})
    # Services that have the stack's prefix come first, and so keep their keys.
    for spec in sorted(specs, key=lambda spec: (not spec["Name"].startswith(f"{stack}_"), spec["Name"])):
        # Without what a running drain, move or backup has changed for a moment.
        writer.add_service(copy.deepcopy(own_spec(started(released(spec)) if holder(spec) else spec)))
    file = escaped({"version": f"3.{writer.version}", **_without_empty(writer.sections)})
    comments = [
        command_line("docker stack deploy --resolve-image changed -c FILE", stack),
        *dict.fromkeys(writer.comments),
    ]
    head = "".join(f"# {' '.join(comment.split())}\n" for comment in comments)
    return ExportedStack(head + yaml_text(file), writer.files, tuple(dict.fromkeys(writer.lost)))


def yaml_text(value: object) -> str:
    return yaml.dump(value, Dumper=_Dumper, sort_keys=False, allow_unicode=True, width=1 << 30)


class _Dumper(yaml.SafeDumper):
    """YAML dumper that quotes strings that the docker CLI could mistake for numbers or booleans.

    Examples are ``1234e56``, ``08``, ``0o17`` and ``y``.
    """

    def represent_str(self, data: str) -> yaml.ScalarNode:
        plain = re.fullmatch(r"[A-Za-z_/][ -~]*", data) and data not in ("y", "Y", "n", "N")
        return self.represent_scalar("tag:yaml.org,2002:str", data, style=None if plain else '"')

    def ignore_aliases(self, data: Any) -> bool:
        return True


_Dumper.add_representer(str, _Dumper.represent_str)


def _without_empty(values: Mapping[str, Any]) -> Spec:
    return {key: value for key, value in values.items() if value}


def _take(source: Any, /, **fields: str) -> Spec:
    """Removes fields from the spec object ``source``, and returns the non-empty ones under their compose keys.

    For example, ``_take(spec, user="User")`` removes ``spec["User"]`` and returns its value under ``"user"``.
    """
    return _without_empty({key: as_object(source).pop(name, None) for key, name in fields.items()})


def _take_durations(source: Any, /, **fields: str) -> Spec:
    """Removes duration fields from the spec object ``source``, and returns them in compose file format.

    ``fields`` maps compose keys to API field names. For example, ``delay="Delay"`` may return ``{"delay": "5s"}``.
    Missing fields are omitted, but a duration of zero is included.
    """
    values = {key: as_object(source).pop(name, None) for key, name in fields.items()}
    return {key: show_duration(value) for key, value in values.items() if value is not None}


def _labels(labels: Mapping[str, str] | None) -> dict[str, str]:
    return {
        key: value
        for key, value in (labels or {}).items()
        if key not in (STACK_LABEL, FINGERPRINTS_LABEL, PINNED_LABEL)
    }


def _remaining(value: Any, path: str = "") -> Iterator[str]:
    """Yields the path of each setting in ``value``, such as ``Mounts[0].Consistency``.

    Used to list the settings that could not be exported to a Compose file.
    """
    if isinstance(value, dict):
        for key, member in value.items():
            yield from _remaining(member, f"{path}.{key}" if path else key)
    elif isinstance(value, list) and all(isinstance(member, dict) for member in value):
        for index, member in enumerate(value):
            yield from _remaining(member, f"{path}[{index}]")
    elif value is not False and value not in (None, ""):
        yield path.removeprefix("TaskTemplate.").removeprefix("ContainerSpec.")


class _Writer:
    """Converts services to Compose format, and collects the networks, volumes, configs and secrets they use."""

    def __init__(self, stack: str, networks: Mapping[str, Spec], objects: Mapping[str, Spec], swarm: Spec) -> None:
        self._stack, self._networks, self._objects, self._swarm = stack, networks, objects, swarm
        self._keys: dict[tuple[str, str], str] = {}
        """The key under which each network, volume, config or secret has been declared in the compose file, by
        (section, name and definition). It prevents duplicate declarations.
        """
        self.sections: dict[str, Spec] = {
            name: {} for name in ("services", "networks", "volumes", "configs", "secrets")
        }
        self.version = 9
        """The lowest minor version of compose file format 3.x that supports all the keys written so far."""
        self.files: dict[str, bytes] = {}
        self.lost: list[str] = []
        self.comments: list[str] = []

    def _is_own(self, item: Spec) -> bool:
        return bool(nested(item, "Labels", STACK_LABEL) == self._stack)

    def _new_key(self, section: str, name: str) -> str:
        """Turns ``name`` into a valid key that is not yet used in a compose file section, such as ``volumes``.

        Invalid characters are dropped: ``data-{{.Task.Slot}}`` becomes ``data-.Task.Slot``. A key that is taken gets a
        suffix, such as ``-2``.
        """
        base = re.sub(r"[^A-Za-z0-9._-]+", "", name) or section
        keys = (base if number == 1 else f"{base}-{number}" for number in count(1))
        return next(key for key in keys if key not in self.sections[section])

    def _declare(self, section: str, name: str, definition: Spec | None) -> str:
        """Declares a network, volume, config or secret in a top-level ``section`` of the compose file.

        Returns the key under which it is declared. If ``definition`` is ``None``, it is declared as ``external``.
        """
        identity = (section, repr((name, definition)))
        if identity not in self._keys:
            prefix = "" if definition is None else f"{self._stack}_"
            key = self._keys[identity] = self._new_key(section, name.removeprefix(prefix))
            entry = {"external": True} if definition is None else _without_empty(definition)
            self.sections[section][key] = entry if prefix + key == name else {"name": name, **entry}
        return self._keys[identity]

    def _unique(self, values: Sequence[Any] | None, what: str) -> list[Any]:
        """Removes duplicates from ``values``, because the compose schema forbids duplicates.

        If any are removed, adds ``duplicate <what>`` to the list of settings that were not exported.
        """
        unique = [value for index, value in enumerate(values or ()) if value not in (values or ())[:index]]
        self.lost += [f"duplicate {what}"] if len(unique) != len(values or ()) else []
        return unique

    def add_service(self, spec: Spec) -> None:
        """Adds a service to the compose file.

        Each exported field is removed from ``spec``, so that only the fields that were not exported remain.
        """
        name = spec.pop("Name")
        key = self._new_key("services", name.removeprefix(f"{self._stack}_"))
        if name != f"{self._stack}_{key}":
            self.lost.append(f"the name {name}, which becomes {self._stack}_{key}")
        task = as_object(spec.get("TaskTemplate"))
        container, dns = as_object(task.get("ContainerSpec")), as_object(nested(task, "ContainerSpec", "DNSConfig"))
        task.pop("ForceUpdate", None)  # a deploy leaves this field unchanged
        if container.get("OomScoreAdj") == 0:  # other values are reported: the docker CLI drops oom_score_adj
            del container["OomScoreAdj"]
        if task.get("Runtime") == "container":
            del task["Runtime"]
        reference, label = container.pop("Image", ""), as_object(spec.get("Labels")).pop(IMAGE_LABEL, None)
        init, isolation = container.get("Init"), container.pop("Isolation", None)
        ports = [
            _take(port, target="TargetPort", published="PublishedPort", protocol="Protocol", mode="PublishMode")
            for port in nested(spec, "EndpointSpec", "Ports") or ()
        ]
        service = {
            # For a manually set image, the CLI would query the registry again and might get another digest.
            "image": label if label and with_tag(label) in (reference, reference.partition("@")[0]) else reference,
            **_take(container, **{ours: theirs for theirs, ours in _COMPOSE_KEYS.items()}),
            "environment": self._environment(container.pop("Env", None) or (), key),
            "labels": _labels(container.pop("Labels", None)),
            "isolation": isolation if isolation != "default" else None,
            **_take_durations(container, stop_grace_period="StopGracePeriod"),
            "ulimits": {
                limit.pop("Name"): {"soft": limit.pop("Soft", 0), "hard": limit.pop("Hard", 0)}
                for limit in container.get("Ulimits") or ()
            },
            "extra_hosts": self._hosts(container.pop("Hosts", None) or (), key),
            "dns": self._unique(dns.pop("Nameservers", None), f"DNS servers of {key}"),
            "dns_search": self._unique(dns.pop("Search", None), f"DNS search domains of {key}"),
            "healthcheck": self._healthcheck(container.get("Healthcheck")),
            "credential_spec": self._credential_spec(container),
            "configs": [self._file("Config", item) for item in container.get("Configs") or () if item.get("File")],
            "secrets": [self._file("Secret", item) for item in container.get("Secrets") or ()],
            "volumes": [self._mount(mount, key) for mount in container.get("Mounts") or ()],
            "networks": self._attachments(task.get("Networks") or (), key),
            "ports": self._unique(ports, f"ports of {key}"),
            "logging": _take(task.get("LogDriver"), driver="Name", options="Options"),
            "deploy": _deploy(spec, task),
        }
        self.sections["services"][key] = _without_empty(service) | ({"init": False} if init is False else {})
        self.lost += [f"{path} of {key}" for path in _remaining(spec)]

    def _environment(self, variables: Sequence[str], service: str) -> list[str] | Spec:
        last = {variable.partition("=")[0]: variable for variable in variables}
        self.lost += [f"duplicate variables of {service}"] if len(last) != len(variables) else []
        if not any(variable == f"{name}=" for name, variable in last.items()):
            return list(last.values())
        # The CLI replaces an empty value with the caller's variable of that name, but no variable is named ``NAME=``.
        self.comments += [
            'Empty variables are written as "NAME=: null", so that docker does not fill them from your shell.',
            'To set a value, write "NAME: value".',
        ]
        parts = (variable.partition("=") for variable in last.values())
        return {name if value else name + equals: value or None for name, equals, value in parts}

    def _hosts(self, lines: Sequence[str], service: str) -> list[str]:
        hosts = [f"{name}:{words[0]}" for words in map(str.split, lines) for name in words[1:]]
        self.lost += [f"the line grouping of the extra_hosts of {service}"] if len(hosts) != len(lines) else []
        return self._unique(hosts, f"hosts of {service}")

    def _healthcheck(self, check: Spec | None) -> Spec:
        times = _take(check, interval="Interval", timeout="Timeout", start_period="StartPeriod")
        times |= _take(check, start_interval="StartInterval")
        self.version = max(self.version, 12 if "start_interval" in times else 0)
        return _take(check, test="Test", retries="Retries") | {key: show_duration(n) for key, n in times.items()}

    def _credential_spec(self, container: Spec) -> Spec:
        credentials = nested(container, "Privileges", "CredentialSpec")
        result = _take(credentials, file="File", registry="Registry")
        for config in container.get("Configs") or ():
            if not config.get("File") and config.get("ConfigID") == nested(credentials, "Config"):
                del credentials["Config"]
                result["config"] = self._source("Config", config)
        return result

    def _attachments(self, attachments: Sequence[Spec], service: str) -> Spec:
        if not attachments:
            self.lost.append(f"{service} has no network (a deploy adds the default network)")
        result: Spec = {}
        for attached in attachments:
            target = attached.pop("Target")
            network = self._networks.get(target, {"Name": target})
            name = network["Name"]
            key = self._declare("networks", name, self._network(network) if self._is_own(network) else None)
            aliases = attached.pop("Aliases", None) or ()
            if key in result:
                self.lost.append(f"the second attachment of {service} to {name}")
            if service not in aliases and name not in _PREDEFINED:
                # ``docker service update --network-add`` adds no alias; a deploy always does.
                self.lost.append(f"{service} has no alias {service} on network {name} (a deploy adds it)")
            options = _take(attached, driver_opts="DriverOpts")
            self.version = max(self.version, 13 if options else 0)
            others = [alias for alias in dict.fromkeys(aliases) if alias != service or name in _PREDEFINED]
            result[key] = _without_empty({"aliases": others, **options}) or None
        return result

    def _network(self, network: Spec) -> Spec:
        name, ipam = network["Name"], as_object(network.get("IPAM"))
        pools = ipam.get("Config") or ()
        subnets = [pool["Subnet"] for pool in pools if pool.get("Subnet")]
        if len(subnets) == 1 and self._may_be_assigned(subnets[0]):
            self.comments.append(
                f"{name} has the subnet {subnets.pop()}; it is omitted so that Docker assigns one from its pool"
            )
        unwritable = {
            "EnableIPv6": network.get("EnableIPv6"),
            "ConfigFrom": nested(network, "ConfigFrom", "Network"),
            "IPAM.Options": ipam.get("Options"),
            "IPRange": any(pool.get("IPRange") for pool in pools),
            "AuxiliaryAddresses": any(pool.get("AuxiliaryAddresses") for pool in pools),
            "Gateway": any(_has_custom_gateway(pool) for pool in pools),
        }
        self.lost += [f"{setting} of network {name}" for setting in _without_empty(unwritable)]
        ipam_driver = ipam.get("Driver") if ipam.get("Driver") != "default" else None
        options = network.get("Options") or {}
        return {
            **_take(dict(network), driver="Driver", attachable="Attachable", internal="Internal"),
            "driver_opts": {key: value for key, value in options.items() if not key.endswith(".vxlanid_list")},
            "ipam": _without_empty({"driver": ipam_driver, "config": [{"subnet": subnet} for subnet in subnets]}),
            "labels": _labels(network.get("Labels")),
        }

    def _may_be_assigned(self, text: str) -> bool:
        """Returns whether the swarm may have chosen a subnet automatically, from its address pool.

        ``text`` is the subnet in CIDR notation. The result is a guess, because the API does not say who chose a subnet.
        """
        subnet = ipaddress.ip_network(text, strict=False)
        pools = (
            ipaddress.ip_network(pool, strict=False) for pool in self._swarm.get("DefaultAddrPool") or [_DEFAULT_POOL]
        )
        in_pool = any(subnet.network_address in pool for pool in pools)
        return in_pool and subnet.prefixlen == (self._swarm.get("SubnetSize") or 24)

    def _source(self, noun: str, reference: Spec) -> str:
        """Declares a config or secret under the compose file's top-level ``configs:`` or ``secrets:``.

        ``reference`` is the service spec's entry for that config or secret. Returns the key under which it is declared.
        """
        name, spec = reference.pop(f"{noun}Name"), self._objects.get(reference.pop(f"{noun}ID", ""), {})
        definition = None
        if self._is_own(spec) and noun == "Secret":
            self.lost.append(f"the content of secret {name}, which is declared as external")
        elif self._is_own(spec):
            self.files[f"{name}.config"] = base64.b64decode(spec.get("Data") or "")
            definition = {
                "file": f"./{name}.config",
                "template_driver": nested(spec, "Templating", "Name"),
                "labels": _labels(spec.get("Labels")),
            }
        return self._declare(f"{noun.lower()}s", name, definition)

    def _file(self, noun: str, reference: Spec) -> Spec:
        file = as_object(reference.get("File"))
        target = _take(file, target="Name", uid="UID", gid="GID")
        return {"source": self._source(noun, reference), **target, "mode": file.pop("Mode", 0)}

    def _mount(self, mount: Spec, service: str) -> Spec:
        result: Spec = {"type": "volume"} | _take(
            mount, type="Type", source="Source", target="Target", read_only="ReadOnly"
        )
        kind, source = result["type"], result.get("source", "")
        if kind in ("bind", "npipe"):
            result["bind"] = _take(mount.get("BindOptions"), propagation="Propagation")
        elif kind == "tmpfs":
            result["tmpfs"] = _take(mount.get("TmpfsOptions"), size="SizeBytes")
        elif kind == "cluster" and not source.startswith("group:"):
            result["source"] = self._declare("volumes", source, None)
        elif kind == "volume" and source:  # the CLI ignores the options of an anonymous volume
            options = as_object(mount.get("VolumeOptions"))
            own = self._is_own(options)
            result["volume"] = _take(options, nocopy="NoCopy", subpath="Subpath")
            definition = _take(options.get("DriverConfig"), driver="Name", driver_opts="Options")
            definition |= _without_empty({"labels": _labels(options.pop("Labels", None))})
            if definition and not own:
                self.lost.append(f"volume {source} of {service} has no stack label (a deploy adds it)")
            result["source"] = self._declare("volumes", source, definition if own or definition else None)
        return _without_empty(result)


def _has_custom_gateway(pool: Spec) -> bool:
    """Returns whether a network's IPAM pool has a gateway other than the default, the subnet's first address."""
    if not pool.get("Gateway") or not pool.get("Subnet"):
        return False
    return bool(pool["Gateway"] != str(ipaddress.ip_network(pool["Subnet"], strict=False).network_address + 1))


def _deploy(spec: Spec, task: Spec) -> Spec:
    mode, counts = next(iter((spec.get("Mode") or {"Replicated": {}}).items()))
    counts = as_object(counts)
    replicas = counts.pop("Replicas" if mode == "Replicated" else "TotalCompletions", None)
    if counts.get("MaxConcurrent") == replicas:  # ``replicas`` of a job sets both
        counts.pop("MaxConcurrent", None)
    placement, restart = as_object(task.get("Placement")), task.get("RestartPolicy")
    placement.pop("Platforms", None)  # derived from the image
    endpoint = as_object(spec.get("EndpointSpec")).pop("Mode", None)
    resources = {key.lower(): _resources(nested(task, "Resources", key)) for key in ("Limits", "Reservations")}
    preferences = [_take(item.get("Spread"), spread="SpreadDescriptor") for item in placement.get("Preferences") or ()]
    deploy = {
        "mode": _MODES.get(mode),
        "endpoint_mode": endpoint if endpoint != "vip" else None,
        "labels": _labels(spec.pop("Labels", None)),
        "update_config": _update_config(spec.get("UpdateConfig")),
        "rollback_config": _update_config(spec.get("RollbackConfig")),
        "resources": _without_empty(resources),
        "restart_policy": _take(restart, condition="Condition", max_attempts="MaxAttempts")
        | _take_durations(restart, delay="Delay", window="Window"),
        "placement": _take(placement, constraints="Constraints", max_replicas_per_node="MaxReplicas")
        | _without_empty({"preferences": preferences}),
    }
    return ({"replicas": replicas} if replicas is not None else {}) | _without_empty(deploy)


def _resources(resources: Spec | None) -> Spec:
    result = _take(resources, cpus="NanoCPUs", memory="MemoryBytes", pids="Pids")
    result |= {key: show(result[key]) for key, show in (("cpus", show_cpus), ("memory", show_size)) if key in result}
    discrete = (item.get("DiscreteResourceSpec") for item in nested(resources, "GenericResources") or ())
    generic = [{"discrete_resource_spec": _take(item, kind="Kind", value="Value")} for item in discrete if item]
    return result | _without_empty({"generic_resources": generic})


def _update_config(config: Spec | None) -> Spec:
    if not config:
        return {}
    return {
        "parallelism": config.pop("Parallelism", 0),
        **_take_durations(config, delay="Delay", monitor="Monitor"),
        **_take(config, failure_action="FailureAction", max_failure_ratio="MaxFailureRatio", order="Order"),
    }
