"""Lets a ``:`` command name a service without its stack: ``api`` for ``shop_api``."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace

from backends.util.wording import listing
from tui.actions.line.context import LineContext, ParsedCommand

#: A name that is a whole word, or starts ``api=3``, ``api.2`` or ``api:/etc``.
_NAME = re.compile(r"(?<!\S)\w[\w-]*(?![^\s=.:])")


def with_full_names(
    line: str, line_ctx: LineContext, parse: Callable[[str, LineContext], ParsedCommand | str]
) -> ParsedCommand | str | None:
    """Parses a line that is invalid as typed. Returns ``None`` if no service's short name makes it valid."""
    services = line_ctx.snapshot.services.values()

    def full_names(short: str) -> list[str]:
        named = [one for one in services if one.name.endswith(short) and one.name in (short, f"{one.stack}_{short}")]
        if any(one.name == short for one in named):
            return []
        return sorted(one.name for one in [one for one in named if one.stack == line_ctx.ui.stack_scope] or named)

    words = list(_NAME.finditer(line.partition(" -- ")[0]))
    shorts = {word: names for word in words[" " in line :] if (names := full_names(word[0]))}
    # One word at a time first: in ``image redis redis``, only the first is a service.
    for chosen in [*([word] for word in shorts), *([list(shorts)] if len(shorts) > 1 else [])]:
        text = line
        for word in reversed(chosen):
            text = text[: word.start()] + shorts[word][0] + text[word.end() :]
        if isinstance(command := parse(text, line_ctx), ParsedCommand):
            if unclear := next((word for word in chosen if len(shorts[word]) > 1), None):
                return f"{unclear[0]} matches {listing(shorts[unclear], max_items=3)}; use the full name."
            return replace(command, full_line=text)
    return None
