"""Non-interactive subcommands for scripts, such as ``ps``, ``services``, ``exec`` and ``events``.

``tui.config.options.COMMANDS`` lists them all. They share their backend code and messages with the UI, but import
neither Textual nor Rich's console.

Scripts rely on the exit codes: see ``docs/headless.md``.
"""

from __future__ import annotations

import gc

from tui.config.options import VERSION, StartOptions, UsageError, show
from tui.headless.failure import report_failure


def main(options: StartOptions) -> int:
    """Runs the sub-command given in ``options`` and returns the exit code."""
    from tui.headless import arguments

    try:
        args = arguments.parse(options)
        if options.help:
            return show(arguments.help_text(options.command))
        if options.version:
            return show(f"dnet-tui {VERSION}\n")
        # These two need neither the configuration nor a cluster.
        if options.command == "completion":
            from tui.headless import completion

            return completion.run(args)
        if options.command == "man":
            from tui.headless import man

            return show(man.page())
    except UsageError as problem:
        return report_failure(options.command, options.args, f"dnet-tui: {problem}", 2)
    # Most Python objects live until the command exits, so frequent garbage collection would free little.
    gc.set_threshold(50_000)
    from tui.headless.program import run

    return run(options, args)
