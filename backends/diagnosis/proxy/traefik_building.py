"""Why Traefik cannot build a middleware, or find something outside the labels. It drops the routers that need it."""

from __future__ import annotations

import re
from collections.abc import Mapping

from backends.diagnosis.proxy.patterns import mistake
from backends.diagnosis.proxy.rules import is_ip_range
from backends.diagnosis.proxy.traefik_fields import type_of
from backends.diagnosis.proxy.traefik_labels import items

#: The option without which each type of middleware is rejected.
_REQUIRED = {
    "addprefix": "prefix",
    "errors": "service",
    "ipallowlist": "sourcerange",
    "ipwhitelist": "sourcerange",
    "redirectscheme": "scheme",
    "retry": "attempts",
}
#: The names that may end in ``@internal``, by kind.
_INTERNAL = {
    "services": "api|dashboard|ping|prometheus|rest|noop|acme-http",
    "middlewares": "dashboard_(redirect|stripprefix)|redirect-.+",
    "transports": "default",
}
#: The sections of the static configuration that create internal services.
_SECTIONS = {
    "api": "api",
    "dashboard": "api",
    "ping": "ping",
    "prometheus": "metrics.prometheus",
    "rest": "providers.rest",
}


def is_enabled(settings: Mapping[str, str], section: str) -> bool:
    is_present = any(f"{key}.".startswith(f"{section}.") for key in settings)
    return is_present and settings.get(section, "").lower() != "false"


def absence(settings: Mapping[str, str] | None, kind: str, reference: str) -> str:
    """Returns why something that no label defines, such as ``auth@file``, cannot exist; empty if it may exist."""
    name, _, provider = reference.partition("@")
    if provider in ("", "docker", "swarm"):
        return f"labels cannot define {kind}; if the file provider defines it, write {name}@file"
    if provider != "internal":
        # A plugin's name or a namespace may follow the provider's name.
        section = f"providers.{'kubernetesingress' if provider == 'kubernetes' else provider.partition('-')[0]}"
    elif re.fullmatch(_INTERNAL.get(kind, ""), name):
        section = _SECTIONS.get(name, "")
    else:
        return "Traefik has nothing of that name built in"
    return _lacking(settings, section)


def _lacking(settings: Mapping[str, str] | None, section: str) -> str:
    is_lacking = settings and section and not is_enabled(settings, section)
    return f"the static configuration lacks {section}" if is_lacking else ""


def middleware_mistake(settings: Mapping[str, str] | None, options: Mapping[str, str]) -> str:
    """Returns why Traefik rejects a middleware with these options; empty if no reason is known."""
    types = sorted({key.partition(".")[0] for key in options if options[key] != "false" or "." in key})
    if len(types) != 1:
        return f"it has both the types {types[0]} and {types[1]}; define one for each" if types else "it is turned off"
    kind = types[0]
    values = {key.partition(".")[2]: value for key, value in options.items()}
    if kind in _REQUIRED and values.get(_REQUIRED[kind], "") in ("", "0"):
        return f"it needs a value for {kind}.{_REQUIRED[kind]}"
    match kind:
        case "ipallowlist" | "ipwhitelist":
            wrong = [one for one in values["sourcerange"].split(",") if not is_ip_range(one.strip())]
            return f"{wrong[0].strip() or 'an empty entry'} is not an IP address or range" if wrong else ""
        case "basicauth" | "digestauth":
            form = "NAME:HASH" if kind == "basicauth" else "NAME:REALM:HASH"
            if any(one.count(":") != form.count(":") for one in items(values.get("users", ""))):
                return f"each of its users must have the form {form}"
        case "errors" if not all(re.fullmatch(r"\d+(-\d+)?", one) for one in items(values.get("status", ""))):
            return "each status must be a number, or a range such as 500-599"
        case "headers" if all(_is_off(key, value) for key, value in options.items()):
            return "it sets no header"
        case "redirectregex" | "replacepathregex" | "stripprefixregex":
            return mistake(values.get("regex", ""))
        case "plugin":
            name = next(iter(values)).partition(".")[0]
            local, remote = (_lacking(settings, f"experimental.{one}.{name}") for one in ("localplugins", "plugins"))
            return local and remote
    return ""


def _is_off(option: str, value: str) -> bool:
    return value.lower() == "false" and type_of(("http", "middlewares", "*", *option.split("."))) == "bool"
