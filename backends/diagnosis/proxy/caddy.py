"""Derives the routes of a caddy-docker-proxy instance from service and container labels."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from difflib import get_close_matches

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.fix import NO_FIX
from backends.diagnosis.proxy import checks
from backends.diagnosis.proxy.model import (
    PORT_SLOT,
    Listeners,
    ProxyRoute,
    ReverseProxy,
    RouteEffect,
    RouteProblem,
    Workload,
    problem,
)
from backends.diagnosis.proxy.rules import RouterRule, combined
from backends.diagnosis.proxy.settings import is_true
from backends.model import Snapshot
from backends.util.wording import listing

_NETWORK_LABEL = "caddy_ingress_network"
_UPSTREAMS = re.compile(r'\{\{-?\s*upstreams((?:\s+"?\w+"?)*)\s*-?\}\}')
_ADDRESS = re.compile(r"(?:(https?|h2c)://)?([\w.*-]*)(?::([0-9]{1,5}))?(/\S*)?")
_BAD_PORT = re.compile(r"(?:https?://)?([\w.*-]+):([\w-]+)(?:/\S*)?")
#: Directives whose first argument limits the requests that reach the directives inside them.
_BLOCKS = ("handle", "handle_path", "route")
#: Directives that neither change nor reject a request when used together with ``reverse_proxy``.
_PASSIVE = ("reverse_proxy", "tls", "encode", "log", "header", "handle", "route")


def caddy_routes(
    snapshot: Snapshot, proxy: ReverseProxy, workloads: Sequence[Workload], listeners: Listeners
) -> Iterator[ProxyRoute]:
    prefix = re.compile(rf"{re.escape((proxy.settings or {}).get('label-prefix', 'caddy'))}(_\d+)?(\.|$)")
    for owner, labels, on_service, problems in _label_sets(proxy, workloads, prefix):
        problems += _template_problems(owner, labels, on_service=on_service)
        upstreams = {key.rpartition(".")[0]: key for key in labels if _directive(key) == "to"}
        forwards = [key for key in dict.fromkeys((*labels, *upstreams)) if _directive(key) == "reverse_proxy"]
        for key in forwards:
            label = upstreams.get(key, key)
            for route in _routes(proxy, owner, labels, key):
                route = replace(route, problems=(*problems, *route.problems))
                route = _with_backend(snapshot, route, workloads, label if on_service else "", labels[label])
                listening = listeners.get(route.backend.key.id, {}) if route.backend is not None else {}
                wrong = checks.wrong_port(snapshot, route, listening)
                yield replace(route, problems=(*route.problems, wrong)) if wrong else route
        # Sites that redirect, serve files or import a snippet.
        for site in [key for key in labels if prefix.fullmatch(key) and key[-1] != "."]:
            if not any(key.startswith(f"{site}.") for key in forwards):
                for route in _routes(proxy, owner, labels, site):
                    yield replace(route, problems=(*problems, *route.problems))


def _label_sets(
    proxy: ReverseProxy, workloads: Sequence[Workload], prefix: re.Pattern[str]
) -> Iterator[tuple[Workload, dict[str, str], bool, list[RouteProblem]]]:
    """Yields each set of Caddy labels in the cluster, as ``(owner, labels, on_service, problems)``.

    ``owner`` is the service or container that has the labels. A service can have two sets: its own labels
    (``on_service`` is true) and its container labels (``on_service`` is false).
    """
    reader_nodes = (proxy.controller or proxy.workload).node_ids
    for owner in workloads:
        own = {key: value for key, value in owner.labels.items() if prefix.match(key)}
        inner = {key: value for key, value in owner.container_labels.items() if prefix.match(key)}
        if own:
            yield owner, own, True, []
        if inner.items() <= own.items():
            continue
        if not owner.node_ids or reader_nodes <= owner.node_ids:
            yield owner, inner, False, []
        elif owner.is_service and not own:
            why = "Caddy reads only the containers of its own node"
            yield owner, inner, False, [checks.misplaced(owner, inner, why)]


def _template_problems(owner: Workload, labels: Mapping[str, str], *, on_service: bool) -> Iterator[RouteProblem]:
    """Yields mistakes in the Go templates in Caddy labels: an unclosed ``{{``, or a misspelling of ``upstreams``.

    Other function names are not checked, since there are hundreds and they vary between versions.
    """
    for key, value in labels.items():
        for call in re.finditer(r"\{\{-?\s*([A-Za-z]\w*)", value):
            if call[1] != "upstreams" and get_close_matches(call[1].lower(), ["upstreams"], 1, 0.8):
                corrected = f"{value[: call.start(1)]}upstreams{value[call.end(1) :]}"
                message = (
                    f"The label {key} of {owner.name} calls the template function {call[1]}, which does not exist."
                )
                fix = owner.relabel({key: corrected}) if on_service else NO_FIX
                yield problem(FaultCause.INVALID_LABELS, owner, "invalid template", message, fix=fix, item=key)
        if value.count("{{") > value.count("}}"):
            message = f"The label {key} of {owner.name} opens a template with {{{{, but does not close it."
            yield problem(FaultCause.INVALID_LABELS, owner, "invalid template", message, item=key)


def _directive(key: str) -> str:
    """Returns the Caddy directive that a label sets, such as ``reverse_proxy`` for ``caddy.1_reverse_proxy_0``."""
    return re.sub(r"^\d+_|_\d+$", "", key.rpartition(".")[2])


def _routes(proxy: ReverseProxy, owner: Workload, labels: Mapping[str, str], key: str) -> Iterator[ProxyRoute]:
    """Yields a route for each address of the Caddy site that the label ``key`` belongs to."""
    parts = key.split(".")
    site, matchers = parts[0], []
    for end in range(2, len(parts) + 1):
        block = ".".join(parts[:end])
        if block != key and _directive(block) not in _BLOCKS:
            return
        first = "".join(labels.get(block, "").split()[:1])
        if first.startswith(("/", "@")):
            matchers.append(_path(first) if first[0] == "/" else _named(labels, f"{site}.{first}"))
    others = {_directive(".".join(one.split(".")[:2])) for one in labels if one.startswith(f"{site}.")}
    if key != site:
        others |= {_directive(one) for one in labels if one.rpartition(".")[0] == key.rpartition(".")[0]}
    middlewares = tuple(sorted(one for one in others if one not in _PASSIVE and not one.startswith("@")))
    for text in labels.get(site, "").replace(",", " ").split():
        if text.startswith("("):
            continue  # a snippet
        address, with_port = _ADDRESS.fullmatch(text), _BAD_PORT.fullmatch(text)
        if with_port is not None and (address is None or int(address[3]) > 65535):
            message = f"The site {text} of {owner.name} is not valid: {with_port[2]} is not a port."
            invalid = problem(FaultCause.INVALID_LABELS, owner, "invalid site", message, item=text)
            rule = RouterRule("Host", (with_port[1],))
            yield ProxyRoute(proxy, owner, site, text, rule, 0, ((0, False), (0, True)), problems=(invalid,))
            continue
        if address is None:
            yield ProxyRoute(proxy, owner, site, text, RouterRule("Unknown", (text,)), 0, ((0, False), (0, True)))
            continue
        scheme, host, port, path = address.groups("")
        tls = scheme == "https" or port == "443" or (not scheme and port != "80" and bool(host))
        rule = combined("&&", [RouterRule("Host", (host or "*",)), *([_path(path)] if path else []), *matchers])
        priority = len(str(rule)) + (0 if "*" in host or not host else 10_000)
        binding = (int(port or (443 if tls else 80)), tls)
        yield ProxyRoute(proxy, owner, site, str(rule), rule, priority, (binding,), middlewares=middlewares)


def _path(pattern: str) -> RouterRule:
    if "*" in pattern[:-1]:
        return RouterRule("PathRegexp", (f"^{'.*'.join(map(re.escape, pattern.split('*')))}$",))
    return RouterRule("PathPrefix", (pattern[:-1],)) if pattern.endswith("*") else RouterRule("Path", (pattern,))


def _named(labels: Mapping[str, str], key: str) -> RouterRule:
    """Converts a Caddy named matcher, such as ``caddy.@api``, to a rule. Only ``host`` and ``path`` are supported."""
    lines = [[_directive(one), *value.split()] for one, value in labels.items() if one.startswith(f"{key}.")]
    rules = []
    for kind, *values in lines or [labels.get(key, "").split() or [""]]:
        known = [
            _path(one) if kind == "path" else RouterRule("Host", (one,)) for one in values if kind in ("path", "host")
        ]
        rules.append(combined("||", known) if known else RouterRule("Unknown", (kind,)))
    return combined("&&", rules)


def _with_backend(
    snapshot: Snapshot, route: ProxyRoute, workloads: Sequence[Workload], label: str, value: str
) -> ProxyRoute:
    proxy, owner, problems, settings = route.proxy, route.owner, list(route.problems), route.proxy.settings or {}
    if template := _UPSTREAMS.search(value):
        words = template[1].replace('"', "").split()
        scheme = next((one for one in words if not one.isdecimal()), "http")
        port = next((one for one in words if re.fullmatch("[0-9]{1,5}", one)), "")
        call = " ".join(("upstreams", *([scheme] if scheme != "http" else []), PORT_SLOT))
        port_value, backend = f"{value[: template.start()]}{{{{{call}}}}}{value[template.end() :]}", owner
        virtual_ip = not is_true(settings.get("proxy-service-tasks", "true"))
    else:
        address = _ADDRESS.fullmatch("".join(value.split()[-1:]))
        named = next((one for one in workloads if address and one.name == address[2]), None)
        if address is None or named is None:
            return replace(route, upstream="" if "{{" in value else value, problems=tuple(problems))
        scheme, port, backend, virtual_ip = address[1] or "http", address[3], named, True
        port_value = f"{value.rstrip().removesuffix(f':{port}')}:{PORT_SLOT}"
    shared = proxy.shared_networks(backend)
    chosen = {**owner.container_labels, **owner.labels}.get(_NETWORK_LABEL) or settings.get("ingress-networks", "")
    known_to_controller = [one.name for one in proxy.controller.networks] if proxy.controller is not None else []
    wanted = [] if virtual_ip else chosen.split(",") if chosen else known_to_controller
    networks = [one for one in backend.networks if one.name in wanted] if wanted else shared
    effect = RouteEffect.UNREACHABLE
    if not backend.running:
        problems.append(checks.stopped(snapshot, backend, effect))
    if not shared:
        # If Caddy is configured to use a network that it is not on, the fix must also select another network.
        is_misled = bool(wanted) and not set(wanted) <= {one.name for one in proxy.workload.networks}
        selector = _NETWORK_LABEL if is_misled and label else ""
        problems.append(checks.no_shared_network(snapshot, proxy, backend, "".join(wanted[:1]), selector, effect))
    elif not networks or any(one not in shared for one in networks):
        message = (
            f"{proxy.name} is configured to reach {backend.name} on network {listing(wanted)}, "
            f"but they share only {listing([one.name for one in shared])}."
        )
        effect = RouteEffect.UNRELIABLE if any(one in shared for one in networks) else effect
        fix = owner.relabel({_NETWORK_LABEL: shared[0].name}) if label else NO_FIX
        problems.append(
            problem(
                FaultCause.PROXY_NETWORK, backend, "wrong network", message, fix=fix, effect=effect, item=proxy.name
            )
        )
    return replace(
        route,
        backend=backend,
        port=int(port or (443 if scheme == "https" else 80)),
        port_label=(label, port_value),
        scheme=scheme,
        networks=tuple(networks),
        virtual_ip=virtual_ip,
        problems=tuple(problems),
    )
