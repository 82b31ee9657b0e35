"""Completion of docker commands that change something."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from types import MappingProxyType

from backends import quoting
from backends.change.candidates import (
    Candidate,
    CompletionContext,
    candidates,
    choices,
    new_network,
    path_candidates,
    preferences,
    removable,
    service_networks,
)
from backends.change.cli.flag_error import FlagError
from backends.change.cli.flags import Flag, Source
from backends.change.cli.pflags import Parsed, begun_flags
from backends.change.cli.surroundings import newer
from backends.change.cli.value_types import ULIMIT_NAMES
from backends.change.cli.words import Word, line_words
from backends.change.line import docker_words
from backends.change.service.mounts import MOUNT_KEYS, MOUNT_TYPES
from backends.change.service.references import NETWORK
from backends.change.verbs import NOUNS, AnyVerb, verb_named, verbs_of
from backends.model import Node, Service, Snapshot


@dataclass(frozen=True, slots=True)
class Completion:
    """Candidates for the text between ``start`` and ``end`` of the line: whole words, quoted for the shell. A candidate
    that is not ``more`` is followed by a blank."""

    start: int
    end: int
    candidates: tuple[Candidate, ...] = ()
    flag: str = ""
    """The flag whose value it is."""
    source: Source = Source.NONE
    """Source of the candidates."""
    typed: str = ""
    """The part of the value typed so far."""


#: Keys of long values, by flag type, with what may stand behind them.
_FIELDS: Mapping[str, Mapping[str, tuple[str, ...] | Source]] = MappingProxyType(
    {
        "mount": {
            **dict.fromkeys(MOUNT_KEYS, ()),
            "source": Source.VOLUME,
            "readonly": ("true", "false"),
            "bind-propagation": ("rprivate", "private", "rshared", "shared", "rslave", "slave"),
            "bind-recursive": ("enabled", "disabled", "writable", "readonly"),
            "bind-create-src": ("true", "false"),
            "volume-nocopy": ("true", "false"),
        },
        "port": {"published": (), "target": (), "protocol": ("tcp", "udp", "sctp"), "mode": ("ingress", "host")},
        "network": {"name": Source.NETWORK, "alias": (), "driver-opt": ()},
        "secret": {"source": Source.SECRET, "target": (), "uid": (), "gid": (), "mode": ()},
        "config": {"source": Source.CONFIG, "target": (), "uid": (), "gid": (), "mode": ()},
    }
)


def complete(text: str, cursor: int, known: CompletionContext) -> Completion:
    """Completes the word at the cursor; text behind it is left alone. Empty where nothing is known."""
    head = text[:cursor]
    words = _words(head)
    if words is None:
        return Completion(cursor, cursor)
    typed = words[-1] if words and words[-1].end >= len(head) else Word("", cursor, cursor)
    before = words[:-1] if typed.text or typed.start < cursor else words
    rest = docker_words(before)
    if isinstance(rest, FlagError):
        return Completion(cursor, cursor)
    subject = _subject([word.text for word in _words(text) or ()], known.snapshot)
    found = _at(rest, typed.text, replace(known, subject=subject))
    return replace(found, start=typed.start, end=cursor)


def _subject(words: Sequence[str], snapshot: Snapshot) -> Service | Node | None:
    """Finds the service or node of a line: it stands at its end."""
    things: Iterable[Service | Node] = (snapshot.services if "service" in words[:3] else snapshot.nodes).values()
    return next((thing for thing in things if thing.name in words[2:] or thing.id in words[2:]), None)


def _words(head: str) -> tuple[Word, ...] | None:
    """Words of the line so far; a quote that is open is closed."""
    for closing in ("", "'", '"'):
        words = line_words(head + closing)
        if not isinstance(words, FlagError):
            return words
    return None


def _at(before: tuple[Word, ...], typed: str, known: CompletionContext) -> Completion:
    if not before:
        return _completion(typed, map(Candidate, NOUNS))
    if len(before) == 1:
        verbs = verbs_of(before[0].text).items()
        return _completion(typed, (Candidate(name, verb.arguments) for name, verb in verbs if name == verb.words[1]))
    verb = verb_named(*(word.text for word in before[:2]))
    if verb is None:
        return Completion(0, 0)
    where = begun_flags(before[2:], verb.table, interspersed=verb.interspersed)
    if where.awaiting is not None:
        return _value(where.awaiting, "", typed, known)
    if not where.ended and typed.startswith("-"):
        name, equals, value = typed[2:].partition("=")
        flag = verb.table.get(name) if typed.startswith("--") else None
        if equals:
            return _value(flag, f"--{name}=", value, known) if flag is not None else Completion(0, 0)
        return _completion(typed, _flags(verb, where.given, known))
    return _argument(verb, where, typed, known)


def _flags(verb: AnyVerb, given: Container[str], known: CompletionContext) -> Iterator[Candidate]:
    """Flags that may still be given and that the engine has."""
    for flag in verb.table.values():
        if (flag.repeatable or flag.name not in given) and not newer(flag.since, known.api_version):
            yield Candidate(f"--{flag.name}", flag.help)


def _argument(verb: AnyVerb, where: Parsed, typed: str, known: CompletionContext) -> Completion:
    arguments = tuple(word.text for word in where.arguments)
    number = len(arguments)
    if verb.most is not None and number >= verb.most:
        return _completion(typed, () if where.ended else _flags(verb, where.given, known))
    source = verb.sources[min(number, len(verb.sources) - 1)] if verb.sources else Source.NONE
    if verb.name == "stack deploy" and not typed:
        return Completion(0, 0)  # the first name would put a new file onto a stack that nobody named
    if source is Source.CHOICES:
        found: Iterable[Candidate] = map(Candidate, verb.arguments.strip("()").split("|"))
    else:
        # Each name once: ``service rm web web`` is nothing that is meant.
        used = {argument.partition("=")[0] for argument in arguments} if verb.most is None else set()
        some = path_candidates(typed, known) if source is Source.FILE else candidates(source, known)
        snapshot = known.snapshot
        found = (c for c in some if c.text not in used and verb.suits(c.text, arguments, snapshot))
    if "=" in verb.arguments:
        found = (Candidate(f"{c.text}=", _replicas(c.text, known) or c.detail, more=True) for c in found)
    return replace(_completion(typed, found, source), source=source, typed=typed)


def _replicas(name: str, known: CompletionContext) -> str:
    service = next((s for s in known.snapshot.services.values() if s.name == name), None)
    return f"now {service.replicas}" if service is not None and service.replicas is not None else ""


def _value(flag: Flag, ahead: str, typed: str, known: CompletionContext) -> Completion:
    """Completes a flag's value; ``ahead`` is the part of the word before it: ``--network=``."""
    _, part, _, source, _ = _of_value(flag, typed, known)
    found = ((c, ahead + c.text) for c in value_candidates(flag, typed, known))
    quoted = ((c, text, quoting.quote(text)) for c, text in found)
    whole = tuple(replace(c, text=word) for c, text, word in quoted if not c.makes or word == text)
    return Completion(0, 0, whole, flag.name, source, part)


