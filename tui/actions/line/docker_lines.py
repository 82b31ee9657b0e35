"""Maps read-only docker commands to dnet-tui's own commands, such as ``docker service ls`` to ``:services``."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from backends.model import Kind
from tui.actions.line.own_lines import OWN_LINE
from tui.text.spelling import nearest


@dataclass(frozen=True, slots=True)
class DockerLine:
    """Maps a read-only docker command to the equivalent dnet-tui ``:`` command.

    For example, ``words=("service", "ls")`` with ``verb="services"`` maps ``docker service ls`` to ``:services``.
    """

    words: tuple[str, ...]
    verb: str
    kinds: tuple[Kind, ...] = ()
    """Kinds of object that the command's name argument can refer to, in lookup order; empty if it takes no name."""
    valued: frozenset[str] = frozenset()
    """Options that take a value; the value is skipped during parsing."""
    raw: bool = False
    """Whether the remaining arguments are passed on to the dnet-tui command unchanged, as for ``exec``."""
    field: str = ""
    """The list filter field that the name argument becomes: ``docker stack ps shop`` filters by ``stack=shop``."""


@dataclass(frozen=True, slots=True)
class TranslatedCommand:
    """A docker command translated to a dnet-tui ``:`` command and its arguments."""

    verb: str
    rest: str = ""
    """Filter text, for commands that show a list."""
    names: tuple[str, ...] = ()
    kinds: tuple[Kind, ...] = ()
    args: tuple[str, ...] = ()
    """The docker command's arguments, passed on unparsed. Used for ``docker exec`` and ``docker logs``."""


_LIST_OPTIONS = frozenset({"-f", "--filter", "--format", "-n", "--last"})
_EVENT_OPTIONS = _LIST_OPTIONS | {"--since", "--until"}
#: In the order in which ``docker inspect`` tries the kinds.
_INSPECTED = (
    *(Kind.CONTAINER, Kind.IMAGE, Kind.VOLUME, Kind.NETWORK, Kind.NODE, Kind.SERVICE),
    *(Kind.TASK, Kind.CONFIG, Kind.SECRET),
)
_FORMAT = frozenset({"-f", "--format", "--type"})


def _ls(noun: str, verb: str, *also: str) -> Iterator[DockerLine]:
    for word in ("ls", "list", *also):
        yield DockerLine((noun, word), verb, valued=_LIST_OPTIONS)


def _inspect(noun: str, kind: Kind) -> DockerLine:
    return DockerLine((noun, "inspect"), "json", (kind,), _FORMAT)


LINES: tuple[DockerLine, ...] = (
    *_ls("service", "services"),
    DockerLine(("service", "ps"), "open", (Kind.SERVICE,), _LIST_OPTIONS),
    DockerLine(("service", "logs"), "logs", (Kind.SERVICE, Kind.TASK), raw=True),
    _inspect("service", Kind.SERVICE),
    *_ls("node", "nodes"),
    DockerLine(("node", "ps"), "open", (Kind.NODE,), _LIST_OPTIONS),
    _inspect("node", Kind.NODE),
    *_ls("network", "networks"),
    _inspect("network", Kind.NETWORK),
    *_ls("stack", "stacks"),
    DockerLine(("stack", "services"), "open", (Kind.STACK,), _LIST_OPTIONS),
    DockerLine(("stack", "ps"), "tasks", (Kind.STACK,), _LIST_OPTIONS, field="stack"),
    *_ls("container", "containers", "ps"),
    DockerLine(("ps",), "containers", valued=_LIST_OPTIONS),
    _inspect("container", Kind.CONTAINER),
    DockerLine(("container", "logs"), "logs", (Kind.CONTAINER,), raw=True),
    DockerLine(("logs",), "logs", (Kind.CONTAINER,), raw=True),
    *(
        DockerLine((*noun, verb), "processes", (Kind.CONTAINER,))
        for noun in ((), ("container",))
        for verb in ("top", "diff")
    ),
    *(DockerLine((*noun, "port"), "describe", (Kind.CONTAINER,)) for noun in ((), ("container",))),
    DockerLine(("container", "exec"), "exec", raw=True),
    DockerLine(("exec",), "exec", raw=True),
    DockerLine(("container", "cp"), "cp", raw=True),
    DockerLine(("cp",), "cp", raw=True),
    *_ls("volume", "volumes"),
    _inspect("volume", Kind.VOLUME),
    *_ls("image", "images"),
    *(DockerLine((*noun, "history"), "layers", (Kind.IMAGE,)) for noun in ((), ("image",))),
    DockerLine(("images",), "images", valued=_LIST_OPTIONS),
    _inspect("image", Kind.IMAGE),
    *_ls("config", "configs"),
    _inspect("config", Kind.CONFIG),
    *_ls("secret", "secrets"),
    _inspect("secret", Kind.SECRET),
    DockerLine(("inspect",), "json", _INSPECTED, _FORMAT),
    DockerLine(("info",), "info", valued=_FORMAT),
    DockerLine(("system", "info"), "info", valued=_FORMAT),
    DockerLine(("version",), "info", valued=_FORMAT),
    DockerLine(("events",), "events", valued=_EVENT_OPTIONS),
    DockerLine(("system", "events"), "events", valued=_EVENT_OPTIONS),
    DockerLine(("system", "df"), "df", valued=_FORMAT),
    DockerLine(("login",), "login", raw=True),
    DockerLine(("context", "ls"), "ctx", valued=_FORMAT),
    DockerLine(("context", "list"), "ctx", valued=_FORMAT),
    DockerLine(("context", "use"), "ctx", raw=True),
)
_BY_WORDS = {line.words: line for line in LINES}
#: First words of two-word docker commands, such as ``service`` in ``service ls``.
NOUNS = tuple(sorted({line.words[0] for line in LINES if len(line.words) == 2} | {"builder", "swarm"}))

