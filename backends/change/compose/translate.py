"""Translates a Compose project into a file that ``docker stack deploy`` accepts.

Each Compose setting is copied, converted to its Swarm equivalent, or reported as having no effect.

If ``docker stack deploy`` accepts a setting, dnet-tui treats the setting as that command does. Two settings follow
Compose instead, and the user is told so: ``restart: "no"``, and an ``env_file`` with quotes, variables or comments.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Container
from contextlib import suppress

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand
from backends.change.compose.cli_features import JOBS, StackFormat
from backends.change.compose.dependencies import read_dependencies
from backends.change.compose.project import LoadedProject, StackFile
from backends.change.compose.section import ModelSection, TranslationLog
from backends.change.compose.service_keys import translate_service
from backends.change.network.driver_options import encrypts_anyway
from backends.change.stack.interpolation import escaped, estimated
from backends.change.stack.order import COMPLETED
from backends.change.stack.yaml_tree import entries, text_of
from backends.change.stack_change import FileNote
from backends.model.network import LAN_DRIVERS
from backends.model.spec import DATA_LIMITS, Spec

#: Drivers whose networks exist on one node, unless they are created with ``--scope swarm``.
_LOCAL_DRIVERS = ("macvlan", "ipvlan", "host", "none", "null")
#: A line of an env file with a quoted value, a variable or a comment.
_NOT_LITERAL = re.compile(rb"""^[^#=\n]*=(?:["']|.*(?:\$|[ \t]#))""", re.MULTILINE)
#: Characters that JSON allows in a string, but YAML rejects or reads as a line break.
_NOT_YAML = re.compile("[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]")


def translate(project: LoadedProject, env: CommandEnvironment) -> StackFile:
    """Converts a Compose project into a file for ``docker stack deploy``.

    Raises ``BadCommand`` with all problems that would prevent Swarm from running the project.
    """
    log, file_format = TranslationLog(), StackFormat(env)
    root = ModelSection(project, log, (), project.model)
    root.take("name", "version", "include")
    sections = root.entries("services")
    graph = read_dependencies(sections)
    awaited = {name for edges in graph.values() for name, condition in edges.items() if condition == COMPLETED}
    services: dict[str, Spec] = {}
    for section in sections:
        _note_env_files(section, env)
        service = translate_service(section, file_format, section.key in awaited)
        services[_service_key(section, service, services.keys() | graph.keys())] = service
    modes = {f"{project.name}_{key}": mode for key in services if (mode := _take_job(services[key], file_format))}
    joined = {name for service in services.values() for name in service["networks"] or ("default",)}
    file: Spec = {
        "version": file_format.version,
        "services": services,
        "networks": {section.key: _network(section, section.key in joined) for section in root.entries("networks")},
        "volumes": {
            section.key: _identity(section) | section.take("driver", "driver_opts", "labels", "x-cluster-spec")
            for section in root.entries("volumes")
        },
    }
    contents: dict[tuple[str, str], bytes] = {}
    for collection in ("secrets", "configs"):
        file[collection] = {}
        for section in root.entries(collection):
            definition = file[collection][section.key] = _data_object(section)
            if "file" in definition:
                contents[collection, definition["name"]] = _content(section, env)
    root.note_rest()
    if log.errors:
        raise BadCommand(*log.errors)
    names = {section.key: f"{project.name}_{key}" for section, key in zip(sections, services, strict=True)}
    depends_on = {
        names[name]: {names[other]: condition for other, condition in edges.items()}
        for name, edges in graph.items()
        if edges
    }
    notes = tuple(sorted(dict.fromkeys(log.notes), key=_file_order))
    return StackFile(_dump(file), contents, depends_on, notes, modes)


def _note_env_files(service: ModelSection, env: CommandEnvironment) -> None:
    """Adds a note for the user if a service's ``env_file`` contains quotes, variables or comments.

    dnet-tui parses such a file as Compose does. ``docker stack deploy`` would take each value literally.
    """
    for source, _, node in service.project.locate.places(*service.path, "env_file"):
        for name in filter(None, map(text_of, entries(node))):
            with suppress(OSError):
                path = os.path.join(source.folder, estimated(name, source.scope.estimates))
                if os.path.isfile(path) and _NOT_LITERAL.search(env.read_file(path)):
                    message = "is parsed as in Compose: quotes are stripped, $ expands variables, # starts a comment"
                    service.note("env_file", message, translated=True)


def without_dots(key: str) -> str:
    """Replaces the dots in a service or network name with dashes, because Swarm does not allow dots in these names."""
    return key.replace(".", "-")


def _service_key(section: ModelSection, service: Spec, taken: Container[str]) -> str:
    """Returns a name that Swarm accepts for a Compose service, by replacing dots with dashes.

    A renamed service gets its old name as a network alias, so that the old name still resolves. ``taken`` holds the
    service names that are already in use.
    """
    key = without_dots(section.key)
    if key in taken:
        if key != section.key:
            section.fail("", f"must be named {key} in Swarm, but another service has that name", "rename one of them")
        return section.key
    service["networks"] = service["networks"] or {"default": {"aliases": []}}
    for attachment in service["networks"].values():
        attachment["aliases"] = list(dict.fromkeys([*attachment["aliases"], section.key]))
    section.note("", f"is renamed to {key}; its old name becomes a network alias", translated=True)
    return key


def _take_job(service: Spec, file_format: StackFormat) -> Spec:
    """Rewrites a Swarm job as an ordinary service, if the docker CLI is too old to support jobs.

    Returns the job's ``Mode``, which the caller must put into the service spec that the CLI produces. Returns ``{}`` if
    nothing was rewritten.
    """
    deploy = service["deploy"]
    if deploy.get("mode") not in ("replicated-job", "global-job") or not file_format.require(JOBS):
        return {}
    deploy["mode"] = deploy["mode"].removesuffix("-job")
    if deploy["mode"] == "global":
        return {"GlobalJob": {}}
    return {"ReplicatedJob": dict.fromkeys(("MaxConcurrent", "TotalCompletions"), deploy.get("replicas", 1))}


def _file_order(note: FileNote) -> tuple[str, int]:
    return (note.file.path, note.file.line) if note.file else ("", 0)


def _dump(file: Spec) -> str:
    """Serializes the ``docker stack deploy`` file as JSON.

    JSON is valid YAML, and since all its strings are quoted, the docker CLI cannot mistake them for numbers or
    booleans.
    """
    text = json.dumps(escaped(file), ensure_ascii=False, indent=1)
    return _NOT_YAML.sub(lambda match: f"\\u{ord(match[0]):04x}", text)


def _identity(section: ModelSection) -> Spec:
    """Pops ``name`` and ``external`` from the Compose definition of a network, volume, secret or config.

    Returns the two settings as a dict. The default name has the project's name as a prefix, as in ``shop_data`` for the
    volume ``data``. An external object gets no prefix.
    """
    if section.pop("external"):
        return {"name": section.pop("name", section.key), "external": True}
    return {"name": section.pop("name", f"{section.project.name}_{section.key}")}


def _network(section: ModelSection, joined: bool) -> Spec:
    network = _identity(section)
    if not joined:
        section.values.clear()
        if section.key != "default":
            section.note("", "has no effect; no service joins it")
    if not joined or "external" in network:
        return network
    if "." in section.key and not section.is_written("name"):
        network["name"] = without_dots(network["name"])
        section.note("", f"is renamed to {network['name']}; Swarm does not allow dots", translated=True)
    network |= section.take("driver", "internal", "attachable", "labels")
    if network.get("driver") == "bridge":
        network["driver"] = "overlay"
        section.note("driver", "becomes overlay; services cannot use bridge", translated=True)
    elif network.get("driver") in _LOCAL_DRIVERS:
        fix = "create it with docker network create --scope swarm, and set external: true"
        if network["driver"] not in LAN_DRIVERS:
            fix = f"use external: true and name: {'host' if network['driver'] == 'host' else 'none'}"
        section.fail("driver", f"has the driver {network['driver']}, which a stack cannot create for services", fix)
    options = section.child("driver_opts")
    if given := options.take(*options.values):
        network["driver_opts"] = given
    for key, value in given.items() if network.get("driver", "overlay") == "overlay" else ():
        if encrypts_anyway(key, value):
            message = "encrypts even if set to false; remove the option"
            options.note(key, message, serious=True, label=key)
        elif key.startswith("com.docker.network.bridge."):
            options.note(key, "has no effect on an overlay network", label=key.removeprefix("com.docker.network."))
    if section.values.get("enable_ipv4"):
        section.pop("enable_ipv4")
    ipam = section.child("ipam")
    pools = []
    for pool in ipam.entries("config"):
        if section.values.get("enable_ipv6") and ":" in pool.values.get("subnet", ""):
            continue  # the subnet stays in the section, so it is reported as having no effect
        pools += [pool.take("subnet")] if "subnet" in pool.values else []
    return network | {"ipam": ipam.take("driver") | {"config": pools}}


def _data_object(section: ModelSection) -> Spec:
    """Converts the Compose definition of a secret or config to one that ``docker stack deploy`` accepts.

    ``file`` is set to ``/dev/null``, because dnet-tui reads the content itself and keeps it in ``StackFile``.
    """
    definition = _identity(section)
    if "external" in definition:
        return definition
    definition |= section.take("labels", "template_driver")
    if section.path[0] == "secrets" and "driver" in section.values:
        return definition | section.take("driver", "driver_opts")
    return definition | {"file": os.devnull}


def _content(section: ModelSection, env: CommandEnvironment) -> bytes:
    """Returns the content of a secret or config. Records an error if the content is unreadable, empty or too large for
    Swarm.
    """
    key = next((key for key in ("file", "environment") if key in section.values), "content")
    source, inline = section.pop(key, ""), section.pop("content", "")
    if key == "file":
        path = os.path.join(section.project.folder, source)
        try:
            content = env.file(path, "")
        except BadCommand as error:
            section.fail(key, f"cannot be read: {error}", "create the file, or correct the path")
            return b""
        origin = f"the file {path}"
    elif key == "environment":
        content = section.project.environment.get(source, inline).encode(errors="surrogateescape")
        origin = f"the variable {source}"
    else:
        content, origin = source.encode(), "its content"
    kind = str(section.path[0]).removesuffix("s")
    limit = DATA_LIMITS[kind]
    if not content:
        state = "empty or not set" if key == "environment" else "empty"
        section.fail(key, f"has no content: {origin} is {state}", f"give it a value; Swarm rejects an empty {kind}")
    elif len(content) >= limit << 10:
        problem = f"is too large: {origin} has {len(content):,} bytes, and Swarm allows less than {limit} KiB"
        section.fail(key, problem, "put it into the image or a volume")
    elif key != "file":
        section.note(key, f"is stored as a Swarm {kind}", translated=True)
    return content
