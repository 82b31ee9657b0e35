"""Finds Traefik routers, services and middlewares whose name is used in the labels of several swarm services."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.fix import Fix
from backends.diagnosis.proxy.model import RouteEffect, RouteProblem, problem
from backends.diagnosis.proxy.traefik_labels import LabelSource, items
from backends.util.wording import listing

#: A kind (``routers``, ``services`` or ``middlewares``) and a name.
Definition = tuple[str, str]


def conflicts(
    source: LabelSource, definers: Mapping[str, Mapping[str, Sequence[LabelSource]]]
) -> dict[Definition, tuple[RouteProblem]]:
    """Finds name conflicts between the Traefik labels of one swarm service (``source``) and those of the others.

    If two routers, Traefik services or middlewares have the same name but different options, Traefik ignores both. If
    two Traefik services differ only in their servers, Traefik merges them.

    ``definers[kind][name]`` gives the swarm services that define a name. All returned problems have the same fix, which
    renames every conflicting definition in ``source``.
    """
    rivals: dict[Definition, LabelSource] = {}
    for kind in ("routers", "services", "middlewares") if not source.problems else ():
        for name in source.labels.group(kind):
            for other in definers[kind][name]:
                if other is source or other.problems or other.swarm != source.swarm or source.is_file or other.is_file:
                    continue
                if _differ(source, other, kind, name) or (kind == "services" and _are_unrelated(source, other, name)):
                    rivals.setdefault((kind, name), other)
    owner, fix, problems = source.owner, _renaming(source, rivals), dict[Definition, tuple[RouteProblem]]()
    for (kind, name), other in rivals.items():
        subject = f"{listing(sorted((owner.name, other.owner.name)))} define the {kind[:-1]} {name}"
        effect, rival, message = RouteEffect.IGNORED, None, f"{subject} differently, so Traefik ignores both."
        if not _differ(source, other, kind, name):
            effect, rival = RouteEffect.UNRELIABLE, other.owner
            message = f"{subject}, so Traefik spreads the requests of their routers over both."
        summary = f"duplicate {kind[:-1]}"
        problems[kind, name] = (
            problem(
                FaultCause.INVALID_LABELS,
                owner,
                summary,
                message,
                fix=fix,
                effect=effect,
                rival=rival,
                scope=(owner.name, other.owner.name),
                item=f"{kind}.{name}",
            ),
        )
    return problems


def _differ(a: LabelSource, b: LabelSource, kind: str, name: str) -> bool:
    """Returns whether two swarm services have different labels for the same Traefik router, service or middleware.

    The comparison ignores case, whitespace and the ``loadbalancer.server.*`` options. It also ignores options that are
    empty, ``0`` or ``false``, since these values are usually the defaults.
    """

    def essence(source: LabelSource) -> dict[str, str]:
        options = source.labels.group(kind).get(name, {})
        if kind == "routers":
            options = {"service": next(iter(source.services)), **options}
        values = {key: "".join(value.lower().split()) for key, value in options.items()}
        if values.get("loadbalancer.passhostheader") == "true":
            del values["loadbalancer.passhostheader"]
        if any(key.startswith("tls.") for key in values):
            values["tls"] = "true"
        return {
            k: v for k, v in values.items() if v not in ("", "0", "false") and not k.startswith("loadbalancer.server.")
        }

    return essence(a) != essence(b)


def _are_unrelated(a: LabelSource, b: LabelSource, service: str) -> bool:
    """Returns whether two swarm services that define the same Traefik service seem to be different applications.

    This is assumed if both have routers for that Traefik service, but have no router rule in common. Two versions of
    one application would share a rule.
    """
    rules = [
        {one.get("rule") for one in source.routers.values() if one.get("service", service).partition("@")[0] == service}
        for source in (a, b)
    ]
    return all(rules) and rules[0].isdisjoint(rules[1])


def _renaming(source: LabelSource, definitions: Collection[Definition]) -> Fix:
    """Returns a command that fixes a swarm service's conflicting Traefik names by renaming them.

    Each name in ``definitions`` gets the swarm service's name as a suffix. References in the service's own router
    labels are updated to match.
    """

    def renamed(kind: str, reference: str) -> str:
        name = reference.partition("@")[0]
        is_own = (kind, name) in definitions and reference[len(name) :] in ("", "@docker", "@swarm")
        return f"{name}-{source.name}" if is_own else reference

    added, removed = {}, []
    for key, value in source.owner.labels.items() if definitions else ():
        if key.lower().startswith("traefik.http.") and key.count(".") > 3:
            _, _, kind, name, option = key.split(".", 4)
            new_key, new_value = f"traefik.http.{kind}.{renamed(kind.lower(), name)}.{option}", value
            if kind.lower() == "routers" and option.lower() in ("service", "middlewares"):
                referred = "services" if option.lower() == "service" else "middlewares"
                new_value = ",".join(renamed(referred, one) for one in items(value))
            if (new_key, new_value) != (key, value):
                added[new_key] = new_value
                removed += [key] if new_key != key else []
    return source.owner.relabel(added, removed)