#: Mutating docker commands that are not supported yet, by noun.
_UNSUPPORTED = {
    "container": "commit",
    "volume": "update",
    "image": "push build load import",
    "context": "create rm remove update import",
    "system": "prune",
    "": "push build load commit",
}
#: Mutating docker commands that consist of one word, such as ``docker run`` and ``docker rmi``.
_BARE = "run create start stop restart kill rm rmi pull push build tag rename update pause unpause load commit"
BARE = frozenset(_BARE.split())


def separate(text: str) -> tuple[str, ...] | str:
    """Splits typed text or a pasted shell session into commands, dropping shell prompts, comments and output.

    Returns an error message if multi-line text cannot be parsed.
    """
    plain = text.startswith("docker ") and "&&" not in text and ";" not in text
    if "\n" not in text and (plain or not is_docker_text(text.removeprefix("plan "))):
        return (text,)  # a single command; the caller parses it
    from backends.change.cli.words import separate_commands
    from backends.change.diagnostic import format_diagnostic

    commands = separate_commands(text)
    if isinstance(commands, tuple):
        return commands
    return format_diagnostic(commands) if "\n" in text else (text,)


def is_docker_text(text: str) -> bool:
    """Returns whether pasted text starts with a docker or dnet-tui command, optionally after a shell prompt."""
    if "docker" not in text and "dnet-tui" not in text:
        return False
    from backends.change.cli.words import first_command

    words = [word.text for word in first_command(text)]
    return docker_arguments(words) is not None or OWN_LINE.match(" ".join(words)) is not None


def is_docker_line(words: Sequence[str]) -> bool:
    """Returns whether ``words`` starts with a docker subcommand, such as ``["service", "ls"]``."""
    if len(words) < 2 or words[0] not in NOUNS:
        return False
    return tuple(words[:2]) in _BY_WORDS or words[1] in _UNSUPPORTED.get(words[0], "").split()


def docker_arguments(words: Sequence[str]) -> tuple[str, ...] | None:
    """Returns the words without a leading ``docker``, ``sudo docker`` or shell prompt.

    Returns ``None`` if the words are not a docker command.
    """
    rest = list(words)
    if rest and rest[0] in ("$", "#"):
        rest.pop(0)
    if rest and rest[0] == "sudo":
        rest.pop(0)
        while rest and rest[0].startswith("-"):
            rest.pop(0)
    return tuple(rest[1:]) if rest and rest[0] == "docker" else None


def translate(words: Sequence[str]) -> TranslatedCommand | str:
    """Translates the arguments of a read-only docker command, such as ``service ls``, to a dnet-tui command.

    Returns an error message if there is no equivalent.
    """
    if not words:
        return "docker needs a command, such as service ls."
    if words[0].startswith("-"):
        return f"Use :ctx to choose the engine; omit {words[0]}."
    line = _BY_WORDS.get(tuple(words[:2])) or _BY_WORDS.get(tuple(words[:1]))
    if line is None:
        return _unknown(words)
    rest = list(words[len(line.words) :])
    if line.raw and (rest or not line.kinds):
        return TranslatedCommand(line.verb, kinds=line.kinds, args=tuple(rest))
    return _read_options(line, rest)


def _read_options(line: DockerLine, rest: list[str]) -> TranslatedCommand | str:
    names: list[str] = []
    filters: list[str] = []
    verb = line.verb
    while rest:
        word = rest.pop(0)
        option, equals, value = word.partition("=")
        if not word.startswith("-"):
            names.append(word)
            continue
        if option in line.valued:
            if not equals:
                if not rest:
                    return f"{option} needs a value."
                value = rest.pop(0)
            if option in ("-f", "--filter") and "--filter" in line.valued:
                filters.append(_filter(value))
        elif option == "--pretty":
            verb = "describe"
    if line.kinds and not names:
        return f"docker {' '.join(line.words)} needs a name."
    if line.field:
        filters.insert(0, f"{line.field}={names[0]}")
        names = []
    elif not line.kinds and names:
        # `docker images nginx`: the name filters the list.
        filters += names
        names = []
    return TranslatedCommand(verb, " ".join(filters), tuple(names[:1]), line.kinds)


#: Docker filter names that differ from the built-in fields; a bare word matches the name.
_FILTERS = {"name": "", "desired-state": "desired", "status": "state", "ancestor": "image"}


def _filter(text: str) -> str:
    name, _, value = text.partition("=")
    field = _FILTERS.get(name)
    return text if field is None else f"{field}={value}" if field else value


def _unknown(words: Sequence[str]) -> str:
    noun, verb = words[0], words[1] if len(words) > 1 else ""
    if (noun, verb) == ("system", "prune"):
        return "docker system prune is not available here: use :df to clean up a node."
    if verb in _UNSUPPORTED.get(noun, "").split():
        return f"docker {noun} {verb} is not available here yet."
    if noun in _UNSUPPORTED[""].split():
        return f"docker {noun} is not available here yet."
    if noun in NOUNS and not verb:
        verbs = [line.words[1] for line in LINES if line.words[0] == noun and len(line.words) == 2]
        return f"docker {noun} needs one of {', '.join(dict.fromkeys(verbs))}." if verbs else _no_view(words)
    return _no_view(words)


def _no_view(words: Sequence[str]) -> str:
    typed = " ".join(words[:2])
    near = nearest(typed, (" ".join(line.words) for line in LINES))
    return f"docker {typed} is not supported.{near}"
