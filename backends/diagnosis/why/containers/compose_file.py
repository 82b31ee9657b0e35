"""Shows changes of a container as lines of its Compose file, which dnet-tui has not read."""

from __future__ import annotations

import json
from collections.abc import Iterator

from backends.diagnosis.why.containers.changes import ContainerChange
from backends.model import Container
from backends.state.projects import service_of
from backends.util import quoting

_LABEL = "com.docker.compose.project."
#: Compose refuses a file that has both spellings of a limit.
_IN_DEPLOY = {"limit-memory": "memory", "limit-cpu": "cpus", "limit-pids": "pids"}


def up_command(container: Container) -> str:
    """Names the project and its files, so that it works anywhere. It leaves the service's database running."""
    words = ["docker", "compose", "-p", container.project]
    for flag, label in (("-f", "config_files"), ("--env-file", "environment_file")):
        paths = container.labels.get(_LABEL + label, "").split(",")
        words += (word for path in paths if path for word in (flag, path))
    return quoting.join((*words, "up", "-d", "--no-deps", service_of(container)))


def file_lines(changes: list[ContainerChange], container: Container) -> Iterator[str]:
    """Yields lines like those of ``compose_lines``."""
    if not container.project or not changes:
        return
    yield from ("  services:", f"    {service_of(container)}:")
    for change in changes:
        yield from _setting_lines(change, container)
    for name in (change.value for change in changes if change.flag == "network-add"):
        if _declared_name(name, container) == name:
            yield from ("  networks:", f"+   {name}: {{external: true}}")


def _setting_lines(change: ContainerChange, container: Container) -> Iterator[str]:
    key, sign = change.setting.compose_key, "-" if change.is_removal else "+"
    parent, _, child = key.rpartition(".")
    if change.flag in ("env-add", "label-add"):
        name, _, text = change.value.partition("=")
        yield from (f"      {key}:", f"{sign}       {name}: {_yaml(text)}")
    elif change.flag == "network-add":  # a service that names one network is no longer on the default one
        names = (*(one.network for one in container.networks), change.value)
        yield f"+     networks: {_yaml([_declared_name(name, container) for name in names])}"
    elif key.endswith("-"):
        is_mounted = any(one.destination == change.fields.get("target") for one in container.mounts)
        note = "  # in place of the present one" * is_mounted
        yield from (f"      {key[:-1]}:", f"{sign}       - {_value(change, container)}{note}")
    elif parent:
        yield from (f"      {parent}:", f"{sign}       {child}: {_value(change, container)}")
    else:
        note = f"  # or deploy.resources.limits.{_IN_DEPLOY[change.flag]}" if change.flag in _IN_DEPLOY else ""
        yield f"{sign}     {key}: {_value(change, container)}{note}"


def _declared_name(name: str, container: Container) -> str:
    return name.removeprefix(f"{container.project}_")


def _value(change: ContainerChange, container: Container) -> str:
    if change.flag == "mount-add" and (fields := change.fields):
        mount: dict[str, object] = {name: fields[name] for name in ("type", "source", "target") if name in fields}
        mount |= {"source": _declared_name(fields["source"], container)} if "source" in fields else {}
        mount |= {"read_only": True} if "readonly" in fields else {}
        mount |= {"tmpfs": {"size": fields["tmpfs-size"]}} if "tmpfs-size" in fields else {}
        return _yaml(mount)
    if change.flag == "ulimit-add":
        name, _, limits = change.value.partition("=")
        return _yaml({name: int(limits.partition(":")[0])})
    is_text = change.flag not in ("tty", "read-only", "no-healthcheck", "limit-pids", "limit-cpu")
    return _yaml(change.value) if is_text else change.value


def _yaml(value: object) -> str:
    """JSON is valid YAML. Compose would expand a single ``$``."""
    return json.dumps(value, ensure_ascii=False).replace("$", "$$")
