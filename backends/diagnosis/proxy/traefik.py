"""Derives a Traefik instance's routes in the same way as its Swarm, Docker and file providers."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from difflib import get_close_matches

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.fix import NO_FIX, Fix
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
from backends.diagnosis.proxy.rules import (
    RouterRule,
    allows,
    contradiction,
    is_catch_all,
    parse_rule,
    repaired,
    required_labels,
    without_contradictions,
)
from backends.diagnosis.proxy.settings import is_true
from backends.diagnosis.proxy.traefik_building import absence, is_enabled, middleware_mistake
from backends.diagnosis.proxy.traefik_conflicts import conflicts
from backends.diagnosis.proxy.traefik_files import file_sources, server_urls
from backends.diagnosis.proxy.traefik_labels import LabelSource, from_version_1, items, read_labels, traefik_only
from backends.diagnosis.proxy.upstreams import with_upstream
from backends.model import Network, Snapshot
from backends.state.deploy_tools import managed_by
from backends.util.quoting import join
from backends.util.redaction import redacted_text
from backends.util.wording import listing

_DEFAULT_RULE = "Host(`{{ normalize .Name }}`)"
_PORT = "loadbalancer.server.port"
_URL = "loadbalancer.server.url"
_STRATEGIES = ("wrr", "p2c", "hrw", "leasttime")
#: Chains of middlewares that are nested deeper are not checked.
_MAX_CHAINS = 40
#: Traefik 3 reserves higher priorities for its own routers.
_MAX_PRIORITY = 2**63 - 1001
#: The sections of the static configuration that may create the entry point ``traefik``.
_OWN_ENTRY_POINT = ("api.insecure", "ping", "metrics.prometheus", "providers.rest.insecure")


def entry_points(proxy: ReverseProxy) -> dict[str, int]:
    """Maps the name of each Traefik entry point to its TCP port.

    The result is empty if Traefik's static configuration could not be read.
    """
    ports = {}
    for key, value in (proxy.settings or {}).items():
        name, port = re.fullmatch(r"entrypoints\.([^.]+)\.address", key), re.search(r":(\d{1,5})(/tcp)?$", value)
        if name and not value.endswith("/udp"):
            ports[proxy.spelling.get(name[1], name[1])] = int(port[1]) if port else 0
    return ports if ports or proxy.settings is None else {"http": 80}


def certificate_resolvers(proxy: ReverseProxy) -> list[str] | None:
    """Returns the lower-case names of Traefik's certificate resolvers; ``None`` if its settings could not be read."""
    if proxy.settings is None:
        return None
    return sorted({key.split(".")[1] for key in proxy.settings if key.startswith("certificatesresolvers.")})


def certificate_resolver(route: ProxyRoute, port: int) -> str:
    """Returns the name of the certificate resolver that a Traefik router uses on ``port``; empty if it has none.

    The entry point's resolver applies only if the router has no TLS options of its own.
    """
    if _has_tls(route.options):
        return route.options.get("tls.certresolver", "")
    name = next((name for name, number in entry_points(route.proxy).items() if number == port), "")
    return (route.proxy.settings or {}).get(f"entrypoints.{name.lower()}.http.tls.certresolver", "")


def refresh_seconds(proxy: ReverseProxy) -> int:
    """Returns how often Traefik polls the swarm."""
    settings = proxy.settings or {}
    value = settings.get("providers.swarm.refreshseconds") or settings.get("providers.docker.swarmmoderefreshseconds")
    return int(match[1]) if (match := re.fullmatch(r"(\d{1,6})s?", value or "")) else 15