def _of_value(flag: Flag, typed: str, known: CompletionContext) -> tuple[str, str, Iterable[Candidate], Source, bool]:
    """(finished part of the value, typed text of its last part, candidates for that, their source, whether more
    follows)."""
    keys = _FIELDS.get(flag.type.name)
    done, comma, field = typed.rpartition(",")
    key, equals, value = field.partition("=")
    if keys is not None and (comma or equals):
        ahead = f"{done}{comma}"
        if not equals:
            rest = (k for k in keys if f",{k}=" not in f",{done}")
            return ahead, field, tuple(Candidate(f"{k}=", more=True) for k in rest), Source.NONE, False
        behind = _mount_types(flag) if (flag.type.name, key) == ("mount", "type") else keys.get(key.lower(), ())
        if behind is Source.VOLUME and "type=volume" not in done and "type=" in done:
            behind = Source.FILE if "type=bind" in done else ()
        of = behind if isinstance(behind, Source) else Source.NONE
        among = tuple(map(Candidate, behind)) if isinstance(behind, tuple) else _of_source(flag, of, value, known)
        return f"{ahead}{key}=", value, among, of, True
    return "", typed, _plain(flag, typed, known), flag.source, False


def value_candidates(flag: Flag, typed: str, known: CompletionContext) -> tuple[Candidate, ...]:
    """Completes a flag's value in a form field: whole values, nothing quoted."""
    ahead, rest, among, source, more = _of_value(flag, typed, known)
    found = tuple(Candidate(ahead + c.text, c.detail, c.more or more) for c in _fitting(rest, among, source))
    return (*found, *_made(flag, ahead, rest, source, known))


def _made(flag: Flag, ahead: str, typed: str, source: Source, known: CompletionContext) -> Iterator[Candidate]:
    """Offers to create the network that is typed, below the existing ones."""
    if flag.type is NETWORK and source is Source.NETWORK and not flag.name.endswith("-rm"):
        for one in new_network(typed, known):
            yield replace(one, text=ahead + one.text)


def _mount_types(flag: Flag) -> tuple[str, ...]:
    """Only a container can mount an image; a service's flag is the one with a part of the spec."""
    return MOUNT_TYPES if flag.part is not None else (*MOUNT_TYPES, "image")


def _plain(flag: Flag, typed: str, known: CompletionContext) -> Iterable[Candidate]:
    if flag.choices or flag.is_bool:
        return choices(flag)
    if flag.name.endswith("-rm"):
        return removable(flag.name.removesuffix("-rm"), known.subject, known) if known.subject is not None else ()
    if flag.name.startswith("placement-pref"):
        return preferences(known)
    if flag.type.name == "mount":
        return (Candidate(f"type={kind},", more=True) for kind in _mount_types(flag))
    if flag.type.name == "ulimit":
        return (Candidate(f"{name}=", more=True) for name in ULIMIT_NAMES)
    return _of_source(flag, flag.source, typed, known)


def _of_source(flag: Flag, source: Source, typed: str, known: CompletionContext) -> Iterable[Candidate]:
    if source is Source.FILE:
        # The source of a bind mount is a path of the machine on which the task runs.
        return path_candidates(typed, known) if known.here or flag.type.name != "mount" else ()
    return service_networks(known) if flag.type is NETWORK else candidates(source, known)


def _completion(typed: str, among: Iterable[Candidate], source: Source = Source.NONE) -> Completion:
    """Candidates that begin with the typed text, then those that contain it."""
    fitting = _fitting(typed, among, source)
    return Completion(0, 0, tuple(replace(c, text=quoting.quote(c.text)) for c in fitting))


def _fitting(typed: str, among: Iterable[Candidate], source: Source = Source.NONE) -> list[Candidate]:
    """Paths fit already, also where their begin is written out (``~/``)."""
    if source is Source.FILE:
        return list(among)
    wanted = typed.lower()
    return sorted((c for c in among if wanted in c.text.lower()), key=lambda c: not c.text.lower().startswith(wanted))
