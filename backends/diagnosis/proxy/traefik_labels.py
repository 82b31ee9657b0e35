"""Reads the Traefik labels of one service or container. One invalid label makes Traefik ignore all of them."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from difflib import get_close_matches

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.fix import NO_FIX
from backends.diagnosis.proxy.model import RouteProblem, Workload, problem
from backends.diagnosis.proxy.traefik_fields import expectation, fields_after, type_of


@dataclass(slots=True)
class TraefikLabels:
    """Parsed Traefik labels, with misspelled keys corrected. Keys are lower-case, without the ``traefik.`` prefix."""

    values: dict[str, str] = field(default_factory=dict)
    spelling: dict[str, str] = field(default_factory=dict)
    """Maps the lower-case name of each router, service and middleware to its original spelling in the labels."""
    problems: list[RouteProblem] = field(default_factory=list)

    def group(self, kind: str, protocol: str = "http") -> dict[str, dict[str, str]]:
        """Returns the options of each Traefik router, service or middleware, as ``{name: {option: value}}``.

        ``kind`` is ``routers``, ``services`` or ``middlewares``.
        """
        groups: dict[str, dict[str, str]] = {}
        for key, value in self.values.items():
            if key.startswith(f"{protocol}.{kind}.") and key.count(".") > 2:
                _, _, name, option = key.split(".", 3)
                groups.setdefault(self.spelling[name], {})[option] = value
        return groups

    def has(self, *prefixes: str) -> bool:
        return any(key.startswith(prefixes) for key in self.values)


@dataclass(slots=True)
class LabelSource:
    """The Traefik labels of one service or container, as read by Traefik's Swarm or Docker provider.

    A file of the file provider has the same form.
    """

    owner: Workload
    labels: TraefikLabels
    swarm: bool
    """True for service labels, false for container labels."""
    problems: list[RouteProblem] = field(default_factory=list)
    is_file: bool = False

    @property
    def name(self) -> str:
        return normalized(self.owner.name)

    @property
    def services(self) -> dict[str, dict[str, str]]:
        return self.services_of("http")

    def services_of(self, protocol: str) -> dict[str, dict[str, str]]:
        defined = self.labels.group("services", protocol)
        return defined if defined or self.is_file else {self.name: {}}

    @property
    def routers(self) -> dict[str, dict[str, str]]:
        return self.labels.group("routers")


def normalized(name: str) -> str:
    """Normalizes a service or container name as Traefik does. For example, ``shop_web`` becomes ``shop-web``."""
    return "-".join(re.findall(r"[^\W_]+", name))


def items(text: str) -> tuple[str, ...]:
    return tuple(filter(None, map(str.strip, text.split(","))))


def from_version_1(owner: Workload, labels: Mapping[str, str]) -> tuple[dict[str, str], RouteProblem] | None:
    """Translates a service's Traefik 1 labels, such as ``traefik.frontend.rule``, for later Traefik versions.

    Returns (the old labels plus their translations, a warning about the old labels). Returns ``None`` if the service
    has no Traefik 1 ``Host`` rule, or already has ``traefik.http.*`` labels.
    """
    hosts = re.match(r"Host: ?([\w.-]+(?:, ?[\w.-]+)*)", labels.get("traefik.frontend.rule", ""))
    if hosts is None or any(key.lower().startswith("traefik.http.") for key in labels):
        return None
    name = normalized(owner.name)
    added = {f"traefik.http.routers.{name}.rule": " || ".join(f"Host(`{host}`)" for host in items(hosts[1]))}
    if port := labels.get("traefik.port"):
        added[f"traefik.http.services.{name}.loadbalancer.server.port"] = port
    # Offer a fix only if the translation loses nothing, such as a path, authentication or an IP allowlist.
    is_complete = hosts[0] == hosts.string and sum(".frontend." in key for key in labels) == 1
    message = f"{owner.name} has Traefik 1 labels, such as traefik.frontend.rule, which later versions ignore."
    fix = owner.relabel(added) if is_complete else NO_FIX
    return {**labels, **added}, problem(
        FaultCause.INVALID_LABELS, owner, "Traefik 1 labels", message, fix=fix, certain=False
    )


def traefik_only(labels: Mapping[str, str]) -> dict[str, str]:
    return {key: value for key, value in labels.items() if key[:8].lower() == "traefik."}


def read_labels(owner: Workload, labels: Mapping[str, str], version: tuple[int, ...]) -> TraefikLabels:
    parsed = TraefikLabels()
    misspelled: dict[str, str] = {}
    for key, value in sorted(traefik_only(labels).items()):
        parts, unknown = _corrected(key.split(".")[1:])
        name = ".".join(parts).lower()
        if unknown and len(parts) == 1:
            continue  # Traefik reads only the prefixes that it knows
        if unknown:
            message = f"Traefik ignores {owner.name}: its label {key} has the unknown field {unknown}."
            fix = NO_FIX if ".middlewares." in name else owner.relabel({}, [key])  # it may be meant to restrict access
            parsed.problems.append(
                problem(FaultCause.INVALID_LABELS, owner, "unknown label", message, fix=fix, certain=False, item=key)
            )
            continue
        if name != key[8:].lower() or not key.startswith("traefik."):
            misspelled[key] = ".".join(("traefik", *parts))
        kind = type_of(parts)
        if kind == "switch":  # not a boolean: any other value turns it off
            value = "true" if value.lower() in ("", "true") else "false"
        if kind == "section" and not any(one.lower().startswith(f"{key.lower()}.") for one in labels):
            message = f"Traefik ignores {owner.name}: {key} takes no value, only options of the form {key}.NAME."
            parsed.problems.append(problem(FaultCause.INVALID_LABELS, owner, "invalid label", message, item=key))
        is_text = kind == "duration" and version < (3,) and name.startswith("http.services.")
        if not is_text and (expected := expectation(kind, value)):
            message, fix = f"Traefik ignores {owner.name}: {key} is {value or 'empty'}, not {expected}.", NO_FIX
            if kind == "bool":
                word = value.strip("\"' ").lower()
                value = "false" if word in ("no", "off", "false") else "true"
                is_clear = len(parts) < 3 or value == "false" or word in ("yes", "on", "true")
                fix = owner.relabel({key: value}) if is_clear and (name, value) != ("enable", "false") else NO_FIX
            parsed.problems.append(
                problem(FaultCause.INVALID_LABELS, owner, "invalid label", message, fix=fix, item=key)
            )
        parsed.values[name] = value
        if len(parts) > 2:
            parsed.spelling.setdefault(parts[2].lower(), parts[2])
    if misspelled:
        wrong, right = next(iter(misspelled.items()))
        fix = owner.relabel({new: labels[old] for old, new in misspelled.items()}, misspelled)
        message = f"The label {wrong} of {owner.name} is misspelled: Traefik expects {right}."
        parsed.problems.insert(
            0, problem(FaultCause.INVALID_LABELS, owner, "misspelled label", message, fix=fix, item=wrong)
        )
    return parsed


def _corrected(parts: list[str]) -> tuple[list[str], str]:
    """Corrects typos in the dot-separated ``parts`` of a Traefik label's key.

    Returns the corrected parts and an empty string. If a part is unknown and cannot be corrected, returns the parts up
    to and including it, and that part.
    """
    result: list[str] = []
    for part in parts:
        valid, word = fields_after(result), part.lower().partition("[")[0]
        if word in valid or (not valid and type_of(result) in ("section", "switch", "any")):
            result.append(part)
        elif near := get_close_matches(word, valid, 1, 0.8):
            result.append(near[0])
        elif word == "port" and "server" in valid:
            result += ["server", part]
        else:
            return [*result, part], part
    return result, ""
