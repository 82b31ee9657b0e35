"""Finds the form that corresponds to a docker command."""

from __future__ import annotations

from tui.actions.line.complete_change import docker_start
from tui.actions.line.context import LineContext
from tui.actions.line.own_lines import OWN_LINE, spelled_out
from tui.views.locations import Location


def _words(text: str) -> tuple[str, ...]:
    from backends.change.cli.flag_error import FlagError
    from backends.change.cli.words import line_words
    from backends.change.line import docker_words

    words = line_words(text)
    rest = words if isinstance(words, FlagError) else docker_words(words)
    return () if isinstance(rest, FlagError) else tuple(word.text for word in rest[:2])


def has_form(text: str) -> bool:
    """Returns whether dnet-tui has a form for the docker subcommand in ``text``, such as ``service create``."""
    from tui.forms.registry import BY_SUBCOMMAND

    words = _words(text[docker_start(text)[0] :])
    return words in BY_SUBCOMMAND or words[:1] == ("deploy",)


def form_location_of(text: str, line_ctx: LineContext) -> Location | str:
    """Returns the navigation target (``Location``) that opens a form prefilled from the docker command ``text``.

    Returns an error message instead if, for example, the command has no form.
    """
    from backends.change.cli.environment import CommandEnvironment
    from tui.forms.registry import BY_SUBCOMMAND, form, form_location
    from tui.forms.values import pasted_line

    line = spelled_out(text[docker_start(text)[0] :].strip(), line_ctx.keymap)
    if "docker" not in line.split()[:4] and not OWN_LINE.match(line):
        line = f"docker {line}"
    words = _words(line)
    name = BY_SUBCOMMAND.get(words)
    if name is None:
        return "This command cannot be edited in a form."
    engine = line_ctx.snapshot.engine
    pasted = pasted_line(line, CommandEnvironment(api_version=engine.api_version if engine is not None else ""))
    spec = form(name)
    if spec.key_of is None:
        # A subcommand without arguments opens an empty form. Otherwise the form parses the line and shows any errors.
        return form_location(name, None, "" if line.endswith((" ".join(words), spec.verb.short_name)) else line)
    if pasted is None or pasted.request is None:
        return "The form needs the name of the object: type it first."
    key = spec.key_of(pasted.request, line_ctx.snapshot)
    if key is None:
        return f"{pasted.request.arguments[0]} does not exist."
    return form_location(name, key, line)
