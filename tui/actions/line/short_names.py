"""Lets a ``:`` command name a service without its stack: ``api`` for ``shop_api``."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace

from backends.util.wording import listing
from tui.actions.line.context import LineContext, ParsedCommand
from tui.views.details.objects import services_shortened_to

#: A name that is a whole word, or starts ``api=3``, ``api.2`` or ``api:/etc``.
_NAME = re.compile(r"(?<!\S)\w[\w-]*(?![^\s=.:])")


def with_full_names(
    line: str, line_ctx: LineContext, parse: Callable[[str, LineContext], ParsedCommand | str]
) -> ParsedCommand | str | None:
    """Parses a line that is invalid as typed. Returns ``None`` if no service's short name makes it valid."""
    snapshot, scope = line_ctx.snapshot, line_ctx.ui.stack_scope
    words = list(_NAME.finditer(line.partition(" -- ")[0]))[" " in line :]
    shorts = {word: sorted(found) for word in words if (found := services_shortened_to(snapshot, word[0], scope))}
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
