"""Tab completion for the ``:`` prompt: command names, then their arguments."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from heapq import nsmallest
from itertools import pairwise
from typing import TYPE_CHECKING

from backends.model import Key, Kind
from backends.util.quoting import quote
from tui.actions.exec_targets import EXEC_KINDS
from tui.actions.keys.names import display
from tui.actions.line import docker_lines
from tui.actions.line.command import applicable_action, takes_name
from tui.actions.line.context import NAMED, LineContext, Suggestion, kinds_of, verbs
from tui.actions.network.forwarding import exposed
from tui.actions.shell import LOOKUP_ORDER
from tui.actions.spec import ActionSpec
from tui.views.details.objects import find, ids_by_name, name_of
from tui.views.filter import fields
from tui.views.logs.flags import FLAGS, SHORT, VALUES

if TYPE_CHECKING:
    from tui.actions.line.complete_change import ChangeWords

#: Minimum prefix length for suggesting object names; shorter prefixes match only command names.
_NAME_FROM = 2
#: Maximum number of names per completion.
_MAX_NAMES = 200
#: Suggestions for ``:since``, which accepts other time spans too.
_TIME_SPANS = ("1m", "5m", "15m", "30m", "1h", "1d", "all")


def complete(text: str, cursor: int, line_ctx: LineContext) -> tuple[Suggestion, ...]:
    """Returns the tab completions for input at the ``:`` prompt, best first.

    A completion usually replaces the whole line. In docker commands that make changes, such as ``docker run``, it
    replaces only the word at the cursor.
    """
    change = complete_change_line(text, cursor, line_ctx)
    if change is not None and (change.has_verb or change.planned):
        return change.words
    changes = change.words if change is not None else ()
    views = _lines(text, cursor, line_ctx)
    # After a partial word (``service up``), docker subcommands come first. After ``service `` alone, the view does.
    both = (*views, *changes) if change is None or not change.typed else (*changes, *views)
    unique = {suggestion.insert.strip().removeprefix(":"): suggestion for suggestion in reversed(both)}
    return tuple(suggestion for suggestion in both if unique[suggestion.insert.strip().removeprefix(":")] is suggestion)


#: Start of a line that may be a mutating docker command. ``backends.change`` is imported only for such lines.
_DOCKER = re.compile(
    rf"\s*:?\s*(?:[$#]\s|sudo\b|docker\b"
    rf"|(?:plan|deploy|move|copy-image|backup|restore|update-network|dnet-tui|{'|'.join(docker_lines.NOUNS)})\s)",
    re.I,
)


def complete_change_line(text: str, cursor: int, line_ctx: LineContext) -> ChangeWords | None:
    """Completes the word at the cursor in a docker command that changes something, such as ``docker run``.

    Returns ``None`` for any other input.
    """
    if not _DOCKER.match(text):
        return None
    from tui.actions.line.complete_change import change_words

    return change_words(text, cursor, line_ctx)


def _lines(text: str, cursor: int, line_ctx: LineContext) -> tuple[Suggestion, ...]:
    line = text[:cursor].removeprefix(":").lstrip()
    first, blank, _ = line.partition(" ")
    if not blank:
        return tuple(_first(first.lower(), first, line_ctx))
    words = line.split()
    rest = docker_lines.docker_arguments(words)
    if rest is None and first not in verbs(line_ctx.keymap) and any(first == d.words[0] for d in docker_lines.LINES):
        rest = tuple(words)
    if rest is not None or docker_lines.is_docker_line(words):
        return tuple(_docker(line, words, line_ctx))
    actions = verbs(line_ctx.keymap).get(first.lower())
    return tuple(_arguments(actions, first, line[len(first) :].lstrip(), line_ctx)) if actions else ()


def _first(prefix: str, typed: str, line_ctx: LineContext) -> Iterator[Suggestion]:
    seen: set[str] = set()
    by_verb = verbs(line_ctx.keymap)
    starts: list[tuple[str, ActionSpec]] = []
    aliased: list[tuple[str, ActionSpec]] = []
    for action in line_ctx.keymap.actions:
        if not action.verb or action.verb in seen:
            continue
        seen.add(action.verb)
        if action.verb.startswith(prefix):
            starts.append((action.verb, applicable_action(by_verb[action.verb], line_ctx)))
        else:
            aliased += [(alias, action) for alias in action.aliases if alias.startswith(prefix)][:1]
    for alias, line in line_ctx.keymap.aliases.items():
        if alias.startswith(prefix):
            yield Suggestion(f":{alias}", f"your alias for :{line}", alias)
    for word, action in (*sorted(starts, key=lambda item: item[0]), *sorted(aliased, key=lambda item: item[0])):
        yield _verb(word, action, line_ctx)
    if "docker".startswith(prefix) and prefix:
        yield Suggestion(":docker …", "a docker command", "docker ")
    if len(typed) >= _NAME_FROM:
        for name, what in _names(typed, NAMED, line_ctx):
            yield Suggestion(f":{name}", f"{what}; go to it", name)


def _verb(word: str, action: ActionSpec, line_ctx: LineContext) -> Suggestion:
    others = [other for other in (action.verb, *action.aliases) if other != word and len(other) > 1]
    also = f"; also :{others[0]}" if others else ""
    takes_args = bool(action.arguments)
    shown = f":{word} {action.arguments}" if takes_args and not action.arguments.startswith("[") else f":{word}"
    key = display(action.keys[0]) if action.keys else ""
    description = action.help.removesuffix(".")
    if takes_name(action):
        # With a row under the cursor, suggest the whole line.
        kinds = kinds_of(verbs(line_ctx.keymap)[action.verb])
        row = next((key for key in line_ctx.targets if key.kind in kinds), None)
        if row is not None:
            name = name_of(line_ctx.snapshot, row)
            return Suggestion(f":{word} {name}", description, f"{word} {quote(name)}", key)
    return Suggestion(shown, f"{description}{also}", f"{word} " if takes_args else word, key)


def _arguments(actions: list[ActionSpec], verb: str, typed: str, line_ctx: LineContext) -> Iterator[Suggestion]:
    action = actions[0]
    if action.id.startswith("view."):
        yield from _filters(action.id.removeprefix("view."), verb, typed, line_ctx)
        return
    if action.choices is not None or action.id == "logs.since":
        for word in action.choices(line_ctx.context(())) if action.choices is not None else _TIME_SPANS:
            if word.startswith(typed) or (action.id == "scope" and typed in word):
                yield Suggestion(f":{verb} {word}", action.title, f"{verb} {quote(word)}")
        return
    if action.id == "run.all":
        if " " not in typed.strip():
            for name, description in (
                *_names(typed.strip(), (Kind.SERVICE,), line_ctx),
                *(("nodes", "all nodes"),) * ("nodes".startswith(typed.strip())),
            ):
                yield Suggestion(f":{verb} {name} --", description, f"{verb} {quote(name)} -- ")
        return
    if action.id == "forward.port":
        yield from _forward(verb, typed, line_ctx)
    elif "LOCAL" in action.arguments:
        head, blank, last = typed.rpartition(" ")
        for path, description in line_ctx.paths(last, None):
            yield Suggestion(f":{verb} {path}", description, f"{verb} {head}{blank}{quote(path)}")
    elif action.id == "logs":
        yield from _logs(f"{verb} {typed}", 1, kinds_of(actions), line_ctx)
    elif action.id == "shell.exec":
        yield from _exec(verb, typed, EXEC_KINDS, line_ctx)
    elif action.id == "shell.copy":
        yield from _exec(verb, typed, action.kinds, line_ctx)
    elif takes_name(action) and " " not in typed.strip():
        for name, description in _names(typed.strip(), kinds_of(actions), line_ctx):
            yield Suggestion(f":{verb} {name}", description, f"{verb} {quote(name)}")


def _logs(line: str, verb_words: int, kinds: Iterable[Kind], line_ctx: LineContext) -> Iterator[Suggestion]:
    head, _, last = line.rpartition(" ")
    words = [SHORT.get(word, word) for word in head.split()]
    named = any(word[0] != "-" and before not in VALUES for before, word in pairwise(words[verb_words - 1 :]))
    if words[-1] in VALUES:
        offers = [(value, FLAGS[words[-1]]) for value in VALUES[words[-1]] if value.startswith(last)]
    elif named or last.startswith("-"):
        offers = [(flag, text) for flag, text in FLAGS.items() if flag.startswith(last) and flag not in words]
    else:
        offers = _names(last, kinds, line_ctx)
    for word, description in offers:
        shown = f":{head} {word}" if len(words) == verb_words else word
        yield Suggestion(shown, description, f"{head} {quote(word)}{' ' * (word in VALUES)}")


_FORWARD_OPTIONS = (
    ("--port", "the container's port"),
    ("--local", "the port on this machine"),
    ("--all-users", "allow other local users to connect"),
)


def _forward(verb: str, typed: str, line_ctx: LineContext) -> Iterator[Suggestion]:
    """Completes the arguments of ``:forward``: options, exposed ports, and service, task or container names."""
    name, _, last = typed.rpartition(" ")
    before = f"{verb} {name} " if name else f"{verb} "
    if last.startswith("-"):
        for option, description in _FORWARD_OPTIONS:
            if option.startswith(last) and option not in typed:
                yield Suggestion(f":{before}{option}", description, f"{before}{option} ")
        return
    row = next((key for key in line_ctx.targets if key.kind in EXEC_KINDS), None)
    named = name.removesuffix("--port").strip()
    key = find(line_ctx.snapshot, named, LOOKUP_ORDER) if named else row
    for port in exposed(line_ctx.ui, line_ctx.snapshot, key) if isinstance(key, Key) else ():
        if str(port).startswith(last) and str(port) != last:
            yield Suggestion(f":{before}{port}", "exposed port", f"{before}{port}")
    if not name:
        for candidate, description in _names(last, EXEC_KINDS, line_ctx):
            yield Suggestion(f":{verb} {candidate}", description, f"{verb} {quote(candidate)} ")


_EXEC_OPTIONS = (
    ("-u ", "as another user"),
    ("-w ", "in another working directory"),
    ("-e ", "with an environment variable, NAME=VALUE"),
    ("-- ", "the command, instead of a shell"),
)


def _exec(verb: str, typed: str, kinds: Iterable[Kind], line_ctx: LineContext) -> Iterator[Suggestion]:
    head, _, last = typed.rpartition(" ")
    if " -- " in f" {typed} " or head.endswith((" -u", " -w", " -e")):
        return
    if not head.strip():
        for name, description in _names(last, kinds, line_ctx):
            yield Suggestion(f":{verb} {name}", description, f"{verb} {quote(name)} ")
        return
    for option, description in _EXEC_OPTIONS:
        if option.startswith(last):
            line = f"{verb} {head} {option}"
            yield Suggestion(f":{line.rstrip()}", description, line)


def _filters(view: str, verb: str, typed: str, line_ctx: LineContext) -> Iterator[Suggestion]:
    """Completes the last word of a table filter, such as ``:services we``, with object names and ``FIELD=`` keys."""
    table = line_ctx.tables.get(view)
    if table is None:
        return
    head, _, last = typed.rpartition(" ")
    before = f"{verb} {head} " if head else f"{verb} "
    if table.kind is not None and not last.startswith("!") and "=" not in last:
        for name, what in _names(last, (table.kind,), line_ctx):
            yield Suggestion(f":{before}{name}", what, f"{before}{quote(name)}")
    for field in fields(table):
        if field.startswith(last) and last != field:
            yield Suggestion(f":{before}{field}=", "filter by field", f"{before}{field}=")


def _docker(line: str, words: list[str], line_ctx: LineContext) -> Iterator[Suggestion]:
    rest = docker_lines.docker_arguments(words)
    typed = list(words if rest is None else rest)
    lead = words[: len(words) - len(typed)]
    open_word = "" if line.endswith(" ") else (typed.pop() if typed else "")
    seen: set[str] = set()
    for pattern in docker_lines.LINES:
        depth = len(typed)
        if "list" in pattern.words:
            continue
        if depth < len(pattern.words) and list(pattern.words[:depth]) == typed:
            word = pattern.words[depth]
            if not word.startswith(open_word) or word in seen:
                continue
            seen.add(word)
            whole = " ".join([*lead, *pattern.words[: depth + 1]])
            last = depth + 1 == len(pattern.words)
            more = not last or bool(pattern.kinds) or pattern.raw
            description = _describe_verb(pattern.verb, line_ctx) if last else f"docker {word} …"
            yield Suggestion(f":{whole}", description, f"{whole} " if more else whole)
        elif tuple(typed[: len(pattern.words)]) == pattern.words and pattern.verb == "logs":
            yield from _logs(line, len(lead) + len(pattern.words), pattern.kinds, line_ctx)
        elif tuple(typed[: len(pattern.words)]) == pattern.words and not open_word.startswith("-"):
            named = [word for word in typed[len(pattern.words) :] if not word.startswith("-")]
            kinds = EXEC_KINDS if pattern.verb == "exec" else pattern.kinds
            if named or not kinds:
                continue
            before = " ".join([*lead, *typed])
            for name, description in _names(open_word, kinds, line_ctx):
                yield Suggestion(f":{before} {name}", description, f"{before} {quote(name)}")


def _describe_verb(verb: str, line_ctx: LineContext) -> str:
    actions = verbs(line_ctx.keymap).get(verb)
    return f"same as :{verb}, {actions[0].title}" if actions else ""


def _names(prefix: str, kinds: Iterable[Kind], line_ctx: LineContext) -> list[tuple[str, str]]:
    """Returns (name, kind) for the objects whose name contains the typed text ``prefix``, ignoring case.

    Names that start with the text come first.
    """
    needle = prefix.strip("\"'").lower()
    matches = [
        (at > 0, name, kind)
        for kind in frozenset(kinds).intersection(NAMED)
        for name in ids_by_name(line_ctx.snapshot, kind)
        if (at := name.lower().find(needle)) >= 0
    ]
    return [(name, kind.value) for _, name, kind in nsmallest(_MAX_NAMES, matches)]
