"""Finds references to other services and hosts in a service's environment, command and labels."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from backends.model import Service, Snapshot, Value
from backends.state.grouping import Memo


class MentionedHost(Value, frozen=True, kw_only=True):
    """A host name that appears in a service's environment, command or labels."""

    name: str
    variable: str
    """Where the host name was found: the name of an environment variable or label, or ``its command``.

    The value is not stored, because it may contain a password.
    """
    port: int = 0
    """The port after the host name, such as 5432 in ``db:5432``; 0 if there is none."""
    certain: bool = True
    """True if the context, such as a URL or a port, shows that this is a host name; false for a bare word."""


class Mention(Value, frozen=True, kw_only=True):
    """A reference from one service's spec to another service, such as ``DB_HOST=db``.

    The ``service`` field is the service that is referred to, here ``db``.
    """

    service: Service
    host: MentionedHost


#: Matches the hosts in values such as ``shop_redis:6379``, ``postgres://user@db/shop``, ``kafka1,kafka2``,
#: ``user@tcp(db:3306)`` and ``host=db port=5432``. It skips user names (before ``@``) and paths.
_HOST = re.compile(
    r"""(?:(?P<url>//|@)|(?:^|[,;\s"'(\[?&])(?:(?P<key>[\w.-]+)=)?)"""
    r"""(?P<host>[A-Za-z0-9][\w.-]*)(?::(?P<port>\d+)(?!\w)|(?=$|[/,;\s"')\]?&]))(?![^/\s,]*@)"""
)
_WORD = re.compile(r"[A-Z]?[a-z]+|[A-Z]+")
#: Suffixes of variable names whose value is a host, and of those whose value is not.
_HOSTS = re.compile("host|hosts|hostname|server|servers|addr|address|endpoint|upstream|url|uri")
_OTHERS = re.compile(
    "user|username|password|name|db|dbname|database|schema|role|env|environment|mode|type|kind|driver|dialect|engine"
    "|connection|level|tag|version|stack|project|namespace"
)
#: Labels that Docker or a reverse proxy reads. The labelled service does not connect to the hosts in them.
_FOREIGN_LABEL = re.compile(r"com\.docker\.|com\.df\.|traefik\.|caddy(_\d+)?(\.|$)", re.IGNORECASE)


def hosts(service: Service) -> Iterator[MentionedHost]:
    """Yields the host names that a service's environment, command and labels suggest it connects to.

    In the command and labels, only clear addresses such as ``db:5432`` count, not a plain word such as ``db``.
    """
    for pair in service.env:
        variable, _, value = pair.partition("=")
        if variable != "HOSTNAME":  # that is the container's own name
            yield from _hosts(variable, value)
    texts = [("its command", " ".join((*service.command, *service.args)))]
    texts += [(name, text) for name, text in service.labels.items() if not _FOREIGN_LABEL.match(name)]
    for where, text in texts:
        yield from (host for host in _hosts(where, text) if host.certain)


def _hosts(variable: str, value: str) -> Iterator[MentionedHost]:
    for match in _HOST.finditer(value):
        words = _WORD.findall(match["key"] or variable)
        last = words[-1].lower() if words else ""
        sure = bool(match["url"] or match["port"] or _HOSTS.fullmatch(last))
        if sure or not _OTHERS.fullmatch(last) or words in (["DB"], ["DATABASE"]):
            yield MentionedHost(name=match["host"], variable=variable, port=int(match["port"] or 0), certain=sure)


def mentioned(service: Service, snapshot: Snapshot) -> tuple[Mention, ...]:
    """Returns the other services that ``service`` names in its environment, command or labels, each once.

    For example, ``DB_HOST=db`` names the service ``db``. Another service's network alias counts too, if both services
    are on that network or in the same stack.
    """
    mentions: dict[str, Mention] = {}
    for host in hosts(service):
        for other in resolve_host(host.name, service, snapshot):
            if other.id != service.id:
                mentions.setdefault(other.id, Mention(service=other, host=host))
    return tuple(mentions.values())


def resolve_host(host: str, caller: Service, snapshot: Snapshot) -> tuple[Service, ...]:
    """Returns the services that ``host`` refers to, such as ``db`` in ``DB_HOST=db``.

    ``caller`` is the service that uses this host name. Services on its networks are tried first, then those in its
    stack, then all services. Several can match, because services can share a network alias.
    """
    names = _NAMES.get(snapshot, (snapshot.services,), lambda: _names(snapshot.services.values()))
    host = host.lower().removeprefix("tasks.")
    on_shared_network = [service for network in caller.networks for service in names.get((network.target, host), ())]
    services = on_shared_network or names.get((f"stack {caller.stack}", host)) or names.get(("", host), [])
    return tuple({service.id: service for service in services}.values())


def _names(services: Iterable[Service]) -> dict[tuple[str, str], list[Service]]:
    """Builds an index of services by the host names that they can be reached under.

    Each key is a (scope, host name) pair. For example, ``("stack shop", "db")`` maps to the service ``shop_db``. The
    scope can also be a network ID, or ``""`` for the whole swarm.
    """
    index: dict[tuple[str, str], list[Service]] = {}
    for service in services:
        keys = {("", service.name)}
        if service.stack:
            keys.add((f"stack {service.stack}", service.name.removeprefix(f"{service.stack}_")))
        for network in service.networks:
            for name in (service.name, *network.aliases):
                keys |= {(network.target, name), (f"stack {service.stack}", name)}
        for scope, name in keys:
            index.setdefault((scope, name.lower()), []).append(service)
    return index


_NAMES: Memo[dict[tuple[str, str], list[Service]]] = Memo()
