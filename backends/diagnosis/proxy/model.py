"""Types that describe reverse proxies and their routes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from typing import Any

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault
from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.proxy.patterns import search
from backends.diagnosis.proxy.rules import RoutedRequest, RouterRule
from backends.model import Container, Key, Kind, Network, Service, Snapshot
from backends.state.projects import service_of
from backends.state.relations import relations
from backends.util.redaction import redacted_text

TRAEFIK, CADDY, NGINX = "Traefik", "Caddy", "nginx"
#: No command line can have this character.
PORT_SLOT = "\0"
#: The TCP ports on which each service or container listens, by its ID. A port is false if bound only to loopback.
Listeners = Mapping[str, Mapping[int, bool]]


@dataclass(frozen=True, slots=True)
class Workload:
    """A service or a standalone container. As the owner of routes, also a file: see ``file_owner``."""

    key: Key
    name: str
    labels: Mapping[str, str]
    container_labels: Mapping[str, str]
    networks: tuple[Network, ...]
    """The attached networks. Includes ``ingress``, which a proxy may select although it cannot connect over it."""
    running: bool
    node_ids: frozenset[str]
    """The IDs of the nodes that run this service or container; empty if the service's tasks are not loaded."""
    ports: tuple[int, ...]
    """The ports inside the container that are published or exposed."""
    dns_names: frozenset[str] = frozenset()
    """Its name and its known aliases, in lower case."""

    @property
    def is_service(self) -> bool:
        return self.key.kind is Kind.SERVICE

    @property
    def on_host_network(self) -> bool:
        return any(network.name == "host" for network in self.networks)

    def update(self, *options: str, effect: FixEffect = FixEffect.REPLACE_TASKS) -> Fix:
        """Returns a ``docker service update`` command with ``options``.

        Returns no fix for a standalone container, or if the command would reveal a secret.
        """
        if not self.is_service or not options or any(redacted_text(one, is_argument=True) != one for one in options):
            return NO_FIX
        return Fix.of(effect, "docker service update", *options, self.name)

    def relabel(self, add: Mapping[str, str], remove: Iterable[str] = ()) -> Fix:
        """Returns the ``docker service update`` command that adds and removes labels.

        If an existing key differs from an added key only in upper or lower case, the existing key is updated.
        """
        removed = list(remove)
        spelled = {key.lower(): key for key in self.labels if key not in removed}
        options = [word for key in removed for word in ("--label-rm", key)]
        for key, value in add.items():
            options += ["--label-add", f"{spelled.get(key.lower(), key)}={value}"]
        fix = self.update(*options, effect=FixEffect.SWARM)
        return fix and replace(fix, labels=tuple(add.items()))


def workload_of(snapshot: Snapshot, item: Service | Container) -> Workload:
    index = relations(snapshot)
    if isinstance(item, Service):
        nodes = frozenset(task.node_id for task in index.tasks_of(item.id) if task.state == "running")
        running = bool(item.running or nodes or not item.has_counts)
        ports = tuple(port.target for port in item.ports if port.protocol == "tcp")
        networks = index.networks_of(item)
        names = _lowered(item.name, *(alias for network in item.networks for alias in network.aliases))
        return Workload(item.key, item.name, item.labels, item.container_labels, networks, running, nodes, ports, names)
    networks = tuple(filter(None, (index.network(one.network_id or one.network) for one in item.networks)))
    nodes, ports = frozenset({item.node_id}), tuple(port.container_port for port in item.ports)
    names = _lowered(item.name, service_of(item), *(alias for network in item.networks for alias in network.aliases))
    return Workload(item.key, item.name, {}, item.labels, networks, item.state == "running", nodes, ports, names)


def _lowered(*names: str) -> frozenset[str]:
    return frozenset(name.lower() for name in names)


def services_and_containers(snapshot: Snapshot) -> Iterator[Service | Container]:
    """Yields the services and running standalone containers. Any of them may be a proxy or have proxy labels."""
    yield from (service for service in snapshot.services.values() if not service.is_one_off)
    yield from (one for one in snapshot.containers.values() if not one.service_id and one.state == "running")


