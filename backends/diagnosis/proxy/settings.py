"""Finds the reverse proxies of a cluster, and their static configuration."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from typing import Any

from backends.diagnosis.proxy import nginx
from backends.diagnosis.proxy.model import CADDY, NGINX, TRAEFIK, ReverseProxy, services_and_containers, workload_of
from backends.diagnosis.proxy.traefik_files import parse_document
from backends.model import Container, Service, Snapshot


@dataclass(frozen=True, slots=True, kw_only=True)
class ProxyFiles:
    """What was read from one proxy. The last three fields are as in ``ReverseProxy``."""

    static: tuple[str, str] | None = None
    """The path and text of Traefik's static configuration."""
    is_static_known: bool = True
    """False if there may be such a file, which could not be read."""
    routes: Mapping[str, Any] | None = None
    unread: tuple[str, ...] = ()
    rejected: tuple[str, ...] = ()


#: By the ID of the proxy's service or container.
FilesByProxy = Mapping[str, ProxyFiles]
#: Where Traefik looks for its file in the official image. If it finds one, it ignores arguments and environment.
_DEFAULT_FILES = tuple(f"{folder}/traefik.{end}" for folder in ("/etc/traefik", "") for end in ("toml", "yaml", "yml"))
_MAX_SETTINGS = 5000


def proxies(snapshot: Snapshot, files: FilesByProxy) -> list[ReverseProxy]:
    """Returns the services and standalone containers that run Traefik 2 or 3, caddy-docker-proxy or CapRover's nginx.

    A stopped container counts only if no other proxy runs, since it may be a leftover.
    """
    recognized = _recognized(services_and_containers(snapshot), snapshot, files)
    if not any(proxy.workload.running for proxy in recognized):
        stopped = [each for each in snapshot.containers.values() if not each.service_id and each.state != "running"]
        newest_first = sorted(stopped, key=lambda container: -(container.created or 0.0))
        recognized += _recognized(newest_first, snapshot, files)[:1]
    return [_with_files(proxy, files.get(proxy.workload.key.id, ProxyFiles())) for proxy in recognized]


def _with_files(proxy: ReverseProxy, files: ProxyFiles) -> ReverseProxy:
    return replace(proxy, route_files=files.routes, unread=files.unread, rejected=files.rejected)


def route_sources(proxy: ReverseProxy) -> list[tuple[str, bool]]:
    """Returns the paths in a proxy's container that define routes, and whether each is a directory."""
    if proxy.kind == NGINX:
        return [(nginx.MAIN_FILE, False), (nginx.FOLDER, True)]
    settings = proxy.settings or {}
    folder, file = settings.get("providers.file.directory"), settings.get("providers.file.filename")
    path = folder or file  # Traefik prefers the directory
    return [(posixpath.normpath(posixpath.join("/", path)), bool(folder))] if path else []


def image_name(item: Service | Container) -> str:
    """Returns ``traefik`` for ``docker.io/library/traefik:v3``."""
    return _name_and_tag(item)[0]


def _name_and_tag(item: Service | Container) -> tuple[str, str]:
    name, _, tag = item.image.partition("@")[0].rpartition("/")[2].partition(":")
    return name, tag


def _recognized(items: Iterable[Service | Container], snapshot: Snapshot, files: FilesByProxy) -> list[ReverseProxy]:
    recognized = []
    for item in items:
        if isinstance(item, Service):
            words, env = (*item.command, *item.args), dict(pair.partition("=")[::2] for pair in item.env)
        else:
            words, env = tuple(item.command.split()), {}
        image, tag = _name_and_tag(item)
        options = "\n".join(("", *words, *env)).lower()
        # A container's image is shown as an ID once its tag has moved.
        is_traefik = image.endswith("traefik") or item.name == "dokploy-traefik"
        if item.name == "captain-nginx":
            recognized.append(ReverseProxy(NGINX, workload_of(snapshot, item), settings={}))
        elif is_traefik or "\n--providers." in options or "\ntraefik_providers_" in options:
            recognized.append(_traefik(snapshot, item, tag if image == "traefik" else "", words, env, files))
        elif image == "caddy-docker-proxy" or "docker-proxy" in words or "CADDY_INGRESS_NETWORKS" in env:
            settings = _lowered(_flags(words)) | {
                name.lower().removeprefix("caddy_").removeprefix("docker_").replace("_", "-"): value
                for name, value in env.items()
                if name.startswith("CADDY_")
            }
            recognized.append(ReverseProxy(CADDY, workload_of(snapshot, item), settings=settings))
    controllers = [proxy for proxy in recognized if _caddy_mode(proxy) == "controller"]
    return [
        replace(proxy, settings=controllers[0].settings, controller=controllers[0].workload)
        if _caddy_mode(proxy) == "server" and len(controllers) == 1
        else proxy
        for proxy in recognized
        if proxy.version[:1] != (1,) and _caddy_mode(proxy) != "controller"
    ]


