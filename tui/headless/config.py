"""``dnet-tui config``: prints the configuration file's path and errors, or a sample configuration."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path

from backends.engine.contexts import list_contexts
from backends.util import folders
from tui.config.guards import is_address
from tui.config.settings import Settings, SettingsProblem, keymap_of
from tui.headless import plain
from tui.headless.commands.setup import ConfigCommand
from tui.text.clean import clean

SAMPLE = Path(__file__).parents[1].joinpath("config", "config.example.toml")


def run(settings: Settings, problems: Sequence[SettingsProblem], args: ConfigCommand) -> int:
    if args.sample:
        plain.write(SAMPLE.read_text(encoding="utf-8"))
        return 0
    path = Path(folders.config_file())
    plain.write(f"{clean(str(path))}\n")
    errors = [*map(str, problems), *keymap_of(settings)[1]]
    for text in errors:
        plain.write(f"{clean(text)}\n")
    if settings.readonly_reason:
        plain.write("All changes are refused until this is fixed.\n")
    if settings.via_swarm == "never":
        for name in (name for name, context in settings.contexts.items() if context.via_swarm in ("ask", "always")):
            plain.print_message(f'contexts.{name}.via_swarm has no effect: via_swarm = "never" applies to all contexts')
    context_names = {entry.name.casefold() for entry in list_contexts(os.environ, Path(folders.home()))}
    for name in settings.contexts:
        reported = any(f"contexts.{name}:" in text for text in errors)
        if not is_address(name) and name.casefold() not in context_names and not reported:
            plain.print_message(f"contexts.{name} has no effect: there is no such docker context")
    if not errors and not path.exists():
        plain.print_message("the file does not exist yet; dnet-tui config --sample prints one")
    return 1 if errors else 0
