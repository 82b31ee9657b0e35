"""Tab completion for docker commands that change something, such as ``service update``."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from types import MappingProxyType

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
from backends.change.cli.environment import requires_newer_api
from backends.change.cli.flag_error import FlagError
from backends.change.cli.flags import Flag, Source
from backends.change.cli.pflags import Parsed, read_partial_flags
from backends.change.cli.value_types import ULIMIT_NAMES
from backends.change.cli.words import Word, line_words
from backends.change.line import docker_words
from backends.change.service.mounts import MOUNT_KEYS, MOUNT_TYPES, PROPAGATIONS
from backends.change.service.references import NETWORK
from backends.change.verbs import NOUNS, AnyVerb, verb_named, verbs_of
from backends.model import Node, Service, Snapshot
from backends.util import quoting


@dataclass(frozen=True, slots=True)
class Completion:
    """The tab completions for the text between positions ``start`` and ``end`` of a command line.

    Each candidate is a whole argument, shell-quoted. A space is inserted after it unless ``Candidate.more`` is set.
    """

    start: int
    end: int
    candidates: tuple[Candidate, ...] = ()
    flag: str = ""
    """The flag whose value is being completed."""
    source: Source = Source.NONE
    typed: str = ""
    """The part of the value typed so far."""


_SWITCH = ("true", "false")
#: For each flag type that takes ``key=value,key=value``, such as ``--mount``, its keys and their possible values.
_FIELDS: Mapping[str, Mapping[str, tuple[str, ...] | Source]] = MappingProxyType(
    {
        "mount": {
            **dict.fromkeys(MOUNT_KEYS, ()),
            "source": Source.VOLUME,
            "readonly": _SWITCH,
            "bind-propagation": PROPAGATIONS,
            "bind-recursive": ("enabled", "disabled", "writable", "readonly"),
            "bind-create-src": _SWITCH,
            "volume-nocopy": _SWITCH,
        },
        "port": {"published": (), "target": (), "protocol": ("tcp", "udp", "sctp"), "mode": ("ingress", "host")},
        "network": {"name": Source.NETWORK, "alias": (), "driver-opt": ()},
        "secret": {"source": Source.SECRET, "target": (), "uid": (), "gid": (), "mode": ()},
        "config": {"source": Source.CONFIG, "target": (), "uid": (), "gid": (), "mode": ()},
    }
)


def complete(text: str, cursor: int, context: CompletionContext) -> Completion:
    """Completes the word at the cursor, leaving the text after it unchanged."""
    head = text[:cursor]
    words = _words(head)
    if words is None:
        return Completion(cursor, cursor)
    typed = words[-1] if words and words[-1].end >= len(head) else Word("", cursor, cursor)
    before = words[:-1] if typed.text or typed.start < cursor else words
    rest = docker_words(before)
    if isinstance(rest, FlagError):
        return Completion(cursor, cursor)
    subject = _subject([word.text for word in _words(text) or ()], context.snapshot)
    completion = _complete_word(rest, typed.text, replace(context, subject=subject))
    return replace(completion, start=typed.start, end=cursor)


def _subject(words: Sequence[str], snapshot: Snapshot) -> Service | Node | None:
    """Returns the service or node that the command refers to."""
    objects: Iterable[Service | Node] = (snapshot.services if "service" in words[:3] else snapshot.nodes).values()
    return next((obj for obj in objects if obj.name in words[2:] or obj.id in words[2:]), None)


def _words(head: str) -> tuple[Word, ...] | None:
    """Splits the text before the cursor into tokens, tolerating an unterminated quote."""
    for closing in ("", "'", '"'):
        words = line_words(head + closing)
        if not isinstance(words, FlagError):
            return words
    return None


def _complete_word(before: tuple[Word, ...], typed: str, context: CompletionContext) -> Completion:
    if not before:
        return _completion(typed, map(Candidate, NOUNS))
    if len(before) == 1:
        verbs = verbs_of(before[0].text).items()
        return _completion(typed, (Candidate(name, verb.arguments) for name, verb in verbs if name == verb.words[1]))
    verb = verb_named(*(word.text for word in before[:2]))
    if verb is None:
        return Completion(0, 0)
    parsed = read_partial_flags(before[2:], verb.table, interspersed=verb.request.interspersed)
    if parsed.awaiting is not None:
        return _value(parsed.awaiting, "", typed, context)
    if not parsed.ended and typed.startswith("-"):
        name, equals, value = typed[2:].partition("=")
        flag = verb.table.get(name) if typed.startswith("--") else None
        if equals:
            return _value(flag, f"--{name}=", value, context) if flag is not None else Completion(0, 0)
        return _completion(typed, _flags(verb, parsed.values, context))
    return _argument(verb, parsed, typed, context)


def _flags(verb: AnyVerb, given: Container[str], context: CompletionContext) -> Iterator[Candidate]:
    """Yields the flags to offer as completions for the docker subcommand ``verb``.

    ``given`` holds the names of the flags that are already on the command line. Such a flag is offered again only if it
    is repeatable. Flags that the engine does not support are left out.
    """
    for flag in verb.table.values():
        if (flag.repeatable or flag.name not in given) and not requires_newer_api(flag.since, context.api_version):
            yield Candidate(f"--{flag.name}", flag.help)


def _argument(verb: AnyVerb, parsed: Parsed, typed: str, context: CompletionContext) -> Completion:
    arguments = tuple(word.text for word in parsed.arguments)
    number = len(arguments)
    if verb.max_args is not None and number >= verb.max_args:
        return _completion(typed, () if parsed.ended else _flags(verb, parsed.values, context))
    source = verb.source(number)
    if verb.name == "stack deploy" and not typed:
        return Completion(0, 0)  # filling in the first stack's name could deploy the file to the wrong stack
    if source is Source.CHOICES:
        options: Iterable[Candidate] = map(Candidate, verb.arguments.strip("()").split("|"))
    else:
        # Offer each name only once: ``service rm web web`` makes no sense.
        used = {argument.partition("=")[0] for argument in arguments} if verb.max_args is None else set()
        available = path_candidates(typed, context) if source is Source.FILE else candidates(source, context)
        snapshot = context.snapshot
        options = (c for c in available if c.text not in used and verb.accepts_candidate(c.text, arguments, snapshot))
    if "=" in verb.arguments:
        options = (Candidate(f"{c.text}=", _replicas(c.text, context) or c.detail, more=True) for c in options)
    return replace(_completion(typed, options, source), source=source, typed=typed)


def _replicas(name: str, context: CompletionContext) -> str:
    service = next((s for s in context.snapshot.services.values() if s.name == name), None)
    return f"now {service.replicas}" if service is not None and service.replicas is not None else ""


def _value(flag: Flag, prefix: str, typed: str, context: CompletionContext) -> Completion:
    """Completes a flag's value. ``prefix`` is the part of the argument before the value, such as ``--network=``."""
    _, part, _, source, _ = _split_value(flag, typed, context)
    prefixed = ((c, prefix + c.text) for c in value_candidates(flag, typed, context))
    quoted = ((c, text, quoting.quote(text)) for c, text in prefixed)
    whole = tuple(replace(c, text=word) for c, text, word in quoted if not c.creates or word == text)
    return Completion(0, 0, whole, flag.name, source, part)


