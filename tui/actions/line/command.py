"""Parses what the user types at the ``:`` prompt (a command, object name or docker command) into an action."""

from __future__ import annotations

import re
import shlex
import time
from collections.abc import Sequence
from dataclasses import replace

from backends.model import Key, Kind
from backends.util import quoting
from backends.util.wording import listing
from tui.actions.exec_targets import exec_targets
from tui.actions.keys.keymap import Keymap, availability, is_object_action
from tui.actions.line import docker_lines
from tui.actions.line.change_lines import change_line, parse_batch
from tui.actions.line.context import (
    NAMED,
    LineContext,
    ParsedCommand,
    as_sentence,
    kinds_of,
    refusal,
    vanished_error,
    verbs,
)
from tui.actions.shell import LOOKUP_ORDER, connects_on_demand, copy_target, parse_all, parse_exec, replicas_pending
from tui.actions.spec import ActionSpec
from tui.text.spelling import nearest
from tui.views.catalog import VIEWS
from tui.views.details.objects import (
    find,
    format_kinds,
    ids_by_name,
    message_of,
    name_of,
    resolved,
    services_shortened_to,
)
from tui.views.logs.flags import parse_log_flags
from tui.views.tabs import title

SINCE = re.compile(r"\d+(s|m|h|d)|all")
#: A name that is a whole word, or starts ``api=3``, ``api.2`` or ``api:/etc``.
_NAME = re.compile(r"(?<!\S)\w[\w-]*(?![^\s=.:])")


def parse(text: str, line_ctx: LineContext) -> ParsedCommand | str:
    """Parses a line typed at the ``:`` prompt into a command, or returns an error message. Runs nothing."""
    result = _parse(text, line_ctx)
    if isinstance(result, str) and "\n" not in text:
        return _with_full_names(text.strip().removeprefix(":").strip(), line_ctx) or result
    return result


def _with_full_names(line: str, line_ctx: LineContext) -> ParsedCommand | str | None:
    """Retries an invalid line with ``shop_api`` for ``api``. Only the parser can tell which words name services."""
    snapshot, scope = line_ctx.snapshot, line_ctx.ui.stack_scope
    words = list(_NAME.finditer(line.partition(" -- ")[0]))[" " in line :]
    shorts = {word: sorted(found) for word in words if (found := services_shortened_to(snapshot, word[0], scope))}
    # One word at a time first: in ``image redis redis``, only the first is a service.
    for chosen in [*([word] for word in shorts), *([list(shorts)] if len(shorts) > 1 else [])]:
        text = line
        for word in reversed(chosen):
            text = text[: word.start()] + shorts[word][0] + text[word.end() :]
        if isinstance(command := _parse(text, line_ctx), ParsedCommand):
            if unclear := next((word for word in chosen if len(shorts[word]) > 1), None):
                return f"{unclear[0]} matches {listing(shorts[unclear], max_items=3)}; use the full name."
            return replace(command, full_line=text)
    return None


def _parse(text: str, line_ctx: LineContext) -> ParsedCommand | str:
    line = line_ctx.unaddressed(expand_line(text, line_ctx.keymap))
    if not line:
        return "Type a view, a command or a docker command."
    commands = docker_lines.separate(line)
    if isinstance(commands, str):
        return commands
    if len(commands) > 1:
        return parse_batch(commands, line_ctx)
    # Any whitespace character ends the command name.
    line = " ".join(commands[0].split(None, 1)) if commands else "#"
    change = change_line(line, line_ctx)
    if change is not None:
        return change
    try:
        words = _split(line)
    except ValueError:
        words = line.split()
        if docker_lines.docker_arguments(words) is not None or words[0] in ("exec", "run-copy"):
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
        return _name_alone(words, line_ctx)
    # The text after a view name is a filter, which has its own quoting.
    tail = line.split(None, 1)[1].strip() if len(line.split(None, 1)) > 1 else ""
    return _parse_verb(verb, actions, words[1:], tail, line_ctx)


def expand_line(text: str, keymap: Keymap) -> str:
    """Normalizes a line typed at the ``:`` prompt.

    Removes the leading colon and expands a user-defined alias. Adds ``docker`` in front of a bare docker subcommand:
    ``rmi nginx`` becomes ``docker rmi nginx``.
    """
    line = text.strip().removeprefix(":").strip()
    line = re.sub(r"^dnet-tui\s+(?=revisions\s)", "", line)  # suggested in hints; same as :revisions
    word, blank, rest = line.partition(" ")
    if word in keymap.aliases:
        return f"{keymap.aliases[word]}{blank}{rest}"
    # ``rmi x`` is a docker command, unless a ``:`` command has the same name.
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


