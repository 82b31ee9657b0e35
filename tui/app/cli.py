"""The command-line entry point: runs a subcommand, or draws a placeholder screen and starts the UI.

Only the lightest standard library modules are imported at the top, because ``--help`` must respond instantly and the
placeholder must appear before Textual is loaded.
"""

from __future__ import annotations

import os
import sys
import warnings

from backends.util import folders
from tui.config.options import VERSION, StartError, StartOptions, UsageError, check, parse_option, show

#: Advice for docker's commands that are not subcommands here.
_INSTEAD = {
    "logs": "use docker service logs, or press l in the UI",
    "scale": "use dnet-tui do docker service scale SERVICE=N",
    **{noun: f"use dnet-tui {noun}s, or dnet-tui do docker {noun} ..." for noun in ("service", "stack", "node")},
}


def main(arguments: list[str] | None = None) -> int:
    """Runs ``dnet-tui`` and returns the exit code.

    Returns 2 for a usage error. Returns 1 after a crash, for an unusable engine address, or for an unusable replay
    file.
    """
    # Libraries and child processes must use the same home directory, even in a systemd unit without HOME.
    os.environ["HOME"] = folders.home()
    _drop_relative_search_paths()
    if not sys.warnoptions:  # neither -W nor PYTHONWARNINGS: warnings are for developers, not users
        warnings.simplefilter("ignore")
    arguments = sys.argv[1:] if arguments is None else arguments
    if not sys.stdout:
        return _fail(arguments, "dnet-tui: stdout is closed; use > /dev/null to discard the output", 1)
    try:
        options = parse(arguments)
    except UsageError as problem:
        return _fail(arguments, f"dnet-tui: {problem}", 2)
    if options.command:
        try:
            from tui.headless.main import main as headless

            return headless(options)
        except Exception as crash:
            return _crash(options, crash)
    if options.help:
        from tui.headless.help import main_help

        return show(main_help())
    if options.version:
        return show(f"dnet-tui {VERSION}\n")
    if not (os.isatty(0) and os.isatty(1)):
        from backends.util import own_container

        text = "dnet-tui: input and output must be a terminal; with ssh, use ssh -t HOST dnet-tui"
        text += "; docker run needs -it" if own_container.inside() else ""
        return _fail(arguments, text, 2)
    if os.environ.get("TERM", "") in ("", "dumb"):
        sys.stderr.write("dnet-tui: TERM must name a terminal, such as xterm-256color\n")
        return 2
    return _run(options)


def parse(arguments: list[str]) -> StartOptions:
    """Parses the command line up to the name of a subcommand. Raises ``UsageError``."""
    options, rest = StartOptions(), list(arguments)
    while rest and rest[0].startswith("-"):
        parse_option(options, rest.pop(0), rest)
    if rest:
        from tui.headless.commands import COMMANDS

        options.command, *options.args = rest
        if options.command not in COMMANDS:
            from difflib import get_close_matches

            near = "".join(f"did you mean {match}?" for match in get_close_matches(options.command, COMMANDS, 1))
            hint = _INSTEAD.get(options.command) or near or "see dnet-tui --help"
            raise UsageError(f"unknown command {options.command}; {hint}")
    check(options)
    return options


def _fail(arguments: list[str], text: str, code: int) -> int:
    from tui.headless.commands import COMMANDS
    from tui.headless.failure import report_failure

    # The intended command even if parsing failed, as in `-H check`, where the address is missing.
    return report_failure(next((word for word in arguments if word in COMMANDS), ""), arguments, text, code)


def _crash(options: StartOptions, crash: Exception) -> int:
    from tui.headless.failure import report_crash

    return report_crash(options, crash)


def _drop_relative_search_paths() -> None:
    """Removes relative directories from ``PATH``, ``LD_LIBRARY_PATH`` and ``PYTHONPATH``.

    Programs must never be looked up in the current directory. Other users may be able to write there, and could plant a
    fake sh, ssh, docker or credential helper. Empty entries are removed too, since they mean the current directory.
    """
    for name in ("PATH", "LD_LIBRARY_PATH", "PYTHONPATH"):
        if absolute := [entry for entry in os.environ.pop(name, "").split(":") if entry.startswith("/")]:
            os.environ[name] = ":".join(absolute)
    os.environ.setdefault("PATH", os.defpath)


def _run(options: StartOptions) -> int:
    from tui.app.start.skeleton import Skeleton

    skeleton = Skeleton(options)
    skeleton.show()
    try:
        # The heavy imports. Garbage collection is pointless while modules are loading.
        import gc

        gc.disable()
        # Reduce input latency: a key press passes through three threads, each of which waits for the GIL and the GC.
        gc.set_threshold(5000)
        sys.setswitchinterval(0.0005)
        from tui.config.first_requests import send_first_requests

        responses = send_first_requests(options)
        from tui.app.start.startup import Startup

        startup = Startup(options, skeleton, responses)
        startup.load()
        from tui.app.bootstrap import run

        return run(options, startup)
    except KeyboardInterrupt:
        return 130
    except (UsageError, StartError) as problem:
        skeleton.restore()
        sys.stderr.write(f"dnet-tui: {problem}\n")
        return 2 if isinstance(problem, UsageError) else 1
    except Exception as crash:
        skeleton.restore()
        return _crash(options, crash)
    finally:
        skeleton.restore()


if __name__ == "__main__":
    sys.exit(main())
