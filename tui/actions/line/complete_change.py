"""Tab completion for the subcommands, flags and values of mutating docker commands."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace

from backends.change import candidates, completion
from backends.change.cli.flags import Source
from backends.change.request import OWN_PROGRAM, SHORT
from backends.change.verbs import NOUNS, verb_named
from backends.model import Kind
from tui.actions.line.context import LineContext, Suggestion
from tui.actions.line.own_lines import OWN_LINE, spelled_out

#: Text before the docker command: whitespace, a colon and an optional ``plan``.
_LINE_PREFIX = re.compile(r"\s*:?\s*(plan\s+:?)?", re.IGNORECASE)
_DOCKER_PREFIX = re.compile(r"(?:[$#]\s+)?(?:sudo\s+(?:-\S+\s+)*)?(?:docker\s+(?:(?:-H|--host)[\s=]\s*ssh://\S+\s+)?)?")
#: The type of object behind each completion source, for types that are not kept up to date while another list is shown.
KINDS = {
    Source.IMAGE: Kind.IMAGE,
    Source.SECRET: Kind.SECRET,
    Source.CONFIG: Kind.CONFIG,
    Source.VOLUME: Kind.VOLUME,
    Source.NETWORK: Kind.NETWORK,
    Source.CONTAINER: Kind.CONTAINER,
}


@dataclass(frozen=True, slots=True)
class ChangeWords:
    """The tab completions for the word at the cursor in a docker command."""

    typed: str = ""
    """The part of the word already typed."""
    words: tuple[Suggestion, ...] = ()
    missing_kind: Kind | None = None
    """A kind of object, such as images, that must be loaded from the engine before its names can be suggested."""
    has_verb: bool = False
    """True if the line already has a full docker subcommand, such as ``service update``."""
    planned: bool = False
    """Whether the line starts with ``plan``, which requests a dry run."""


def docker_start(text: str) -> tuple[int, bool]:
    """Finds where the docker command starts in ``text``, a line typed at the ``:`` prompt.

    Returns (offset, dry run). The user requests a dry run by typing the word ``plan`` before the command.
    """
    match = _LINE_PREFIX.match(text)
    assert match is not None
    return match.end(), match[1] is not None


def change_words(text: str, cursor: int, line_ctx: LineContext) -> ChangeWords | None:
    """Returns completions for the word at the cursor in a docker command, such as ``docker service update``.

    Returns ``None`` unless the line is a docker command that changes something.
    """
    start, planned = docker_start(text)
    if cursor < start:
        return None
    line = spelled_out(text[start:], line_ctx.keymap) if " " in text[start:cursor] else text[start:]
    start = len(text) - len(line)  # negative if ``dnet-tui`` was prepended
    at = cursor - start
    prefix = _DOCKER_PREFIX.match(line)
    assert prefix is not None
    args = line[prefix.end() : at].split(None, 2)
    if line[prefix.end() : at].endswith((" ", "\t")) and len(args) < 3:
        args.append("")
    marked = planned or bool(prefix[0].strip())
    if prefix[0].strip() and len(args) > 1 and args[0] in SHORT:
        args = [*SHORT[args[0]], " ".join(args[1:])]
    if (len(args) > 1 and args[0] not in (*NOUNS, OWN_PROGRAM)) or (not marked and len(args) < 2):
        return None
    has_verb = len(args) > 2 and verb_named(*args[:2]) is not None
    if len(args) > 2 and not has_verb:
        return None
    return replace(_complete(text, start, line, at, has_verb, line_ctx), planned=planned)


def _complete(text: str, start: int, line: str, at: int, has_verb: bool, line_ctx: LineContext) -> ChangeWords:
    snapshot = line_ctx.snapshot
    context = candidates.CompletionContext(
        snapshot,
        line_ctx.environ,
        api_version=snapshot.engine.api_version if snapshot.engine is not None else "",
        paths=line_ctx.paths,
        is_local=line_ctx.engine_is_local,
    )
    result = completion.complete(line, at, context)
    typed = line[result.start : result.end]
    offered = result.candidates
    is_own = OWN_LINE.match(line) is not None
    if is_own and has_verb and typed.startswith("-") and not result.flag and "--plan".startswith(typed):
        offered += (candidates.Candidate("--plan", "Show the plan without changing anything"),)
    if is_own and not typed and result.source is Source.STACK and "deploy" in line.split()[:3]:
        offered = ()  # tab must not choose a stack that the user did not name
    if not has_verb:
        # Subcommands match by prefix only; names match more loosely.
        offered = tuple(candidate for candidate in offered if candidate.text.startswith(typed))
    head, tail = text[: start + result.start], text[start + result.end :]
    title = f"{OWN_PROGRAM} …" if is_own and not has_verb else _title(result, offered, has_verb)
    words = []
    for candidate in offered:
        blank = "" if candidate.more or tail.startswith(" ") else " "
        cursor = len(head) + len(candidate.text) + (0 if candidate.more else 1)
        shown = f"+ create “{candidate.creates}”" if candidate.creates else candidate.text
        insert = f"{head}{candidate.text}{blank}{tail}"
        words.append(
            Suggestion(
                shown, candidate.detail, insert, cursor=cursor, typed=typed, title=title, creates=candidate.creates
            )
        )
    missing = KINDS.get(result.source)
    unlisted = missing if missing is not None and missing not in snapshot.listed else None
    return ChangeWords(typed, tuple(words), unlisted, has_verb)


def _title(result: completion.Completion, offered: tuple[candidates.Candidate, ...], has_verb: bool) -> str:
    if result.flag:
        return f"--{result.flag}"
    if not has_verb:
        return "docker …"
    if offered and offered[0].text.startswith("-"):
        return "Flags"
    return f"{result.source.value.capitalize()}s" if result.source.value else "Values"