def _split_value(
    flag: Flag, typed: str, context: CompletionContext
) -> tuple[str, str, Iterable[Candidate], Source, bool]:
    """Returns completions for the last part of a flag value such as ``type=bind,source=/ho``.

    The result is a tuple of:

    - the text to keep (``type=bind,source=``)
    - the text to complete (``/ho``)
    - the suggestions
    - the kind of value expected (``Source.FILE``)
    - whether more comma-separated fields may follow
    """
    keys = _FIELDS.get(flag.type.name)
    done, comma, field = typed.rpartition(",")
    key, equals, value = field.partition("=")
    if keys is not None and (comma or equals):
        prefix = f"{done}{comma}"
        if not equals:
            rest = (k for k in keys if f",{k}=" not in f",{done}")
            names = (Candidate(k) if keys[k] is _SWITCH else Candidate(f"{k}=", more=True) for k in rest)
            return prefix, field, tuple(names), Source.NONE, False
        allowed = _mount_types(flag) if (flag.type.name, key) == ("mount", "type") else keys.get(key.lower(), ())
        if allowed is Source.VOLUME and "type=volume" not in done and "type=" in done:
            allowed = Source.FILE if "type=bind" in done else ()
        source = allowed if isinstance(allowed, Source) else Source.NONE
        options = (
            tuple(map(Candidate, allowed))
            if isinstance(allowed, tuple)
            else _source_candidates(flag, source, value, context)
        )
        return f"{prefix}{key}=", value, options, source, True
    return "", typed, _plain(flag, typed, context), flag.source, False


