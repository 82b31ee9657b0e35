"""Parses command-line input that changes something: docker commands, shortcuts such as ``:scale``, and ``:plan``."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from dataclasses import replace

from backends.model import Key, Kind
from tui.actions import changing
from tui.actions.handlers import Prompts
from tui.actions.line.context import LineContext, ParsedCommand, kinds_of, refusal, vanished_error, verbs
from tui.actions.line.docker_lines import NOUNS, separate
from tui.actions.line.own_lines import OWN_LINE, spelled_out, without_script_flags
from tui.actions.spec import ActionSpec, ChangeLines
from tui.views.details.objects import MaybeElsewhere, find, message_of, services_shortened_to

#: Start of a line that may be a docker command; others are not parsed as one.
_DOCKER = re.compile(rf"(?:[$#]\s+)?(?:sudo\b|docker\b|(?:{'|'.join(NOUNS)})\s+[a-z])")


def change_line(line: str, line_ctx: LineContext) -> ParsedCommand | str | None:
    """Parses a mutating command, such as ``scale web=3``, or a ``plan`` (dry run) of such a command.

    Returns an error message if the command is invalid, and ``None`` if the line is not a mutating command.
    """
    verb, _, rest = line.partition(" ")
    verb, rest = verb.lower(), rest.strip()
    action, typed = changing.LINE, line
    dry_run = next(candidate for candidate in line_ctx.keymap.actions if candidate.id == "change.plan")
    if verb == "plan":
        if not rest:
            return ":plan takes a docker command, such as :plan docker service scale web=5."
        action, line = dry_run, rest.removeprefix(":")
        verb, _, rest = line.partition(" ")
    line, is_dry = without_script_flags(spelled_out(line, line_ctx.keymap))
    action = dry_run if is_dry else action
    if _is_change(line) and _asks_for_help(line):
        return ParsedCommand(dry_run, line_ctx.context((), (line, typed)), "Lists the options of this command.")
    change = ChangeLines((line,))
    # ``image rm x`` is docker's command, ``image web nginx`` is dnet-tui's ``:image``.
    builtin = None if _is_change(line) else _short_verb_action(verb, rest, line_ctx)
    if builtin is not None and builtin.lines is not None:
        if not rest and isinstance(builtin.run, Prompts) and any(key.kind in builtin.kinds for key in line_ctx.targets):
            return None  # the action's prompt collects the arguments
        if builtin.id == "service.rollback" and action is changing.LINE and (command := _revisions(rest, line_ctx)):
            return command
        try:
            change = builtin.lines(line_ctx.context(line_ctx.targets, shlex.split(rest)))
            if change.targets and vanished_error(line_ctx):
                return vanished_error(line_ctx)
        except ValueError as problem:
            text = message_of(problem)
            return "A quote is not closed." if text.startswith("No closing") else text
    elif not _is_change(line):
        return None if action is changing.LINE else "Nothing to plan: that docker command is read-only or unknown."
    context = line_ctx.context(change.targets, (*change.lines, typed))
    if refused := refusal(action, context):
        return refused
    if short := _short_service_name(line, line_ctx):
        return f"No service named {short}."  # ``parse`` then tries its full name
    previews = [changing.preview_line(command, line_ctx.snapshot) for command in change.lines]
    invalid = next((preview for preview in previews if preview.invalid), None)
    if invalid is not None:
        return invalid.text
    text = " ".join(preview.text for preview in previews)
    return ParsedCommand(action, context, text if action is changing.LINE else f"Dry run: {text}")


def _short_service_name(line: str, line_ctx: LineContext) -> str:
    """Finds ``api`` for ``shop_api`` in a command like ``move``, whose preview does not look up its services."""
    if not OWN_LINE.match(line) or isinstance(request := changing.request_of(line), tuple):
        return ""
    from backends.change.run.bound import named_objects

    objects, snapshot = named_objects(request), line_ctx.snapshot
    if any(service.stack in request.arguments[:1] for service in snapshot.services.values()):
        return ""  # its services are named within that stack
    return next((name for kind, name in objects if kind is Kind.SERVICE and services_shortened_to(snapshot, name)), "")


def _revisions(name: str, line_ctx: LineContext) -> ParsedCommand | str | None:
    """Turns ``:rollback STACK`` into the list of its revisions. Returns ``None`` if no stack is meant."""
    keys = (find(line_ctx.snapshot, name, (Kind.SERVICE, Kind.STACK)),) if name else line_ctx.targets
    action = line_ctx.keymap.by_id("stack.revisions")
    if action is None or len(keys) != 1 or not isinstance(key := keys[0], Key) or key.kind is not Kind.STACK:
        return None
    context = line_ctx.context((key,))
    return refusal(action, context) or ParsedCommand(action, context, action.help)


def parse_batch(commands: Sequence[str], line_ctx: LineContext) -> ParsedCommand | str:
    """Parses several docker commands that were pasted together. Returns an error message if one is invalid.

    Only the first is previewed, because the rest may depend on its result.
    """
    count = len(commands)
    if commands[0].startswith("plan "):
        return f":plan takes one command, not {count}."
    _, error = _first_invalid(commands)
    if error:
        return error
    first = change_line(commands[0], line_ctx)
    if not isinstance(first, ParsedCommand):
        prefix = f"Command 1 of {count}: "
        return first.after(prefix) if isinstance(first, MaybeElsewhere) else f"{prefix}{first}"
    text = "\n".join(commands)
    return replace(
        first,
        context=line_ctx.context((), (text, text)),
        description=f"{count} commands, run in order. {first.description}",
    )


def _short_verb_action(verb: str, rest: str, line_ctx: LineContext) -> ActionSpec | None:
    """Returns the action for a shorthand command that changes something, such as ``:restart web``."""
    actions = [action for action in verbs(line_ctx.keymap).get(verb, ()) if action.lines is not None]
    if len(actions) < 2:
        return next(iter(actions), None)
    key = find(line_ctx.snapshot, rest.split()[0], kinds_of(actions)) if rest else next(iter(line_ctx.targets), None)
    kind = key.kind if isinstance(key, Key) else None
    return next((action for action in actions if kind in action.kinds), actions[0])


def _is_change(line: str) -> bool:
    return OWN_LINE.match(line) is not None or (_DOCKER.match(line) is not None and changing.is_change(line))


def _asks_for_help(line: str) -> bool:
    from backends.change.usage import help_target

    return help_target(line.split()) is not None


def _first_invalid(commands: Sequence[str]) -> tuple[int, str]:
    """Returns (index, error message) for the first invalid docker command in ``commands``.

    Returns ``(0, "")`` if all commands are valid. The arguments of ``commands[0]`` are not checked, because the caller
    checks them.
    """
    count = len(commands)
    for number, line in enumerate(commands, 1):
        if not _is_change(line):
            why = f"Command {number} of {count} is not a supported change; remove it."
            return number - 1, why
        request = changing.request_of(line)
        if number > 1 and isinstance(request, tuple):
            return number - 1, f"Command {number} of {count}: {changing.format_error(request[0])}"
    return 0, ""


def error_span(text: str, line_ctx: LineContext) -> tuple[int, int]:
    """Returns the start and end offsets of the error in a docker command; ``(-1, -1)`` if unknown.

    Only commands that change something, such as ``service update``, are checked. If ``text`` has several commands, the
    first invalid one is used.
    """
    line = text.strip().removeprefix(":").strip()
    verb, _, rest = line.partition(" ")
    if verb == "plan":
        line = rest.strip()
    elif isinstance(commands := separate(line), tuple) and len(commands) > 1:
        index, _ = _first_invalid(commands)
        start = 0
        for before in commands[:index]:
            start = text.find(before, start) + len(before)
        line = commands[index]
        start = text.find(line, start)
        span = error_span(line, line_ctx) if _is_change(line) else (0, len(line))
        return (span[0] + start, span[1] + start) if start >= 0 and span[0] >= 0 else (-1, -1)
    whole = spelled_out(line, line_ctx.keymap)
    if not _is_change(whole):
        return -1, -1
    preview = changing.preview_line(without_script_flags(whole)[0], line_ctx.snapshot)
    offset = text.find(line) - (len(whole) - len(line))
    return (preview.start + offset, preview.end + offset) if preview.invalid and preview.start >= 0 else (-1, -1)