def _caddy_mode(proxy: ReverseProxy) -> str:
    return (proxy.settings or {}).get("mode", "") if proxy.kind == CADDY else ""


def is_true(value: str) -> bool:
    return value.lower() in ("1", "t", "true")


def _traefik(
    snapshot: Snapshot,
    item: Service | Container,
    tag: str,
    words: Sequence[str],
    env: Mapping[str, str],
    files: FilesByProxy,
) -> ReverseProxy:
    flags = _flags(words)
    named = flags.pop(next((key for key in flags if key.lower() == "configfile"), ""), "")
    paths = (*([posixpath.join("/", named)] if named else []), *_DEFAULT_FILES)
    variables = {k.lower()[8:].replace("_", "."): value for k, value in env.items() if k.startswith("TRAEFIK_")}
    if isinstance(item, Service):
        targets = [*(mount.target for mount in item.mounts), *(path for _, path in (*item.configs, *item.secrets))]
    else:
        targets = [mount.destination for mount in item.mounts]
    mounted = [posixpath.join("/", target).rstrip("/") + "/" for target in targets]
    read = files.get(item.id)
    # A shell may expand variables or add arguments.
    settings = None if "-c" in words else flags or variables
    if not named and settings and not any(f"{path}/".startswith(target) for path in paths for target in mounted):
        paths = ()
    elif read is not None and read.static is not None:
        settings = _parsed(*read.static)
    elif read is None or not read.is_static_known or not settings:
        settings = None
    arguments = item.args if isinstance(item, Service) and settings is flags else ()
    # Of several spellings, Traefik keeps that of the first key in sort order.
    names = [key.split(".")[1] for key in sorted(settings or (), reverse=True) if key[:12].lower() == "entrypoints."]
    spelling, settings = {name.lower(): name for name in names}, settings and _lowered(settings)
    version = tuple(map(int, match[1].split("."))) if (match := re.match(r"v?([1-9](\.\d{1,3}){0,2})\b", tag)) else ()
    if not version and settings:
        swarm = any(key.startswith("providers.swarm") for key in settings)
        version = (3,) if swarm else (2,) if "providers.docker.swarmmode" in settings else ()
    return ReverseProxy(TRAEFIK, workload_of(snapshot, item), version, settings, paths, arguments, spelling=spelling)


def _lowered(settings: Mapping[str, str]) -> dict[str, str]:
    return {key.lower(): value for key, value in settings.items()}


def _flags(words: Sequence[str]) -> dict[str, str]:
    """Parses command-line arguments into a dict from flag name to value.

    Accepts ``--name=value`` and ``--name value``. A bare ``--name`` gets the value ``true``.
    """
    flags = {}
    for word, following in zip(words, (*words[1:], "-"), strict=False):
        if word.startswith("-"):
            name, equals, value = word.lstrip("-").partition("=")
            flags[name] = value if equals else "true" if following.startswith("-") else following
    return flags


def _parsed(path: str, text: str) -> dict[str, str] | None:
    """Returns the settings in a TOML or YAML file; ``None`` if it is not valid."""
    try:
        document = parse_document(path, text)
        return dict(islice(_flattened("", document), _MAX_SETTINGS)) if document else None
    except ValueError, RecursionError:
        return None


def _flattened(key: str, value: object) -> Iterator[tuple[str, str]]:
    if isinstance(value, dict) and value:
        for name, inner in value.items():
            yield from _flattened(f"{key}.{name}".lstrip("."), inner)
    else:
        yield key, "true" if value is None or isinstance(value, dict | list) else str(value)