def explain(text: str, line_ctx: LineContext) -> tuple[str, bool]:
    """Returns (message, is valid) for the text typed at the ``:`` prompt. The message is shown above the prompt.

    For valid input, the message says what the command will do. Otherwise it describes the error.
    """
    result = parse(text, line_ctx)
    return (result, False) if isinstance(result, str) else (result.description, True)


def takes_name(action: ActionSpec) -> bool:
    """Returns whether the action's ``:`` command accepts an object's name, as in ``:logs web``."""
    return bool(action.kinds) and "NAME" in action.arguments


def _docker(equivalent: docker_lines.TranslatedCommand, line_ctx: LineContext) -> ParsedCommand | str:
    actions = verbs(line_ctx.keymap)[equivalent.verb]
    if equivalent.verb == "logs":
        return _logs(actions, equivalent.args, line_ctx, equivalent.kinds)
    if not equivalent.names:
        words = equivalent.args or ((equivalent.rest,) if equivalent.rest else ())
        return _parse_verb(equivalent.verb, actions, list(words), equivalent.rest, line_ctx)
    key = find(line_ctx.snapshot, equivalent.names[0], equivalent.kinds)
    return key if isinstance(key, str) else _for_targets(actions, (key,), line_ctx)


def _name_alone(words: list[str], line_ctx: LineContext) -> ParsedCommand | str:
    if len(words) == 1 and isinstance(key := resolved(line_ctx.snapshot, words[0], NAMED), Key):
        return _for_targets(verbs(line_ctx.keymap)["open"], (key,), line_ctx)
    # Most such words are half-typed commands, and searching all names for a similar one is slow.
    candidates = [*verbs(line_ctx.keymap)]
    if not any(verb.startswith(words[0]) for verb in candidates):
        candidates += [name for kind in NAMED for name in ids_by_name(line_ctx.snapshot, kind)]
    near = nearest(words[0], candidates) or " :help lists the commands, tab completes."
    return f"No command or object named {words[0]}.{near}"