@dataclass(frozen=True, slots=True)
class ReverseProxy:
    """A reverse proxy that is configured by labels or files."""

    kind: str
    workload: Workload
    version: tuple[int, ...] = ()
    """The proxy's version, such as ``(3, 1)``, from its image tag or settings; may be partial or empty."""
    settings: Mapping[str, str] | None = None
    """The static configuration with lower-case, dotted keys; ``None`` if it was not read."""
    files: tuple[str, ...] = ()
    """Paths in the proxy's container where its static configuration file may be."""
    arguments: tuple[str, ...] = ()
    """The service's arguments, if they hold the static configuration."""
    controller: Workload | None = None
    """The separate caddy-docker-proxy controller that reads the labels, if this proxy runs in ``server`` mode."""
    spelling: Mapping[str, str] = field(default_factory=dict)
    """Maps the lower-case name of each Traefik entry point to its real name, which routers must match exactly."""
    route_files: Mapping[str, Any] | None = None
    """The parsed files that define routes, by path; ``None`` if they were not looked for."""
    unread: tuple[str, ...] = ()
    """Why some of its files are missing or incomplete, as clauses."""
    rejected: tuple[str, ...] = ()
    """Why it loads none of its files. It then serves what it last loaded, or nothing since its start."""

    @property
    def name(self) -> str:
        return self.workload.name

    def shared_networks(self, other: Workload) -> list[Network]:
        """Returns the networks on which the proxy can connect to ``other``."""
        own = {one.id for one in self.workload.networks if not one.ingress}
        return [one for one in other.networks if one.id in own]


def file_owner(proxy: ReverseProxy, path: str) -> Workload:
    """Stands for a proxy's file where routes need an owner. No docker command changes it."""
    key = Key(Kind.CONFIG, f"{proxy.workload.key.id}:{path}")
    return Workload(key, path, {}, {}, (), True, proxy.workload.node_ids, ())


class RouteEffect(Enum):
    """How a configuration problem affects the requests for a reverse proxy route."""

    IGNORED = auto()
    UNREACHABLE = auto()
    UNRELIABLE = auto()
    """A request works only if the proxy happens to pick the right network or service."""
    OUTRANKED = auto()
    """The route exists, but another route with a higher priority receives its requests."""


@dataclass(frozen=True, slots=True)
class RouteProblem:
    fault: NetworkFault
    effect: RouteEffect
    summary: str
    """A short label for table cells, such as ``wrong port``."""
    certain: bool = True
    """False if the configuration may be intentional. The problem is then blamed only if a request actually fails."""
    rival: Key | None = None
    """The other service or container that receives requests meant for this route."""


def problem(
    cause: FaultCause,
    owner: Workload,
    summary: str,
    message: str,
    *evidence: str,
    fix: Fix = NO_FIX,
    effect: RouteEffect = RouteEffect.IGNORED,
    certain: bool = True,
    rival: Workload | None = None,
    item: str = "",
    scope: Iterable[str] = (),
) -> RouteProblem:
    fault = NetworkFault(
        cause,
        message,
        FaultLocation(target=owner.name),
        fix,
        tuple(filter(None, evidence)),
        item=item,
        scope=tuple(sorted(scope)),
    )
    return RouteProblem(fault, effect, summary, certain, rival.key if rival is not None else None)


