"""Completion candidates for flag values and arguments, such as the names of images, networks and nodes.

Does no I/O: file paths (``Source.FILE``) come from a function that the caller supplies.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from types import MappingProxyType

from backends.change.check_values import CAPABILITIES, SIGNALS
from backends.change.cli.file_types import YamlFileType
from backends.change.cli.flags import Flag, Source
from backends.change.names import check_data_name, find_network
from backends.change.network.check import is_valid_name
from backends.change.network.subnets import free_subnets, pools, used_subnets
from backends.model import EMPTY, Network, Node, Service, Snapshot
from backends.model.ip_routes import SubnetRoute
from backends.state.drivers import DRIVERS
from backends.util.wording import plural

#: A function that takes a typed prefix and a type of file, and returns (path, description) for each
#: matching local path. ``None`` allows all files. Directories end with a slash.
PathLister = Callable[[str, YamlFileType | None], Sequence[tuple[str, str]]]


@dataclass(frozen=True, slots=True)
class Candidate:
    """A completion candidate. Names come straight from the engines, so treat them as untrusted text."""

    text: str
    detail: str = ""
    more: bool = False
    """True if the candidate is only the start of a value, such as ``spread=``, and the user must type the rest."""
    creates: str = ""
    """If not empty, choosing this candidate creates an object with this name. ``text`` ends with the same name."""


@dataclass(frozen=True, slots=True)
class CompletionContext:
    snapshot: Snapshot = EMPTY
    environ: Mapping[str, str] = field(default_factory=dict, repr=False)
    addresses: Sequence[tuple[str, str]] = ()
    """(address, interface) pairs of the engine's host."""
    routes: Sequence[SubnetRoute] = ()
    api_version: str = ""
    paths: PathLister = lambda typed, file_type: ()
    subject: Service | Node | None = None
    """The service or node named in the command. For example, ``--env-rm`` offers the variables of this service."""
    is_local: bool = False
    """True if the engine runs on this machine, so bind mount sources are local paths."""


def candidates(source: Source, context: CompletionContext) -> tuple[Candidate, ...]:
    """Returns all completion candidates for a kind of value, such as image names, in display order."""
    provider = _SOURCES.get(source)
    return tuple(provider(context)) if provider is not None else ()


def path_candidates(
    typed: str, context: CompletionContext, file_type: YamlFileType | None = None
) -> tuple[Candidate, ...]:
    """Returns the file paths that complete ``typed``. After a directory is chosen, completion continues in it."""
    return tuple(Candidate(path, what, more=path.endswith("/")) for path, what in context.paths(typed, file_type))


def choices(flag: Flag) -> tuple[Candidate, ...]:
    values = flag.choices or (("true", "false") if flag.is_bool else ())
    return tuple(Candidate(text, "default" if text == flag.default else "") for text in values)


def _sorted(details: Mapping[str, str]) -> Iterator[Candidate]:
    return (Candidate(name, detail) for name, detail in sorted(details.items()) if name)


def _images(context: CompletionContext) -> Iterator[Candidate]:
    nodes: Counter[str] = Counter()
    for image in context.snapshot.images.values():
        nodes.update(tag for tag in set(image.tags) if tag != "<none>:<none>")
    used = {service.image.partition("@")[0] for service in context.snapshot.services.values()}
    details = {tag: f"on {plural(count, 'node')}" for tag, count in nodes.items()}
    return _sorted({image: "used by a service" for image in used if image} | details)


def _networks(context: CompletionContext) -> Iterator[Candidate]:
    """Yields network names for tab completion: swarm-scoped networks and those of the connected engine.

    The ingress network is left out.
    """
    snapshot = context.snapshot
    visible = (n for n in snapshot.networks.values() if n.is_swarm or n.node_id in ("", snapshot.node_id))
    return _sorted({n.name: _network(n) for n in visible if not n.ingress})


def service_networks(context: CompletionContext) -> Iterator[Candidate]:
    """Returns completion candidates for a service's network: ``host``, and all swarm networks except ingress."""
    networks = context.snapshot.networks.values()
    return _sorted({n.name: _network(n) for n in networks if (n.is_swarm and not n.ingress) or n.name == "host"})


