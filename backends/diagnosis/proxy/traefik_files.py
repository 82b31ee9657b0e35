"""Reads the documents of Traefik's file provider into the same form as labels."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import islice

from backends.diagnosis.proxy.model import ReverseProxy, file_owner
from backends.diagnosis.proxy.traefik_fields import fields_after
from backends.diagnosis.proxy.traefik_labels import LabelSource, TraefikLabels

#: The file provider reads no other files of a directory.
SUFFIXES = (".toml", ".yaml", ".yml")
#: Options of one router, service or middleware. YAML aliases could otherwise expand without end.
_MAX_OPTIONS = 500
_KINDS = ("routers", "services", "middlewares")
_MAX_DEPTH = 8
#: The key for every empty option, which must count towards the limit too.
_UNSET = "unset"


def has_template(text: str) -> bool:
    """Traefik expands Go templates before it parses a file."""
    return any("{{" in line for line in text.splitlines() if not line.lstrip().startswith("#"))


def parse_document(path: str, text: str) -> Mapping[str, object]:
    """Raises ``ValueError`` with the reason, which quotes nothing: the file may hold passwords."""
    import tomllib

    import yaml

    is_toml = path.lower().endswith(".toml")
    try:
        document = tomllib.loads(text) if is_toml else next(yaml.safe_load_all(text), None)
    except ValueError, yaml.YAMLError, RecursionError:
        raise ValueError(f"is not valid {'TOML' if is_toml else 'YAML'}") from None
    if not isinstance(document, dict | None):
        raise ValueError("has no settings")
    return document or {}


def validate(document: Mapping[str, object]) -> None:
    """Raises ``ValueError`` for the common mistakes that make Traefik reject a valid document."""
    for name, value in document.items():
        if str(name).lower() in ("http", "tcp", "udp") and not value:
            raise ValueError(f"has an empty {str(name).lower()} section")
    http = _section(document, "http")
    for name, value in http.items():
        if str(name).lower() in _KINDS and not value:
            raise ValueError(f"has an empty {str(name).lower()} section")
    known = fields_after(("http", "routers", "*"))
    for name, router in _section(http, "routers").items():
        if isinstance(router, dict) and (unknown := [key for key in router if str(key).lower() not in known]):
            raise ValueError(f"has the unknown field {unknown[0]} in the router {name}")


def file_sources(proxy: ReverseProxy) -> Iterator[LabelSource]:
    """Yields one source for each file. Of two definitions with the same name, Traefik keeps the first."""
    seen: set[tuple[str, str]] = set()
    for path, document in (proxy.route_files or {}).items():
        labels = TraefikLabels()
        for kind in _KINDS:
            for name, options in _section(_section(document, "http"), kind).items():
                if (kind, name) in seen:
                    continue
                seen.add((kind, name))
                token = str(len(seen))  # unlike in a label, a name may have dots
                labels.spelling[token] = str(name)
                values = dict(islice(_options(f"http.{kind}.{token}", options), _MAX_OPTIONS))
                if not any("{{" in value for value in values.values()):  # a template is reported as not read
                    labels.values.update(values)
        yield LabelSource(file_owner(proxy, path), labels, swarm=False, is_file=True)


def server_urls(options: Mapping[str, str]) -> list[str]:
    return [url for key, url in options.items() if key.startswith("loadbalancer.servers.") and key.endswith(".url")]


def _section(document: object, name: str) -> Mapping[str, object]:
    members = document.items() if isinstance(document, dict) else ()
    return next((value for key, value in members if str(key).lower() == name and isinstance(value, dict)), {})


def _options(key: str, value: object, depth: int = 0) -> Iterator[tuple[str, str]]:
    if value is None or value == []:
        yield _UNSET, ""
    elif depth > _MAX_DEPTH:
        yield key, "true"
    elif isinstance(value, dict) and value:
        for name, inner in value.items():
            yield from _options(f"{key}.{str(name).lower()}", inner, depth + 1)
    elif isinstance(value, list) and any(isinstance(member, dict | list) for member in value):
        for index, member in enumerate(value):
            yield from _options(f"{key}.{index}", member, depth + 1)
    elif isinstance(value, list):
        yield key, ",".join(map(str, value))
    elif isinstance(value, dict | bool):
        yield key, "false" if value is False else "true"
    else:
        yield key, str(value)
