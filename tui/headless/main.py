"""Parses a subcommand's arguments, and shows its help or runs it."""

from __future__ import annotations

import gc

from tui.config.options import VERSION, StartOptions, UsageError, show
from tui.headless import arguments
from tui.headless.commands.spec import ConfiguredCommand
from tui.headless.failure import report_failure
from tui.headless.help import command_help


def main(options: StartOptions) -> int:
    try:
        args = arguments.parse(options)
        if options.help:
            code = show(command_help(type(args)))
        elif options.version:
            code = show(f"dnet-tui {VERSION}\n")
        elif isinstance(args, ConfiguredCommand):
            # Most Python objects live until the command exits, so frequent garbage collection would free little.
            gc.set_threshold(50_000)
            from tui.headless.program import run

            code = run(options, args)
        else:
            code = args.load_runner()(args)
    except UsageError as problem:
        return report_failure(options.command, options.args, f"dnet-tui: {problem}", 2)
    if args.is_monitor and code not in args.exit_codes:  # killed by a signal, or the pipe was closed
        return report_failure(options.command, options.args, "dnet-tui: interrupted", code)
    return code
