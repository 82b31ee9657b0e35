"""Parses what the user types at the ``:`` prompt (a command, object name or docker command) into an action."""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from backends import quoting
from backends.model import Key, Kind, Snapshot
from backends.state.wording import listing
from tui.actions.exec_targets import exec_targets
from tui.actions.keys.keymap import Keymap, availability
from tui.actions.line import docker_lines
from tui.actions.shell import connects_on_demand, parse_all, parse_exec
from tui.actions.spec import ActionContext, ActionSpec, Ui
from tui.actions.views import VIEWS, title
from tui.details.objects import find, format_kinds, name_of, names, vanished
from tui.locations import Location
from tui.tables.spec import TableSpec
from tui.text.spelling import nearest

#: Lookup order for a bare name.
NAMED: tuple[Kind, ...] = (
    Kind.SERVICE,
    Kind.TASK,
    Kind.CONTAINER,
    Kind.NODE,
    Kind.NETWORK,
    Kind.STACK,
    Kind.CONFIG,
    Kind.SECRET,
    Kind.VOLUME,
    Kind.IMAGE,
)
SINCE = re.compile(r"\d+(s|m|h|d)|all")


@dataclass(frozen=True, slots=True)
class LineContext:
    """The UI state needed to parse and complete input at the ``:`` prompt, such as the view and selected rows."""

    keymap: Keymap
    ui: Ui
    snapshot: Snapshot
    location: Location
    targets: tuple[Key, ...] = ()
    """The marked rows, or else the row under the cursor, at the time the ``:`` prompt was opened."""
    tables: Mapping[str, TableSpec[Any]] = field(default_factory=dict)
    contexts: Sequence[str] = ()
    environ: Mapping[str, str] = field(default_factory=dict, repr=False)
    """Environment of this process; its variable names are used to complete ``--env``."""
    paths: Callable[[str, tuple[str, ...]], Sequence[tuple[str, str]]] = lambda typed, suffixes: ()
    """Function that returns (path, type) for the local paths that match a prefix and any of the given suffixes."""
    engine_is_local: bool = False
    opened: Snapshot | None = None
    """The snapshot from when the ``:`` prompt was opened; ``None`` means the same as ``snapshot``."""

    def context(self, targets: tuple[Key, ...], arguments: Sequence[str] = ()) -> ActionContext:
        """Returns the ``ActionContext`` for running a typed command on ``targets``.

        For example, ``db`` typed while viewing the tasks of ``web`` is not treated as belonging to ``web``.
        """
        location = self.location if all(key in self.targets for key in targets) else Location(self.location.view)
        return ActionContext(self.ui, self.snapshot, location, targets, arguments)


@dataclass(frozen=True, slots=True)
class ParsedCommand:
    """A parsed ``:`` line. Run it with ``command.action.run(command.context)``."""

    action: ActionSpec
    context: ActionContext
    description: str
    """Description of what pressing enter would do, shown above the prompt."""


def parse(text: str, line_ctx: LineContext) -> ParsedCommand | str:
    """Parses a line typed at the ``:`` prompt into a command, or returns an error message. Runs nothing."""
    line = expand_line(text, line_ctx.keymap)
    if not line:
        return "Type a view, a command or a docker command."
    commands = docker_lines.separate(line)
    if isinstance(commands, str):
        return commands
    from tui.actions.line.change_lines import change_line, parse_batch

    if len(commands) > 1:
        return parse_batch(commands, line_ctx)
    # Any kind of space ends the verb.
    line = " ".join(commands[0].split(None, 1)) if commands else "#"
    change = change_line(line, line_ctx)
    if change is not None:
        return change
    try:
        words = _split(line)
    except ValueError:
        words = line.split()
        if docker_lines.docker_arguments(words) is not None or words[0] in ("exec",):
            return "A quote is not closed."
    if not words:
        return "Type a view, a command or a docker command."
    rest = docker_lines.docker_arguments(words)
    if rest is None and docker_lines.is_docker_line(words):
        rest = tuple(words)
    if rest is not None:
        equivalent = docker_lines.translate(rest)
        return equivalent if isinstance(equivalent, str) else _docker(equivalent, line_ctx)
    verb = words[0].lower()
    actions = verbs(line_ctx.keymap).get(verb)
    if actions is None:
        return _name_alone(line, words, line_ctx)
    # The text after a view name is a filter, which has its own quoting.
    tail = line.split(None, 1)[1].strip() if len(line.split(None, 1)) > 1 else ""
    return _parse_verb(verb, actions, words[1:], tail, line_ctx)