def new_network(typed: str, context: CompletionContext) -> tuple[Candidate, ...]:
    """Returns a completion candidate that creates a new overlay network with the name that the user has typed.

    Returns no candidate if that name is invalid or taken, or if dnet-tui is not connected to a manager.
    """
    snapshot = context.snapshot
    if not snapshot.is_manager or not is_valid_name(typed) or find_network(snapshot, typed) is not None:
        return ()
    return (Candidate(typed, "new overlay network", creates=typed),)


def new_data(source: Source, typed: str, context: CompletionContext) -> tuple[Candidate, ...]:
    """Returns a candidate that creates the secret or config that ``typed`` ends with, if it does not exist."""
    if source not in (Source.SECRET, Source.CONFIG):
        return ()
    key, _, name = typed.rpartition(",")[2].rpartition("=")
    if key not in ("source", "src") and name != typed:
        return ()
    if not name or any(check_data_name(name, "")) or any(name == known.text for known in candidates(source, context)):
        return ()
    return (Candidate(typed, f"new {source}", creates=name),)


def _network(network: Network) -> str:
    subnets = ", ".join(network.subnets)
    return f"{network.driver} {subnets}".strip()


def _services(context: CompletionContext) -> Iterator[Candidate]:
    return _sorted({s.name: s.image.partition("@")[0] for s in context.snapshot.services.values()})


def _containers(context: CompletionContext) -> Iterator[Candidate]:
    snapshot = context.snapshot
    visible = (c for c in snapshot.containers.values() if c.node_id in ("", snapshot.node_id))
    return _sorted({c.name: c.state for c in visible})


def _nodes(context: CompletionContext) -> Iterator[Candidate]:
    """Returns completions for a node argument: each node's host name, or its ID if the name is not unique."""
    nodes = context.snapshot.nodes.values()
    names = Counter(node.hostname for node in nodes)
    return _sorted(
        {
            node.hostname if names[node.hostname] == 1 else node.id: f"{node.role}, {node.state}, {node.availability}"
            for node in nodes
        }
    )


def _constraints(context: CompletionContext) -> Iterator[Candidate]:
    """Yields constraints such as ``node.labels.zone==a``, with the number of matching nodes.

    Values are compared case-insensitively, as the scheduler does.
    """
    nodes = context.snapshot.nodes
    texts: dict[str, None] = {}
    count: Counter[tuple[str, str]] = Counter()

    def add(key: str, value: str) -> None:
        if value:
            texts[f"{key}=={value}"] = None
            count[key, value.casefold()] += 1

    for node in nodes.values():
        for kind, labels in (("node", node.labels), ("engine", node.engine_labels)):
            for key, value in labels.items():
                add(f"{kind}.labels.{key}", value)
    for key in ("hostname", "role", "platform.os", "platform.arch"):
        attribute = {"platform.os": "os", "platform.arch": "architecture"}.get(key, key)
        for node in nodes.values():
            add(f"node.{key}", getattr(node, attribute))
    for text in texts:
        key, _, value = text.partition("==")
        yield Candidate(text, f"matches {count[key, value.casefold()]} of {len(nodes)} nodes")


def preferences(context: CompletionContext) -> Iterator[Candidate]:
    """Returns completion candidates for ``--placement-pref``, such as ``spread=node.labels.zone``."""
    values: dict[str, set[str]] = {}
    for node in context.snapshot.nodes.values():
        for kind, labels in (("node", node.labels), ("engine", node.engine_labels)):
            for key, value in labels.items():
                values.setdefault(f"{kind}.labels.{key}", set()).add(value)
    return (Candidate(f"spread={key}", plural(len(values[key]), "value")) for key in sorted(values))


def _volumes(context: CompletionContext) -> Iterator[Candidate]:
    nodes_by_volume: dict[str, set[str]] = {}
    for volume in context.snapshot.volumes.values():
        node = context.snapshot.nodes.get(volume.node_id)
        nodes_by_volume.setdefault(volume.name, set()).add(node.name if node is not None else "")
    return _sorted({name: f"on {', '.join(sorted(on))}" if any(on) else "" for name, on in nodes_by_volume.items()})


