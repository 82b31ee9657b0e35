"""Finds the reverse proxies of a cluster, and their static configuration."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import islice

from backends.diagnosis.proxy.model import CADDY, TRAEFIK, ReverseProxy, services_and_containers, workload_of
from backends.model import Container, Service, Snapshot

#: The static configuration files that were looked for, by the proxy's ID: (path, text), or ``None`` if there is none.
StaticFiles = Mapping[str, tuple[str, str] | None]
#: Where Traefik looks for its file in the official image. If it finds one, it ignores arguments and environment.
_DEFAULT_FILES = tuple(f"{folder}/traefik.{end}" for folder in ("/etc/traefik", "") for end in ("toml", "yaml", "yml"))
_MAX_SETTINGS = 5000


def proxies(snapshot: Snapshot, files: StaticFiles) -> list[ReverseProxy]:
    """Returns the services and standalone containers that run Traefik 2 or 3, or caddy-docker-proxy."""
    recognized = []
    for item in services_and_containers(snapshot):
        if isinstance(item, Service):
            words, env = (*item.command, *item.args), dict(pair.partition("=")[::2] for pair in item.env)
        else:
            words, env = tuple(item.command.split()), {}
        image, _, tag = item.image.partition("@")[0].rpartition("/")[2].partition(":")
        options = "\n".join(("", *words, *env)).lower()
        if image.endswith("traefik") or "\n--providers." in options or "\ntraefik_providers_" in options:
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
    files: StaticFiles,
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
    # A shell may expand variables or add arguments.
    settings = None if "-c" in words else flags or variables
    if not named and settings and not any(f"{path}/".startswith(target) for path in paths for target in mounted):
        paths = ()
    elif (file := files.get(item.id)) is not None:
        settings = _parsed(*file)
    elif item.id not in files or not settings:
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
    import tomllib

    import yaml

    try:
        document = tomllib.loads(text) if path.endswith(".toml") else yaml.safe_load(text)
        return dict(islice(_flattened("", document), _MAX_SETTINGS)) if isinstance(document, dict) else None
    except ValueError, yaml.YAMLError, RecursionError:
        return None


def _flattened(key: str, value: object) -> Iterator[tuple[str, str]]:
    if isinstance(value, dict) and value:
        for name, inner in value.items():
            yield from _flattened(f"{key}.{name}".lstrip("."), inner)
    else:
        yield key, "true" if value is None or isinstance(value, dict | list) else str(value)