def expand_line(text: str, keymap: Keymap) -> str:
    """Normalizes a line typed at the ``:`` prompt.

    Removes the leading colon and expands a user-defined alias. Adds ``docker`` in front of a bare docker subcommand:
    ``rmi nginx`` becomes ``docker rmi nginx``.
    """
    line = text.strip().removeprefix(":").strip()
    word, blank, rest = line.partition(" ")
    if word in keymap.aliases:
        return f"{keymap.aliases[word]}{blank}{rest}"
    # ``rmi x`` is a docker command, unless a built-in verb has the same name.
    return f"docker {line}" if rest and word in docker_lines.BARE and word not in verbs(keymap) else line


def _split(line: str) -> list[str]:
    """Splits a line into words. Raises ``ValueError`` on an unclosed quote."""
    from_shell = not line.isascii() or any(sign in line for sign in (" #", "`", "$"))
    if from_shell and ("docker" in line or line.startswith("cp ")):
        from backends.change.cli.words import line_words

        # Text copied from a web page may contain typographic dashes, quotes and spaces, or $PWD.
        tokens = line_words(line)
        if isinstance(tokens, tuple):
            return [word.text for word in tokens]
    return shlex.split(line)


def vanished_error(line_ctx: LineContext) -> str:
    """Returns an error message if a selected object was removed after the ``:`` prompt opened; otherwise empty."""
    gone = vanished(line_ctx.targets, line_ctx.snapshot, line_ctx.opened or line_ctx.snapshot)
    return f"{gone} {'were' if ' and ' in gone else 'was'} removed in the meantime; nothing was sent." if gone else ""


def explain(text: str, line_ctx: LineContext) -> tuple[str, bool]:
    """Returns the preview or error message shown above the ``:`` prompt, and whether the input is valid."""
    result = parse(text, line_ctx)
    return (result, False) if isinstance(result, str) else (result.description, True)


def verbs(keymap: Keymap) -> dict[str, list[ActionSpec]]:
    """Maps each ``:`` command name and alias to its actions; a command can have one action per kind of object."""
    table: dict[str, list[ActionSpec]] = {}
    for action in keymap.actions:
        for word in (action.verb, *action.aliases):
            if word:
                table.setdefault(word, []).append(action)
    return table


def takes_name(action: ActionSpec) -> bool:
    """Returns whether the action's ``:`` command accepts an object's name, as in ``:logs web``."""
    return bool(action.kinds) and "NAME" in action.arguments


def kinds_of(actions: Sequence[ActionSpec]) -> tuple[Kind, ...]:
    """Returns the kinds of object, such as services, that at least one of ``actions`` applies to.

    They are in the order in which to search them for a name that the user typed.
    """
    taken = frozenset(kind for action in actions for kind in action.kinds)
    return tuple(kind for kind in NAMED if kind in taken)


def _docker(equivalent: docker_lines.TranslatedCommand, line_ctx: LineContext) -> ParsedCommand | str:
    actions = verbs(line_ctx.keymap)[equivalent.verb]
    if not equivalent.names:
        words = equivalent.args or ((equivalent.rest,) if equivalent.rest else ())
        return _parse_verb(equivalent.verb, actions, list(words), equivalent.rest, line_ctx)
    key = find(line_ctx.snapshot, equivalent.names[0], equivalent.kinds)
    return key if isinstance(key, str) else _for_targets(actions, (key,), line_ctx)


def _name_alone(line: str, words: list[str], line_ctx: LineContext) -> ParsedCommand | str:
    if len(words) == 1:
        key = find(line_ctx.snapshot, words[0], NAMED)
        if isinstance(key, Key):
            return _for_targets(verbs(line_ctx.keymap)["open"], (key,), line_ctx)
    candidates = [*verbs(line_ctx.keymap), *(name for name, _ in names(line_ctx.snapshot, NAMED))]
    near = nearest(words[0], candidates) or " :help lists the commands, tab completes."
    return f"No command or object named {words[0]}.{near}"