def applicable_action(actions: Sequence[ActionSpec], line_ctx: LineContext, args: Sequence[str] = ()) -> ActionSpec:
    """Chooses which action to run when several have the same command name, such as ``:restart``.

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
        action, tail = next(other for other in line_ctx.keymap.actions if other.id == "run.all"), f"nodes {tail}"
    if action.id == "run.all":
        return _all(action, tail, line_ctx)
    if action.id.startswith("view."):
        context = line_ctx.context((), (tail,) if tail else ())
        return ParsedCommand(action, context, f"{action.help[:-1]}, filtered by {tail}." if tail else action.help)
    if action.id == "logs":
        return _logs(actions, args, line_ctx, kinds_of(actions))
    if action.id == "shell.exec":
        return _exec(action, args, line_ctx)
    if action.id == "shell.copy":
        return _run_copy(action, args, line_ctx)
    if action.preview is not None:
        context = line_ctx.context(line_ctx.targets, tuple(args))
        try:
            return refusal(action, context) or ParsedCommand(action, context, action.preview(context))
        except ValueError as error:
            return as_sentence(message_of(error))
    if takes_name(action):
        return _named(verb, actions, args, line_ctx, kinds_of(actions))
    is_for_row = any(is_object_action(action, key.kind) for key in line_ctx.targets[:1])
    if action.views and line_ctx.location.view not in action.views and not is_for_row:
        views = ", ".join(title(view) for view in VIEWS if view in action.views)
        return f":{verb} works in {views}, not in {title(line_ctx.location.view)}."
    problem = _argument_problem(action, verb, args, line_ctx)
    if problem:
        return problem
    if action.kinds and vanished_error(line_ctx):
        return vanished_error(line_ctx)
    context = line_ctx.context(line_ctx.targets if action.kinds else (), tuple(args))
    return refusal(action, context) or ParsedCommand(action, context, _plain_description(action, args))


def _named(
    verb: str, actions: list[ActionSpec], args: list[str], line_ctx: LineContext, kinds: Sequence[Kind]
) -> ParsedCommand | str:
    if len(args) > 1:
        return f":{verb} takes one name."
    if args:
        key = find(line_ctx.snapshot, args[0], kinds)
        return key if isinstance(key, str) else _for_targets(actions, (key,), line_ctx)
    if not line_ctx.targets or any(key.kind not in kinds for key in line_ctx.targets):
        if general := next((action for action in actions if action.arguments == "[NAME]" and not action.kinds), None):
            context = line_ctx.context(())
            return refusal(general, context) or ParsedCommand(general, context, general.help)
        nouns = format_kinds(kinds)
        return f":{verb} needs the name of {'an' if nouns.startswith('image') else 'a'} {nouns}: :{verb} NAME."
    return vanished_error(line_ctx) or _for_targets(actions, line_ctx.targets, line_ctx)


def _for_targets(actions: Sequence[ActionSpec], targets: tuple[Key, ...], line_ctx: LineContext) -> ParsedCommand | str:
    """Returns the command that runs one of ``actions`` on the objects in ``targets``, or an error message.

    The action is chosen by the kind of the first object, such as service or container.
    """
    key = targets[0]
    action = next((action for action in actions if key.kind in action.kinds), None)
    name = listing([name_of(line_ctx.snapshot, target) for target in targets])
    if action is None:
        kinds = format_kinds(kinds_of(actions))
        return f"{name} is a {key.kind.value}; :{actions[0].verb} is for a {kinds}."
    context = line_ctx.context(targets)
    return refusal(action, context) or ParsedCommand(
        action, context, f"{as_sentence(action.help)[:-1]}: {key.kind.value}{'s' if len(targets) > 1 else ''} {name}."
    )


def _logs(
    actions: list[ActionSpec], args: Sequence[str], line_ctx: LineContext, kinds: Sequence[Kind]
) -> ParsedCommand | str:
    try:
        flags = parse_log_flags(args, time.time())
    except ValueError as error:
        return str(error)
    command = _named("logs", actions, flags.names, line_ctx, kinds)
    if isinstance(command, str) or not flags.given:
        return command
    words = tuple(f"{flag}={value}" if value else flag for flag, value in flags.given.items())
    name = listing([name_of(line_ctx.snapshot, key) for key in command.context.targets])
    return ParsedCommand(
        command.action, replace(command.context, arguments=words), f"Shows the log of {name}, {flags.label}."
    )


def _exec(action: ActionSpec, args: list[str], line_ctx: LineContext) -> ParsedCommand | str:
    line = parse_exec(args)
    if isinstance(line, str):
        return line
    if not line.name and len(line_ctx.targets) > 1:
        return f"exec takes one target; {len(line_ctx.targets)} rows are marked."
    if not line.name and vanished_error(line_ctx):
        return vanished_error(line_ctx)
    key = find(line_ctx.snapshot, line.name, LOOKUP_ORDER) if line.name else next(iter(line_ctx.targets), None)
    if key is None:
        return "exec needs a name: :exec NAME -- COMMAND."
    if isinstance(key, str):
        return key
    targets = exec_targets(line_ctx.snapshot, key, can_connect=connects_on_demand(line_ctx.ui))
    context = line_ctx.context((key,), tuple(args))
    if isinstance(targets, str) and not replicas_pending(context, key):
        return as_sentence(targets)
    program = quoting.join(line.request.command) if line.request.command else "a shell"
    user = f" as {line.request.user}" if line.request.user else ""
    name = name_of(line_ctx.snapshot, key if isinstance(targets, str) else targets[0].key)
    return refusal(action, context) or ParsedCommand(action, context, f"Runs {program} in container {name}{user}.")


def _run_copy(action: ActionSpec, args: list[str], line_ctx: LineContext) -> ParsedCommand | str:
    line = parse_exec(args)
    if isinstance(line, str):
        return line
    key = (not line.name and vanished_error(line_ctx)) or copy_target(line_ctx.snapshot, line.name, line_ctx.targets)
    if isinstance(key, str):
        return key
    context = line_ctx.context((key,), tuple(args))
    program = quoting.join(line.request.command) if line.request.command else "a shell"
    description = f"Runs {program} in a temporary copy of {name_of(line_ctx.snapshot, key)}, after showing the plan."
    return refusal(action, context) or ParsedCommand(action, context, description)


def _all(action: ActionSpec, tail: str, line_ctx: LineContext) -> ParsedCommand | str:
    line = parse_all(tail)
    if isinstance(line, str):
        return line
    context = line_ctx.context((), (tail,))
    if refused := refusal(action, context):
        return refused
    if line.name == "nodes":
        if not connects_on_demand(line_ctx.ui):
            return "Other nodes cannot be reached from here."
        return ParsedCommand(action, context, f"Runs {line.command} on all {len(line_ctx.snapshot.nodes)} nodes.")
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
    choice = action.choices(line_ctx.context(()))
    if not args:
        required = not action.arguments.startswith("[")
        return f":{verb} takes one of {', '.join(choice)}." if required else ""
    if args[0] not in choice:
        if not choice:
            return f":{verb} has no options in this view."
        return f":{verb} takes one of {', '.join(choice)}, not {args[0]}.{nearest(args[0], choice)}"
    return ""


def _plain_description(action: ActionSpec, args: Sequence[str]) -> str:
    if action.id == "context" and args:
        return f"Connects to the docker context {args[0]}."
    return f"{action.help[:-1]}: {' '.join(args)}." if args else action.help