def value_candidates(flag: Flag, typed: str, context: CompletionContext) -> tuple[Candidate, ...]:
    """Returns the completions for a flag's value that is being typed in a form field.

    Each completion is the entire value, not just the missing part, and has no shell quoting.
    """
    prefix, rest, options, source, more = _split_value(flag, typed, context)
    existing = tuple(Candidate(prefix + c.text, c.detail, c.more or more) for c in _matching(rest, options, source))
    if flag.type is NETWORK and source is Source.NETWORK and not flag.name.endswith("-rm"):
        # The offer to create a network is listed below the existing ones.
        return (*existing, *(replace(c, text=prefix + c.text) for c in new_network(rest, context)))
    return existing


def _mount_types(flag: Flag) -> tuple[str, ...]:
    """Returns the completions for ``--mount type=``. The type ``image`` is offered for containers, but not for
    services.
    """
    return MOUNT_TYPES if flag.part is not None else (*MOUNT_TYPES, "image")


def _plain(flag: Flag, typed: str, context: CompletionContext) -> Iterable[Candidate]:
    if flag.choices or flag.is_bool:
        return choices(flag)
    if flag.name.endswith("-rm"):
        return removable(flag.name.removesuffix("-rm"), context.subject, context) if context.subject is not None else ()
    if flag.name.startswith("placement-pref"):
        return preferences(context)
    if flag.type.name == "mount":
        return (Candidate(f"type={kind},", more=True) for kind in _mount_types(flag))
    if flag.type.name == "ulimit":
        return (Candidate(f"{name}=", more=True) for name in ULIMIT_NAMES)
    return _source_candidates(flag, flag.source, typed, context)


def _source_candidates(flag: Flag, source: Source, typed: str, context: CompletionContext) -> Iterable[Candidate]:
    if source is Source.FILE:
        # The source of a bind mount is a path on the host that runs the task.
        return path_candidates(typed, context, flag.file_type) if context.is_local or flag.type.name != "mount" else ()
    return service_networks(context) if flag.type is NETWORK else candidates(source, context)


def _completion(typed: str, options: Iterable[Candidate], source: Source = Source.NONE) -> Completion:
    """Returns the tab completions for the partial word ``typed``, shell-quoted.

    They are chosen from the candidates in ``options``. Prefix matches come before substring matches.
    """
    matches = _matching(typed, options, source)
    return Completion(0, 0, tuple(replace(c, text=quoting.quote(c.text)) for c in matches))


def _matching(typed: str, options: Iterable[Candidate], source: Source = Source.NONE) -> list[Candidate]:
    """Returns the candidates that contain the typed text, prefix matches first.

    File paths are returned as they are: they are already filtered, and a typed ``~/`` may have been expanded.
    """
    if source is Source.FILE:
        return list(options)
    needle = typed.lower()
    return sorted((c for c in options if needle in c.text.lower()), key=lambda c: not c.text.lower().startswith(needle))