def _plugins(
    kind: str, described: Mapping[str, str] = MappingProxyType({})
) -> Callable[[CompletionContext], Iterator[Candidate]]:
    def provider(context: CompletionContext) -> Iterator[Candidate]:
        nodes = list(context.snapshot.nodes.values())
        have = Counter(p.name for n in nodes for p in n.plugins if p.type.lower() == kind)
        return _sorted(
            {
                name: described.get(name) or ("" if have[name] == len(nodes) else f"on {plural(have[name], 'node')}")
                for name in have or described
                if name not in ("null", "host", "none") or kind == "log"
            }
        )

    return provider


def _subnets(context: CompletionContext) -> Iterator[Candidate]:
    used = used_subnets(context.snapshot, context.routes)
    for overlay, detail in ((True, "free overlay subnet"), (False, "free bridge subnet")):
        for subnet in free_subnets(used, pools(context.snapshot, overlay), 3):
            yield Candidate(subnet, detail)


def removable(name: str, subject: Service | Node, context: CompletionContext) -> tuple[Candidate, ...]:
    """Returns the values that ``--<name>-rm``, such as ``--env-rm``, can remove from a service or node."""
    return tuple(Candidate(text, detail) for text, detail in _removable(name, subject, context) if text)


def _removable(name: str, subject: Service | Node, context: CompletionContext) -> Iterable[tuple[str, str]]:
    if name == "label":
        return subject.labels.items()
    if isinstance(subject, Node):
        return ()
    networks = context.snapshot.networks
    values: Mapping[str, Iterable[tuple[str, str]]] = {
        "container-label": subject.container_labels.items(),
        "env": ((text.partition("=")[0], "") for text in subject.env),
        "publish": ((str(p.target), f"published as {p.published}/{p.protocol}") for p in subject.ports),
        "mount": ((m.target, f"{m.type} {m.source}".strip()) for m in subject.mounts),
        "network": (
            (networks[n.target].name if n.target in networks else n.target, ", ".join(n.aliases))
            for n in subject.networks
        ),
        "config": subject.configs,
        "secret": subject.secrets,
        "constraint": ((text, "") for text in subject.constraints),
        "placement-pref": (
            (text if text.startswith("spread=") else f"spread={text}", "") for text in subject.preferences
        ),
    }
    return values.get(name, ())


def _fixed(words: Iterable[str]) -> Callable[[CompletionContext], Iterator[Candidate]]:
    fixed = tuple(map(Candidate, words))
    return lambda _: iter(fixed)


_SOURCES: Mapping[Source, Callable[[CompletionContext], Iterator[Candidate]]] = MappingProxyType(
    {
        Source.IMAGE: _images,
        Source.NETWORK: _networks,
        Source.SERVICE: _services,
        Source.CONTAINER: _containers,
        Source.NODE: _nodes,
        Source.NODE_LABEL: _constraints,
        Source.SECRET: lambda known: _sorted({s.name: "secret" for s in known.snapshot.secrets.values()}),
        Source.CONFIG: lambda known: _sorted({c.name: "config" for c in known.snapshot.configs.values()}),
        Source.VOLUME: _volumes,
        Source.STACK: lambda known: _sorted(dict.fromkeys(known.snapshot.stacks, "stack")),
        Source.NETWORK_DRIVER: _plugins("network", DRIVERS),
        Source.LOG_DRIVER: _plugins("log"),
        Source.CAPABILITY: _fixed(("ALL", *(f"CAP_{name}" for name in CAPABILITIES))),
        Source.SIGNAL: _fixed(f"SIG{name}" for name in SIGNALS),
        Source.ADDRESS: lambda known: (Candidate(address, interface) for address, interface in known.addresses),
        Source.SUBNET: _subnets,
        Source.ENVIRONMENT: lambda known: (Candidate(name, "value from your shell") for name in sorted(known.environ)),
    }
)