def applicable_action(actions: Sequence[ActionSpec], line_ctx: LineContext, args: Sequence[str] = ()) -> ActionSpec:
    """Chooses which action to run when several have the same command name, such as ``:recover``.

    Returns the first action that is currently available. If none is, returns the first action.
    """
    if len(actions) == 1 or takes_name(actions[0]):
        return actions[0]
    context = line_ctx.context(line_ctx.targets, tuple(args))
    return next((action for action in actions if availability(action, context) is True), actions[0])


def _parse_verb(
    verb: str, actions: list[ActionSpec], args: list[str], tail: str, line_ctx: LineContext
) -> ParsedCommand | str:
    action = applicable_action(actions, line_ctx, args)
    if action.id == "view.nodes" and tail.startswith("-- "):
        action, tail = next(one for one in line_ctx.keymap.actions if one.id == "run.all"), f"nodes {tail}"
    if action.id == "run.all":
        return _all(action, tail, line_ctx)
    if action.id.startswith("view."):
        context = line_ctx.context((), (tail,) if tail else ())
        return ParsedCommand(action, context, _list_description(action, tail))
    if action.id == "shell.exec":
        return _exec(action, args, line_ctx)
    if action.preview is not None:
        return _with_preview(action, line_ctx.context(line_ctx.targets, tuple(args)))
    if takes_name(action):
        return _named(verb, actions, args, line_ctx)
    if action.views and line_ctx.location.view not in action.views:
        views = ", ".join(title(view) for view in VIEWS if view in action.views)
        return f":{verb} works in {views}, not in {title(line_ctx.location.view)}."
    problem = _argument_problem(action, verb, args, line_ctx)
    if problem:
        return problem
    if action.kinds and vanished_error(line_ctx):
        return vanished_error(line_ctx)
    context = line_ctx.context(line_ctx.targets if action.kinds else (), tuple(args))
    refused = availability(action, context)
    if refused is not True:
        return f"{as_sentence(refused)}"
    return ParsedCommand(action, context, _plain_description(action, args))


def _with_preview(action: ActionSpec, context: ActionContext) -> ParsedCommand | str:
    applies = availability(action, context)
    if applies is not True or action.preview is None:
        return as_sentence(applies)
    try:
        return ParsedCommand(action, context, action.preview(context))
    except ValueError as problem:
        return as_sentence(str(problem))


def _named(verb: str, actions: list[ActionSpec], args: list[str], line_ctx: LineContext) -> ParsedCommand | str:
    kinds = kinds_of(actions)
    if len(args) > 1:
        return f":{verb} takes one name."
    if args:
        key = find(line_ctx.snapshot, args[0], kinds)
        return key if isinstance(key, str) else _for_targets(actions, (key,), line_ctx)
    if not line_ctx.targets or any(key.kind not in kinds for key in line_ctx.targets):
        return f":{verb} needs the name of a {format_kinds(kinds)}: :{verb} NAME."
    return vanished_error(line_ctx) or _for_targets(actions, line_ctx.targets, line_ctx)


def _for_targets(actions: Sequence[ActionSpec], targets: tuple[Key, ...], line_ctx: LineContext) -> ParsedCommand | str:
    """Returns the command that runs one of ``actions`` on the objects in ``targets``, or an error message.

    The action is chosen by the kind of the first object, such as service or container.
    """
    key = targets[0]
    action = next((action for action in actions if key.kind in action.kinds), None)
    name = listing([name_of(line_ctx.snapshot, one) for one in targets])
    if action is None:
        kinds = format_kinds(kinds_of(actions))
        return f"{name} is a {key.kind.value}; :{actions[0].verb} is for a {kinds}."
    context = line_ctx.context(targets)
    applies = availability(action, context)
    if applies is not True:
        return as_sentence(applies)
    return ParsedCommand(
        action, context, f"{as_sentence(action.help)[:-1]}: {key.kind.value}{'s' if len(targets) > 1 else ''} {name}."
    )


