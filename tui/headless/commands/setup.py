"""The subcommands about dnet-tui itself."""

from __future__ import annotations

from tui.config.option_types import Switch
from tui.headless.commands.spec import (
    ConfiguredCommand,
    Subcommand,
)

GROUP = "Set up"


class ConfigCommand(ConfiguredCommand):
    name = "config"
    summary = "print the configuration's path and errors"
    changes = False
    runner = "config"
    uses_files = True
    sample = Switch("print a sample file instead")
    exit_codes = {0: "valid", 1: "errors"}


class CompletionCommand(Subcommand):
    name = "completion"
    summary = "print a shell's completion script"
    usage = ("bash|zsh|fish",)
    changes = False
    runner = "completion"
    line = Switch("complete the line on stdin, for those scripts")
    exit_codes = {0: "success"}
    notes = (
        "Without the .deb, add one line to your shell's startup file:\n"
        "  source <(dnet-tui completion bash)\n"
        "  source <(dnet-tui completion zsh)\n"
        "  dnet-tui completion fish | source"
    )


class ManCommand(Subcommand):
    name = "man"
    summary = "print the manual page"
    changes = False
    runner = "man"
    exit_codes = {0: "success"}
    notes = "  dnet-tui man | man -l -"
