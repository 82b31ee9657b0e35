"""Finds the values of a command that cannot be sent, because the Engine API takes only UTF-8."""

from __future__ import annotations

import re
from collections.abc import Iterator

from backends.change.cli.flag_error import FlagError
from backends.change.cli.flags import Flag, Source
from backends.change.request import Request
from backends.change.verbs import verb_of
from backends.util.utf8 import HINT, encoding_problem

#: The local path inside the value of a flag that also takes other things.
_EMBEDDED_PATHS = {
    "security-opt": re.compile(r"\Aseccomp[=:].*", re.DOTALL),
    "external-ca": re.compile(r'(?:\A|,)(?:"cacert=[^"]*"|cacert=[^,]*)', re.IGNORECASE),
}


def encoding_errors(request: Request) -> tuple[FlagError, ...]:
    """Local paths may have any bytes, since only the content of their files is sent."""
    return tuple(
        FlagError(problem, name, suggestion=HINT, is_refusal=True)
        for name, label, text in _sent_values(request)
        if (problem := encoding_problem(label, text))
    )


def _sent_values(request: Request) -> Iterator[tuple[str, str, str]]:
    """Yields the name of a flag or argument, its label in a message, and its value."""
    for name, values in request.options.items:
        for value in values:
            yield name, f"--{name}", _without_path(value, request.flags[name])
    verb = verb_of(request)
    for index, value in enumerate(request.arguments):
        if verb.source(index) is not Source.FILE:
            name = verb.argument(index)
            yield name, f"the argument {name}", value


def _without_path(value: str, flag: Flag) -> str:
    if flag.source is Source.FILE:
        return ""
    path = _EMBEDDED_PATHS.get(flag.name)
    return path.sub("", value) if path else value