def _exec(action: ActionSpec, args: list[str], line_ctx: LineContext) -> ParsedCommand | str:
    line = parse_exec(args)
    if isinstance(line, str):
        return line
    order = (Kind.CONTAINER, Kind.TASK, Kind.SERVICE)
    if not line.name and len(line_ctx.targets) > 1:
        return f"exec takes one target; {len(line_ctx.targets)} rows are marked."
    if not line.name and vanished_error(line_ctx):
        return vanished_error(line_ctx)
    key = find(line_ctx.snapshot, line.name, order) if line.name else next(iter(line_ctx.targets), None)
    if key is None:
        return "exec needs a name: :exec NAME -- COMMAND."
    if isinstance(key, str):
        return key
    targets = exec_targets(line_ctx.snapshot, key, can_connect=connects_on_demand(line_ctx.ui))
    if isinstance(targets, str):
        return as_sentence(targets)
    context = line_ctx.context((key,), tuple(args))
    applies = availability(action, context)
    if applies is not True:
        return as_sentence(applies)
    program = quoting.join(line.request.command) if line.request.command else "a shell"
    user = f" as {line.request.user}" if line.request.user else ""
    name = name_of(line_ctx.snapshot, targets[0].key)
    return ParsedCommand(action, context, f"Runs {program} in container {name}{user}, full screen.")


def _all(action: ActionSpec, tail: str, line_ctx: LineContext) -> ParsedCommand | str:
    line = parse_all(tail)
    if isinstance(line, str):
        return line
    context = line_ctx.context((), (tail,))
    applies = availability(action, context)
    if applies is not True:
        return as_sentence(applies)
    if line.name == "nodes":
        if not connects_on_demand(line_ctx.ui):
            return "Other nodes cannot be reached from here."
        return ParsedCommand(
            action, context, f"Runs {line.command} on all {len(line_ctx.snapshot.nodes)} nodes, over SSH."
        )
    key = find(line_ctx.snapshot, line.name, (Kind.SERVICE,))
    if isinstance(key, str):
        return key
    targets = exec_targets(line_ctx.snapshot, key, can_connect=connects_on_demand(line_ctx.ui))
    if isinstance(targets, str):
        return as_sentence(targets)
    where = f"{len(targets)} replicas" if len(targets) > 1 else "1 replica"
    return ParsedCommand(action, context, f"Runs {line.command} in {where} of {line.name}.")


def _argument_problem(action: ActionSpec, verb: str, args: list[str], line_ctx: LineContext) -> str:
    """Returns an error message if ``args`` are invalid for the ``:`` command ``verb``; otherwise empty."""
    if args and not action.arguments:
        return f":{verb} takes no argument."
    if len(args) > 1:
        return f":{verb} takes one argument: {action.arguments}."
    if action.choices is None:
        if action.id == "logs.since" and args and not SINCE.fullmatch(args[0]):
            return f"{args[0]} is not a time span; use 90s, 5m, 2h, 1d or all."
        return ""
    choice = action.choices(line_ctx)
    if not args:
        required = not action.arguments.startswith("[")
        return f":{verb} takes one of {', '.join(choice)}." if required else ""
    if args[0] not in choice:
        if not choice:
            return f":{verb} has no options in this view."
        return f":{verb} takes one of {', '.join(choice)}, not {args[0]}.{nearest(args[0], choice)}"
    return ""


def _list_description(action: ActionSpec, filter_text: str) -> str:
    return f"{action.help[:-1]}, filtered by {filter_text}." if filter_text else action.help


def _plain_description(action: ActionSpec, args: Sequence[str]) -> str:
    if action.id == "context" and args:
        return f"Connects to the docker context {args[0]}."
    return f"{action.help[:-1]}: {' '.join(args)}." if args else action.help


#: First words that are safe to capitalise; any other may be a name, which keeps its case.
_CAPITALIZABLE = frozenset({"a", "it", "no", "not", "the", "this"})


def as_sentence(text: str | bool) -> str:
    """Turns a message fragment into a full sentence."""
    result = str(text)
    if result.partition(" ")[0] in _CAPITALIZABLE:
        result = result[0].upper() + result[1:]
    return result if result.endswith((".", "?")) else f"{result}."