class TraefikRoutes:
    """Computes the routes of one proxy, including those that Traefik ignores because of a problem."""

    def __init__(
        self, snapshot: Snapshot, proxy: ReverseProxy, workloads: Sequence[Workload], listeners: Listeners
    ) -> None:
        self._snapshot, self._proxy, self._listeners = snapshot, proxy, listeners
        self._settings = settings = proxy.settings or {}
        swarm_mode = is_true(settings.get("providers.docker.swarmmode", ""))
        self._swarm_provider = "docker" if swarm_mode or proxy.version[:1] == (2,) else "swarm"
        self._reads_services = proxy.settings is None or swarm_mode or is_enabled(settings, "providers.swarm")
        self._reads_containers = proxy.settings is None or (is_enabled(settings, "providers.docker") and not swarm_mode)
        self._entry_points = entry_points(proxy)
        self._sources = [source for one in workloads if (source := self._source(one)) is not None]
        self._sources += file_sources(proxy)
        self._workloads = workloads
        self._defined: dict[str, dict[str, list[LabelSource]]] = defaultdict(lambda: defaultdict(list))
        for source in self._sources:
            for kind in ("routers", "services", "middlewares"):
                for name in source.services if kind == "services" else source.labels.group(kind):
                    self._defined[kind][name].append(source)
        self._conflicts = {source.owner.key: conflicts(source, self._defined) for source in self._sources}

    def routes(self) -> Iterator[ProxyRoute]:
        named = (one.get("service", "") for source in self._sources for one in source.routers.values())
        used = {name.partition("@")[0] for name in named}
        for source in filter(self._is_wanted, self._sources):
            routers = source.routers
            is_http = source.labels.has("http.services.", "enable") and not source.labels.has("tcp.", "udp.")
            has_default_router = not routers and is_http and not source.is_file
            if has_default_router and len(source.services) == 1 and used.isdisjoint(source.services):
                route = self._route(source, source.name, {})
                # Hardly anyone relies on the built-in rule, whose host is the service's name.
                if not self._setting(source, "defaultrule"):
                    route = replace(route, problems=tuple(replace(one, certain=False) for one in route.problems))
                yield route
            for name, options in routers.items():
                yield self._route(source, name, options)

    def tcp_catch_alls(self) -> Iterator[tuple[set[int], RouteProblem]]:
        """Finds Traefik TCP routers with the rule ``HostSNI(`*`)`` and no TLS, which capture all plain HTTP requests.

        For each, yields the affected ports and a description of the problem.
        """
        for source in (one for one in self._sources if not one.problems and self._is_wanted(one)):
            for name, options in source.labels.group("routers", "tcp").items():
                if re.fullmatch(r"(?i)\s*HostSNI\(`\*`\)\s*", options.get("rule", "")) and not _has_tls(options):
                    owner, names = source.owner, self._used_entry_points(options)
                    spare = [one for one in names if self._entry_points[one] not in (80, 443)]
                    label = f"traefik.tcp.routers.{name}.entrypoints"
                    fix = owner.relabel({label: spare[0]}) if len(spare) == 1 and source.swarm else NO_FIX
                    message = (
                        f"The TCP router {name} on {owner.name} takes all non-TLS connections on the entry points "
                        f"{listing(names)}, before any HTTP router."
                    )
                    hint = f"give it an entry point of its own, in {label}"
                    cause, effect = FaultCause.INVALID_LABELS, RouteEffect.OUTRANKED
                    taken = problem(
                        cause,
                        owner,
                        "taken by TCP router",
                        message,
                        hint,
                        fix=fix,
                        effect=effect,
                        rival=owner,
                        item=label,
                    )
                    yield {self._entry_points[one] for one in names}, taken

    # -- services and containers -----------------------------------------------------------------------------

    def _provider(self, source: LabelSource) -> str:
        if source.is_file:
            return "file"
        return self._swarm_provider if source.swarm else "docker"

    def _setting(self, source: LabelSource, name: str, default: str = "") -> str:
        return self._settings.get(f"providers.{self._provider(source)}.{name}", default)

    def _source(self, owner: Workload) -> LabelSource | None:
        """Parses the Traefik labels of a service or container, and collects any reasons why Traefik would ignore them.

        Returns ``None`` if ``owner`` has no labels that are meant for this proxy.
        """
        own, inner = traefik_only(owner.labels), traefik_only(owner.container_labels)
        if not own and not inner:
            return None
        nodes, problems = self._proxy.workload.node_ids, []
        is_local = self._reads_containers and (not nodes or not owner.node_ids or nodes <= owner.node_ids)
        labels, swarm = own, True
        if not owner.is_service and not is_local:
            return None
        if inner and not any(".routers." in key.lower() for key in own):
            if (is_local and self._proxy.settings is not None) or not owner.is_service:
                labels, swarm = inner, False
            elif any(".http." in key.lower() for key in inner):
                labels = inner | own
                why = "Traefik reads only the containers of its own node"
                why = why if self._reads_containers else "Traefik's Swarm provider reads only service labels"
                problems.append(replace(checks.misplaced(owner, inner | own, why), certain=not is_local))
        if swarm and (translated := from_version_1(owner, labels)):
            labels = translated[0]
            problems.append(translated[1])
        source = LabelSource(owner, read_labels(owner, labels, self._proxy.version), swarm, problems)
        enable = source.labels.values.get("enable")
        if not self._is_wanted(source) and not source.labels.has("http.middlewares.", "http.services."):
            return None
        if swarm and not self._reads_services:
            problems.insert(0, self._no_swarm_provider(owner))
        problems += source.labels.problems
        problems += self._exclusions(source, enable)
        problems += self._server_problems(source)
        if source.labels.has("docker.") and source.labels.has("swarm.") and self._knows_swarm_labels() and swarm:
            old = {key: value for key, value in own.items() if key.lower().startswith("traefik.docker.")}
            renamed = {f"traefik.swarm.{key[15:].lower()}": value for key, value in old.items()}
            fix = owner.relabel({k: v for k, v in renamed.items() if k[8:] not in source.labels.values}, old)
            message = f"Traefik ignores {owner.name}, which has both traefik.docker.* and traefik.swarm.* labels."
            certain = self._proxy.version >= (3, 3)
            managed = managed_by(self._snapshot.services[owner.key.id], self._snapshot)
            hint = f"if your own file does not have both, update {managed.tool.name}" if managed else ""
            problems.append(
                problem(FaultCause.INVALID_LABELS, owner, "conflicting labels", message, hint, fix=fix, certain=certain)
            )
        service = self._snapshot.services.get(owner.key.id)
        if swarm and service is not None and service.endpoint_mode == "dnsrr" and self._uses_virtual_ip(source):
            fix = owner.relabel({}, [key for key in own if key.lower().endswith(".lbswarm")])
            message = f"Traefik ignores {owner.name}: lbswarm needs a virtual IP, but its endpoint mode is dnsrr."
            problems.append(problem(FaultCause.INVALID_LABELS, owner, "no virtual IP", message, fix=fix))
        if not owner.running:
            keeps = is_true(self._setting(source, "allowemptyservices")) or self._uses_virtual_ip(source)
            problems.append(
                checks.stopped(self._snapshot, owner, RouteEffect.UNREACHABLE if keeps else RouteEffect.IGNORED)
            )
        return source

    def _is_wanted(self, source: LabelSource) -> bool:
        """Returns whether a service or container is meant to get a Traefik route of its own.

        Labels without a route of their own can still define middlewares and Traefik services for other routers to use.
        """
        return (
            "enable" in source.labels.values or source.labels.has("http.routers.") or self._exposes_by_default(source)
        )

    def _exposes_by_default(self, source: LabelSource) -> bool:
        return self._proxy.settings is not None and is_true(self._setting(source, "exposedbydefault", "true"))

    def _knows_swarm_labels(self) -> bool:
        """Returns whether this Traefik version supports ``traefik.swarm.*`` labels, which were added in 3.2.2.

        A partial version such as 3.2 is taken to mean its latest release.
        """
        return (*self._proxy.version, 99, 99)[:3] >= (3, 2, 2)

    def _uses_virtual_ip(self, source: LabelSource) -> bool:
        return any(is_true(source.labels.values.get(f"{one}.lbswarm", "")) for one in ("docker", "swarm"))

    def _no_swarm_provider(self, owner: Workload) -> RouteProblem:
        proxy = self._proxy
        flag = "--providers.swarm" if self._swarm_provider == "swarm" else "--providers.docker.swarmMode"
        added = [f"{flag}=true"]
        if self._swarm_provider == "swarm":
            # The new provider must not expose more than the old one.
            kept = {
                name: self._settings.get(f"providers.docker.{name}") for name in ("endpoint", "network", "constraints")
            }
            added += [f"{flag}.{name}={value}" for name, value in kept.items() if value]
            added.append(f"{flag}.exposedByDefault={self._settings.get('providers.docker.exposedbydefault', 'false')}")
        fix = proxy.workload.update("--args", join((*proxy.arguments, *added))) if proxy.arguments else NO_FIX
        message = f"{proxy.name} does not read the labels of services: its static configuration lacks {flag[2:]}."
        hint = "Traefik ignores its arguments if it finds a configuration file" if proxy.files and not fix else ""
        certain = self._reads_containers  # if this proxy reads no labels at all, they are meant for another proxy
        return problem(
            FaultCause.NO_ROUTER,
            owner,
            "no Swarm provider",
            message,
            hint,
            fix=fix,
            certain=certain,
            scope=(proxy.name,),
        )

    def _exclusions(self, source: LabelSource, enable: str | None) -> Iterator[RouteProblem]:
        owner, name = source.owner, self._proxy.name
        fix = owner.relabel({"traefik.enable": "true"}) if source.swarm else NO_FIX
        if enable is not None and not is_true(enable):
            message = f"{name} ignores {owner.name}, which has the label traefik.enable={enable}."
            yield problem(FaultCause.NO_ROUTER, owner, "disabled", message, fix=fix, certain=False, item=name)
        elif enable is None and self._proxy.settings is not None and not self._exposes_by_default(source):
            message = f"{name} ignores {owner.name}: exposedByDefault is false, and it lacks traefik.enable=true."
            yield problem(FaultCause.NO_ROUTER, owner, "not enabled", message, fix=fix, item=name)
        constraints, labels = (
            self._setting(source, "constraints"),
            owner.labels if source.swarm else owner.container_labels,
        )
        if allows(constraints, labels) is False:
            needed = required_labels(constraints)
            fix = owner.relabel(needed) if source.swarm and allows(constraints, {**labels, **needed}) else NO_FIX
            message = f"{name} ignores {owner.name}, whose labels do not satisfy the constraint {constraints}."
            yield problem(
                FaultCause.NO_ROUTER, owner, "excluded by a constraint", message, fix=fix, certain=False, item=name
            )

    def _server_problems(self, source: LabelSource) -> Iterator[RouteProblem]:
        """Checks the address of each Traefik service. One mistake, even for TCP, makes Traefik ignore all labels."""
        owner, cause = source.owner, FaultCause.INVALID_LABELS
        protocols = [one for one in ("tcp", "udp") if source.labels.has(f"{one}.routers.", f"{one}.services.")]
        for protocol in protocols if source.swarm else ():
            for name in (name for name, options in source.services_of(protocol).items() if not options.get(_PORT)):
                label = f"traefik.{protocol}.services.{name}.{_PORT}"
                message = f"Traefik ignores all labels of {owner.name}: its {protocol.upper()} route needs {label}."
                yield problem(FaultCause.PORT_LABEL, owner, f"no {protocol.upper()} port label", message, item=label)
        for name, options in source.services.items() if source.labels.has("http.") or not protocols else ():
            if options.get(_URL) and (options.get(_PORT) or options.get("loadbalancer.server.scheme")):
                message = f"Traefik ignores {owner.name}: its service {name} has both a URL and a port or scheme."
                hint = "remove either server.url, or server.port and server.scheme"
                yield problem(cause, owner, "conflicting labels", message, hint)
            elif source.swarm and not options.get(_URL) and not options.get(_PORT):
                yield self._port_problem(owner, name, "")

    def _port_problem(self, owner: Workload, service: str, value: str) -> RouteProblem:
        """Describes a missing or invalid ``loadbalancer.server.port`` label of a Traefik service.

        ``value`` is the label's value, or empty if the label is missing.
        """
        listening, label = (
            checks.open_ports(self._listeners.get(owner.key.id, {})),
            f"traefik.http.services.{service}.{_PORT}",
        )
        port = checks.likely_port(listening or owner.ports)
        if owner.key == self._proxy.workload.key:
            port = port or 80  # required, but not used by routers to api@internal
        fix = owner.relabel({label: str(port)}) if port else NO_FIX
        evidence = f"it listens on {listing([str(one) for one in listening])}" if listening else ""
        if not value:
            message = f"Traefik ignores {owner.name}, which has no port label: a swarm service needs {label}."
            return problem(FaultCause.PORT_LABEL, owner, "no port label", message, evidence, fix=fix, item=label)
        message, effect = f"The label {label} of {owner.name} is {value}, which is not a port.", RouteEffect.UNREACHABLE
        if value == "0":  # the usual way to make a router respond with an error
            return problem(
                FaultCause.PORT_LABEL, owner, "port 0", message, evidence, effect=effect, certain=False, item=label
            )
        return problem(
            FaultCause.PORT_LABEL, owner, "invalid port", message, evidence, fix=fix, effect=effect, item=label
        )

    # -- routers ---------------------------------------------------------------------------------------------

    def _route(self, source: LabelSource, name: str, options: Mapping[str, str]) -> ProxyRoute:
        problems = list(source.problems)
        text, rule, meant = self._rule(source, name, options, problems)
        middlewares = items(options.get("middlewares", ""))
        is_demoted = len(problems) > len(source.problems) and is_catch_all(text)  # its fix sets priority 1
        route = ProxyRoute(
            self._proxy,
            source.owner,
            name,
            text,
            rule,
            _priority(options) or (1 if is_demoted else len(text)),
            self._bindings(source, name, options, problems),
            middlewares=middlewares,
            options=options,
            meant=meant,
        )
        problems += self._conflicts[source.owner.key].get(("routers", name), ())
        if route.priority > _MAX_PRIORITY and self._proxy.version >= (3,):
            problems.append(_dropped(source, name, "invalid priority", f"has a priority above {_MAX_PRIORITY}"))
        if _has_tls(options) and options.get("tls.options", "") not in ("", "default"):
            problems += self._absent(source, name, "TLS options", options["tls.options"])
        definitions = self._middlewares(source, name, options.get("middlewares", ""), middlewares, problems)
        route = replace(route, middleware_options=definitions)
        service = options.get("service", "")
        if source.is_file and not (service and options.get("rule")):
            lacking = "service" if options.get("rule") else "rule"
            return replace(route, problems=(*problems, _dropped(source, name, f"no {lacking}", f"has no {lacking}")))
        if not service and len(source.services) > 1:
            message = (
                f"Traefik ignores the router {name}: {source.owner.name} defines several Traefik services, "
                "and the router does not specify which to use."
            )
            fix = _relabel(
                source,
                name,
                "service",
                max((one for one in source.services if name.startswith(one)), key=len, default=""),
            )
            problems.append(
                problem(FaultCause.INVALID_LABELS, source.owner, "ambiguous service", message, fix=fix, item=name)
            )
            return replace(route, problems=tuple(problems))
        if service == "api@internal" and self._settings and not is_enabled(self._settings, "api"):
            message = f"The router {name} on {source.owner.name} uses api@internal, but {self._proxy.name} has no API."
            hint = "enable api in the static configuration, but first protect the router with a middleware"
            problems.append(
                problem(
                    FaultCause.INVALID_LABELS,
                    source.owner,
                    "API not enabled",
                    message,
                    hint,
                    item=f"{name} {self._proxy.name}",
                )
            )
            return replace(route, upstream=service, problems=tuple(problems))
        target = self._reference(source, name, "services", service, (service,), problems) if service else source
        if target is None:
            return replace(route, upstream=service, problems=tuple(problems))
        service = service.partition("@")[0] or next(iter(source.services))
        self._check_service(source, name, target.services[service], problems)
        return self._with_backend(route, target, service, problems)

    def _check_service(
        self, source: LabelSource, router: str, options: Mapping[str, str], problems: list[RouteProblem]
    ) -> None:
        self._middlewares(source, router, options.get("middlewares", ""), (), problems)
        if transport := options.get("loadbalancer.serverstransport"):
            problems += self._absent(source, router, "transports", transport)
        if (strategy := options.get("loadbalancer.strategy")) and strategy not in _STRATEGIES:
            why = f"uses the strategy {strategy}, but Traefik has only {', '.join(_STRATEGIES)}"
            problems.append(_dropped(source, router, "unknown strategy", why))

    def _middlewares(
        self, source: LabelSource, router: str, text: str, named: Sequence[str], problems: list[RouteProblem]
    ) -> dict[str, dict[str, str]]:
        """Checks a list of middlewares and all that they refer to. Returns the options of those defined by labels.

        ``named`` is as in ``_reference``.
        """
        definitions: dict[str, dict[str, str]] = {}

        def visit(members: str, provider: str, chains: tuple[str, ...]) -> None:
            if members and len(items(members)) <= members.count(","):
                problems.append(_dropped(source, router, "unknown middleware", f"has a stray comma in {members}"))
            for name in items(members):
                name, reason = qualified(name, provider), ""
                if name in chains:
                    reason = "it is a chain that contains itself"
                elif name in definitions or len(chains) > _MAX_CHAINS:
                    continue
                elif definer := self._reference(source, router, "middlewares", name, () if chains else named, problems):
                    options = definitions[name] = definer.labels.group("middlewares")[name.partition("@")[0]]
                    reason, own = middleware_mistake(self._proxy.settings, options), self._provider(definer)
                    visit(options.get("chain.middlewares", ""), own, (*chains, name))
                    if pages := options.get("errors.service"):
                        causes: list[RouteProblem] = []
                        self._reference(source, router, "services", qualified(pages, own), (), causes)
                        problems.extend(p for p in causes if p.effect is RouteEffect.IGNORED and p not in problems)
                if reason:
                    why = f"uses the middleware {name}, which Traefik rejects: {reason}"
                    problems.append(_dropped(source, router, "invalid middleware", why))

        def qualified(reference: str, provider: str) -> str:
            return reference if "@" in reference or provider == self._provider(source) else f"{reference}@{provider}"

        visit(text, self._provider(source), ())
        return definitions

    def _absent(self, source: LabelSource, router: str, kind: str, reference: str) -> Iterator[RouteProblem]:
        qualified = f"{reference}@file" if source.is_file and "@" not in reference else reference
        if reason := absence(self._proxy.settings, kind, qualified):
            why = f"uses the {kind[:-1]} {reference}, which does not exist: {reason}"
            yield _dropped(source, router, f"unknown {kind[:-1]}", why)

    def _rule(
        self, source: LabelSource, name: str, options: Mapping[str, str], problems: list[RouteProblem]
    ) -> tuple[str, RouterRule | None, tuple[RouterRule, NetworkFault] | None]:
        """Returns a route's ``rule_text``, ``rule`` and ``meant``."""
        text = options.get("rule", "")
        if not text:
            text = self._setting(source, "defaultrule", _DEFAULT_RULE)
            text = re.sub(r"\{\{\s*(normalize\s+)?\.Name\s*\}\}", source.name, text)
            if "{{" in text:
                return text, None, None
        major = f"v{self._proxy.version[0]}" if self._proxy.version else ""
        syntax = options.get("rulesyntax") or self._settings.get("core.defaultrulesyntax") or major
        known = major == "v2" or "rulesyntax" in options or (major and self._proxy.settings is not None)
        errors = []
        for dialect in (syntax,) if known else ("v3", "v2"):
            try:
                rule = parse_rule(text, dialect)
            except ValueError as error:
                errors.append(error)
                continue
            if pair := contradiction(rule):
                rule = without_contradictions(rule)
                message = (
                    f"The router {name} on {source.owner.name} matches no request: "
                    f"its rule requires both {pair[0]} and {pair[1]}."
                )
                # str(rule) is in v3 syntax, which Traefik v2 does not accept for some matchers.
                is_usable = not contradiction(rule) and (
                    dialect != "v2" or not re.search("Regexp|Header|Query", str(rule))
                )
                fix = _relabel(source, name, "rule", str(rule)) if is_usable else NO_FIX
                hint = "&& requires both to match; use || to match either"
                problems.append(
                    problem(
                        FaultCause.INVALID_LABELS, source.owner, "impossible rule", message, hint, fix=fix, item=name
                    )
                )
            return text, rule, None
        corrected = repaired(text, syntax or "v3")
        meant = parse_rule(corrected, syntax or "v3") if corrected else None
        try:
            working, verdict = parse_rule(text, syntax or "v3", strict=False), "has a part that never matches"
        except ValueError:
            working, verdict = None, "is not valid"
        message = f"The rule of the router {name} on {source.owner.name} {verdict}: {errors[0]}."
        fix = _relabel(source, name, "rule", corrected)
        invalid = problem(
            FaultCause.INVALID_LABELS, source.owner, "invalid rule", message, f"rule: {text}", fix=fix, item=name
        )
        if working is not None:
            return text, working, (meant, invalid.fault) if meant else None
        problems.append(invalid)
        return text, meant, None

    def _bindings(
        self, source: LabelSource, name: str, options: Mapping[str, str], problems: list[RouteProblem]
    ) -> tuple[tuple[int, bool], ...]:
        tls, ports = _has_tls(options), self._entry_points
        if not ports:
            return ((0, True),) if tls else ((0, False), (0, True))  # the entry point may enable TLS
        named, used = items(options.get("entrypoints", "")), self._used_entry_points(options)
        is_internal = "traefik" in named and any(is_enabled(self._settings, one) for one in _OWN_ENTRY_POINT)
        if named and not used and not is_internal:
            secure = tls or named[0] in ("https", "websecure")
            used = [one for one in ports if one.lower() in map(str.lower, named)]
            used = used or get_close_matches(named[0], ports, 1, 0.8)
            used = used or [one for one, port in ports.items() if port == (443 if secure else 80)]
            message = (
                f"The router {name} on {source.owner.name} uses the entry point {listing(named)}, "
                f"but {self._proxy.name} has only {listing(list(ports))}."
            )
            # A router for Traefik's own entry point is not meant to be public.
            fix = NO_FIX if "traefik" in named else _relabel(source, name, "entrypoints", ",".join(used))
            problems.append(
                problem(
                    FaultCause.INVALID_LABELS,
                    source.owner,
                    "unknown entry point",
                    message,
                    fix=fix,
                    item=f"{name} {self._proxy.name}",
                )
            )
        return tuple((ports[one], tls or self._enables_tls(one)) for one in used)

    def _used_entry_points(self, options: Mapping[str, str]) -> list[str]:
        """Returns the names of the entry points that a Traefik router uses.

        Unknown names in the router's ``entrypoints`` option are skipped. A router without that option uses Traefik's
        default entry points.
        """
        if named := items(options.get("entrypoints", "")):
            return [one for one in named if one in self._entry_points]
        defaults = [
            one for one in self._entry_points if is_true(self._settings.get(f"entrypoints.{one.lower()}.asdefault", ""))
        ]
        return defaults or [one for one in self._entry_points if one != "traefik"]

    def _enables_tls(self, entry_point: str) -> bool:
        prefix = f"entrypoints.{entry_point.lower()}.http.tls"
        return any(key.startswith(prefix) and value.lower() != "false" for key, value in self._settings.items())

    def _reference(
        self, source: LabelSource, router: str, kind: str, text: str, named: Sequence[str], problems: list[RouteProblem]
    ) -> LabelSource | None:
        """Resolves a Traefik router's reference to a service or middleware, such as ``auth@swarm``.

        Returns the ``LabelSource`` that defines the service or middleware, or ``None`` if no definition is found. Any
        problems are appended to ``problems``.

        ``text`` is the reference to resolve. ``named`` is the label's whole list of references, which is needed to
        suggest a corrected label. It is empty if the reference is not in the router's own labels.
        """
        name, _, provider = text.partition("@")
        defined, provider = self._defined[kind].get(name, []), provider or self._provider(source)
        of_same_sort = [one for one in defined if one.is_file == (provider == "file")]
        has_all_files = self._proxy.route_files is not None and not self._proxy.unread
        is_known = (has_all_files or of_same_sort) if provider == "file" else provider in ("docker", "swarm")
        if not is_known:
            problems += self._absent(source, router, kind, text)
            return None
        visible = [one for one in of_same_sort if self._provider(one) == provider or not self._proxy.version]
        if visible:
            definer = source if source in visible else min(visible, key=lambda one: len(one.problems))
            inherited = [one for one in definer.problems if one not in problems]
            if kind == "services":
                problems += inherited
                return definer
            if reason := next((one for one in inherited if one.effect is RouteEffect.IGNORED), None):
                problems.append(self._lost_middleware(source, router, name, definer, reason))
            problems += self._conflicts[definer.owner.key].get((kind, name), ())
            return definer
        if provider == "docker" and self._swarm_provider == "swarm" and self._reads_containers and not defined:
            return None  # the containers of the proxy's node may not be loaded
        near = get_close_matches(name, self._defined[kind], 1, 0.8)
        if kind == "services" and name not in self._defined[kind] and len(source.services) == 1:
            near = list(source.services)
        corrected = f"{name}@{self._provider(defined[0])}" if defined else "".join(near)
        value = ",".join(corrected if one == text else one for one in named) if corrected else ""
        fix = _relabel(source, router, "service" if kind == "services" else kind, value)
        message = f"The router {router} on {source.owner.name} uses the {kind[:-1]} {text}, which does not exist."
        problems.append(
            problem(
                FaultCause.INVALID_LABELS,
                source.owner,
                f"unknown {kind[:-1]}",
                message,
                fix=fix,
                item=f"{router} {text}",
            )
        )
        return None

    def _lost_middleware(
        self, source: LabelSource, router: str, name: str, definer: LabelSource, reason: RouteProblem
    ) -> RouteProblem:
        """Describes the problem of a router whose middleware is defined in labels that Traefik ignores.

        ``source`` holds the router's labels. ``definer`` holds the ignored labels, which belong to a different service
        or container. ``reason`` is the problem that makes Traefik ignore those labels.
        """
        owner, other = source.owner, definer.owner.name
        message = f"The router {router} on {owner.name} uses the middleware {name} of {other}. {reason.fault.message}"
        if reason.fault.cause is not FaultCause.NO_ROUTER:
            return replace(reason, fault=replace(reason.fault, message=message, scope=(owner.name,), item=router))
        # Enabling the other service would expose it, with its own routers or the default one.
        options = definer.labels.group("middlewares")[name]
        copy = {f"traefik.http.middlewares.{name}.{key}": value for key, value in options.items()}
        is_copyable = (
            source.swarm and definer.swarm and not any(key.startswith(("chain.", "plugin.")) for key in options)
        )
        fix = owner.relabel(copy) if is_copyable else NO_FIX
        fix = fix if redacted_text(str(fix)) == str(fix) else NO_FIX  # it would show the middleware's credentials
        hint = f"define the middleware on {owner.name}, or let Traefik read {other}, which also exposes that service"
        return problem(FaultCause.INVALID_LABELS, owner, "ignored middleware", message, hint, fix=fix, item=router)

    # -- backends --------------------------------------------------------------------------------------------

    def _with_backend(
        self, route: ProxyRoute, target: LabelSource, service: str, problems: list[RouteProblem]
    ) -> ProxyRoute:
        options, backend = target.services[service], target.owner
        problems += self._conflicts[backend.key].get(("services", service), ())
        if target.is_file:
            return self._with_servers(replace(route, service_options=options, problems=tuple(problems)), service)
        if url := options.get(_URL):
            return replace(route, upstream=url, problems=tuple(problems))
        if target.swarm and options.get(_PORT) and not _number(options[_PORT]):
            problems.append(self._port_problem(backend, service, options[_PORT]))
        networks = self._networks(target, problems)
        route = replace(
            route,
            backend=backend,
            port=_number(options.get(_PORT, "")) or (0 if backend.is_service else min(backend.ports, default=0)),
            port_label=(f"traefik.http.services.{service}.{_PORT}" if target.swarm else "", PORT_SLOT),
            scheme=options.get("loadbalancer.server.scheme", "http"),
            service_options=options,
            networks=networks,
            virtual_ip=self._uses_virtual_ip(target),
        )
        if wrong := checks.wrong_port(self._snapshot, route, self._listeners.get(backend.key.id, {})):
            problems.append(replace(wrong, certain=not route.only_redirects))
        return replace(route, problems=tuple(problems))

    def _with_servers(self, route: ProxyRoute, service: str) -> ProxyRoute:
        """Only a file's service with one server has a backend. Of several, Traefik may leave out those that fail."""
        urls = server_urls(route.service_options)
        if len(urls) != 1:
            return replace(route, upstream=", ".join(urls) or f"{service}@file")
        return with_upstream(self._snapshot, route, urls[0], self._workloads, self._listeners)

    def _networks(self, source: LabelSource, problems: list[RouteProblem]) -> tuple[Network, ...]:
        """Returns the networks over which Traefik may connect to a backend.

        If Traefik is configured to use one of the backend's networks, as with the label ``traefik.docker.network``,
        only that network is returned. Otherwise, all of the backend's networks are returned. Any network problem is
        appended to ``problems``.
        """
        proxy, backend, values = self._proxy, source.owner, source.labels.values
        modern = self._knows_swarm_labels() and source.swarm
        prefix = "docker"
        if modern and (source.labels.has("swarm.") or (proxy.version >= (3, 3) and not source.labels.has("docker."))):
            prefix = "swarm"
        label = f"traefik.{prefix}.network"
        wanted = values.get(f"{prefix}.network") or self._setting(source, "network")
        candidates = tuple(one for one in backend.networks if one.name == wanted) or backend.networks
        shared = proxy.shared_networks(backend)
        if proxy.workload.on_host_network or backend.on_host_network:
            return candidates
        if not shared:
            effect = RouteEffect.UNREACHABLE if backend.networks else RouteEffect.IGNORED
            problems.append(checks.no_shared_network(self._snapshot, proxy, backend, wanted, label, effect))
        elif foreign := [one.name for one in candidates if one not in shared]:
            fix = backend.relabel({label: shared[0].name}) if source.swarm else NO_FIX
            only = f"{proxy.name} reaches it only on {listing([one.name for one in shared])}"
            if len(candidates) == 1:
                message = f"{proxy.name} is configured to reach {backend.name} on {wanted}, but is not on that network."
                effect, summary = RouteEffect.UNREACHABLE, "wrong network"
            else:
                why = f"it is not on {wanted}" if wanted else f"it lacks the label {label}"
                message = (
                    f"{proxy.name} picks an arbitrary network of {backend.name}, because {why}, "
                    f"and cannot reach it on {listing(foreign)}."
                )
                effect, summary = RouteEffect.UNRELIABLE, "ambiguous network"
            certain = proxy.settings is not None or len(candidates) == 1
            problems.append(
                problem(
                    FaultCause.PROXY_NETWORK,
                    backend,
                    summary,
                    message,
                    only,
                    fix=fix,
                    effect=effect,
                    certain=certain,
                    item=proxy.name,
                )
            )
        return candidates