@dataclass(frozen=True, slots=True)
class ProxyRoute:
    """A Traefik router, a Caddy ``reverse_proxy`` directive or an nginx location, whether or not it works."""

    proxy: ReverseProxy
    owner: Workload
    """The service or container whose labels define the route, or the file that does."""
    name: str
    rule_text: str
    rule: RouterRule | None
    """The parsed form of ``rule_text``; ``None`` if it cannot be parsed."""
    priority: int = 0
    bindings: tuple[tuple[int, bool], ...] = ()
    """(port in the proxy's container, uses TLS) for each entry point of the route. The port is 0 if it is unknown."""
    backend: Workload | None = None
    """The service or container that requests are forwarded to; ``None`` for other targets, named in ``upstream``."""
    upstream: str = ""
    port: int = 0
    port_label: tuple[str, str] = ("", "")
    """The label that sets the port, and its value with ``PORT_SLOT`` in place of the number."""
    scheme: str = "http"
    networks: tuple[Network, ...] = ()
    """The backend's networks, any of which the proxy may choose for its connections."""
    virtual_ip: bool = False
    """True if the proxy connects to the service's virtual IP instead of its tasks."""
    middlewares: tuple[str, ...] = ()
    options: Mapping[str, str] = field(default_factory=dict)
    """The Traefik router's labels, without the prefix ``traefik.http.routers.NAME.`` in their keys."""
    service_options: Mapping[str, str] = field(default_factory=dict)
    """The Traefik service's labels, without the prefix ``traefik.http.services.NAME.`` in their keys."""
    middleware_options: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """The options of each Traefik middleware that the route uses, by name. Only those defined by labels are included.
    """
    problems: tuple[RouteProblem, ...] = ()
    meant: tuple[RouterRule, NetworkFault] | None = None
    """The corrected rule and the mistake, if only some alternatives of the rule can match."""

    def middleware_label(self, *prefixes: str) -> str:
        """Finds a label that configures one of this route's Traefik middlewares, and returns it as ``KEY=VALUE``.

        The label's option name must start with one of the given prefixes, such as ``stripprefix``. The first match is
        returned, or an empty string if no label matches.
        """
        for name, options in self.middleware_options.items():
            for option in (one for one in options if one.startswith(prefixes)):
                return f"traefik.http.middlewares.{name.partition('@')[0]}.{option}={options[option]}"
        return ""

    @property
    def is_from_file(self) -> bool:
        return self.owner.key.kind is Kind.CONFIG

    @property
    def only_redirects(self) -> bool:
        """True if a middleware seems to redirect every request of this route, leaving the backend unused."""
        schemes = {"https" if tls else "http" for _, tls in self.bindings}
        if schemes == {"http"} and any(one.endswith("@file") and "redirect" in one.lower() for one in self.middlewares):
            return True
        urls = [f"{scheme}://{host}{path or '/'}" for scheme in schemes for host, path in self.places]
        for options in self.middleware_options.values():
            scheme, pattern = options.get("redirectscheme.scheme"), options.get("redirectregex.regex")
            if (scheme and scheme not in schemes) or (pattern and all(search(pattern, u) is not False for u in urls)):
                return True
        return False

    def having(self, *effects: RouteEffect) -> RouteProblem | None:
        return next((one for one in self.problems if one.effect in effects), None)

    def matches(self, request: RoutedRequest) -> bool | None:
        """Returns whether this route's rule, such as a host name condition, matches an HTTP request.

        Returns ``None`` if dnet-tui cannot evaluate the rule.
        """
        if self.rule is None:
            return None if request.host in self.rule_text.lower().replace("\\", "") else False
        return self.rule.evaluate(request.satisfies)

    def accepts(self, request: RoutedRequest) -> bool:
        """Returns whether the route applies to the port and protocol of a request."""
        return any(port in (0, request.port) and tls == request.tls for port, tls in self.bindings)

    @property
    def places(self) -> list[tuple[str, str]]:
        """The (host, path) pairs that this route's rule matches.

        An empty host means any host, and an empty path means any path. A regex is prefixed with ``~``.
        """

        def value(matchers: tuple[RouterRule, ...], kind: str) -> str:
            matcher = next((matcher for matcher in matchers if matcher.name.startswith(kind)), None)
            if matcher is None:
                return ""
            text = matcher.arguments[0]
            return f"~{text}" if matcher.name.endswith("Regexp") else text.lower() if kind == "Host" else text

        sets = self.rule.alternatives() if self.rule is not None else [()]
        return list(dict.fromkeys((value(one, "Host"), value(one, "Path")) for one in sets))
