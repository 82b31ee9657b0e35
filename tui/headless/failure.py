"""Reports a failed command or a crash on the standard streams, and chooses the exit code."""

from __future__ import annotations

import contextlib
import os
import sys
from itertools import takewhile

from backends.util import folders
from tui.config.options import StartOptions, log_path


def report_failure(command: str, args: list[str], text: str, code: int) -> int:
    """Prints why a command failed and returns the exit code.

    For ``dnet-tui check``, prints a Nagios-style ``UNKNOWN`` status to stdout and returns 3. A monitoring system would
    take exit code 1 or 2 to mean that the cluster is in a warning or critical state.
    """
    from backends.util.redaction import redacted_error
    from tui.headless.commands import COMMANDS
    from tui.headless.commands.changes import DockerCommand
    from tui.headless.commands.data import BackupCommand
    from tui.headless.commands.spec import Subcommand

    text = redacted_error(text)
    declared = COMMANDS.get(command, Subcommand)
    if declared.is_monitor:
        try:
            from tui.headless.check import unknown

            return unknown(text, "--json" in args)
        except Exception:  # there is no stdout, or it is full
            code = 3
    sys.stderr.write(f"{text}\n")
    own = (
        list(takewhile(lambda word: word not in ("--", "docker"), args))
        if issubclass(declared, DockerCommand)
        else args
    )
    as_json = declared.errors_as_json and "--json" in own and "--plan" not in own
    with contextlib.redirect_stdout(sys.stderr if declared is BackupCommand and "-" in own else sys.stdout):
        record_error(text.removeprefix("dnet-tui: "), as_json=as_json)
    return declared.error_code if code == 1 else code


def record_error(text: str, *, as_json: bool) -> None:
    """Prints an error message as a JSON object, if ``do`` or a stack command was run with ``--json``.

    This gives a script JSON to parse even if the command fails before the engine returns a result.
    """
    if as_json and sys.stdout:
        from tui.headless import plain

        with contextlib.suppress(OSError):  # the error may be that stdout is full
            plain.record({"outcome": "error", "text": text, "seconds": 0.0, "ids": [], "revision": None, "causes": []})


def report_crash(options: StartOptions, crash: Exception) -> int:
    """Prints a one-line crash message, writes the traceback to the log, and returns the exit code."""
    import traceback

    from backends.util.redaction import redacted_text

    path = options.log_file or log_path()
    try:
        os.makedirs(os.path.dirname(path) or ".", mode=0o700, exist_ok=True)
        with open(path, "a", encoding="utf-8") as log:
            log.write(redacted_text("".join(traceback.format_exception(crash))))
        where = f"the details are in {path}"
    except OSError as problem:
        where = f"the details could not be saved. {folders.write_error_message(path, problem)}"
    message = redacted_text(str(crash)).strip().partition("\n")[0] or type(crash).__name__
    return report_failure(options.command, options.args, f"dnet-tui crashed: {message}; {where}", 1)