def _dropped(source: LabelSource, router: str, summary: str, why: str) -> RouteProblem:
    message = f"The router {router} on {source.owner.name} {why}."
    return problem(FaultCause.INVALID_LABELS, source.owner, summary, message, item=router)


def _relabel(source: LabelSource, router: str, option: str, value: str) -> Fix:
    """Returns the docker command that sets one option of a Traefik router, by changing the option's label.

    Returns no fix if no safe command exists.

    A catch-all router matches every request, so fixing it could divert requests from other routers. The command
    therefore gives a catch-all router priority 1. If the router's labels set a higher priority, no command is offered.
    """
    if not value or not source.swarm:
        return NO_FIX
    changed = {option: value}
    options = source.routers.get(router, {}) | changed
    if is_catch_all(options.get("rule", "")):
        if _priority(options) > 1:
            return NO_FIX
        if not _priority(options):
            changed["priority"] = "1"
    return source.owner.relabel({f"traefik.http.routers.{router}.{key}": one for key, one in changed.items()})


def _has_tls(options: Mapping[str, str]) -> bool:
    return is_enabled(options, "tls")


def _priority(options: Mapping[str, str]) -> int:
    """Returns the priority that a router's labels set; 0 if they set none."""
    return int(value) if re.fullmatch(r"-?[1-9]\d{0,18}", value := options.get("priority", "")) else 0


def _number(text: str) -> int:
    return int(text) if re.fullmatch(r"[0-9]{1,5}", text) and int(text) < 65536 else 0
