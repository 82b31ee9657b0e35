"""The global command-line options.

Only the lightest standard library modules are imported, because this runs before anything is drawn.
"""

from __future__ import annotations

import os
import sys

from backends.util import folders
from tui.config.option_types import Option, Switch, TextOption, options_of
from tui.views import tabs

VERSION = "1.4.0"


THEMES = ("auto", "dark", "light", "ansi")


class UsageError(Exception):
    """An invalid command line; the message is one sentence for the user."""


class StartError(Exception):
    """The UI cannot start; the message says why."""


class StartOptions:
    """The global options, and the subcommand with its unparsed arguments."""

    host = TextOption("URL", "engine to connect to: unix:///path, tcp://host:2376 or ssh://user@host", "-H")
    context = TextOption("NAME", "docker context to use; repeat it to open several in the UI", "-c")
    demo = Switch("use a simulated swarm")
    demo_if_none = Switch("if no engine responds, show the error and start the demo")
    scene = TextOption("NAME", "")
    view = TextOption("NAME", "view to start in: " + ", ".join(tabs.names()), "-v", tabs.names())
    scope = TextOption("NAME", "show only this stack or Compose project")
    at = TextOption("TIME", "show the cluster at a recorded time, such as 'yesterday 03:12'")
    replay = TextOption("FILE", "replay a file from `dnet-tui snapshot`; needs no engine")
    readonly = Switch("refuse every change")
    via_swarm = Switch("if SSH cannot reach a node, connect through a temporary swarm service with root access")
    theme = TextOption("NAME", "auto, dark, light or ansi (16 terminal colours)", choices=THEMES)
    ascii = Switch("draw with ASCII only")
    no_color = Switch("no colours, as with NO_COLOR set")
    log_file = TextOption("PATH", "by default dnet-tui.log in the state directory")
    debug = Switch("also log API requests and redraws, with timings")
    help = Switch("show this help", "-h")
    version = Switch("show the version", "-V")

    def __init__(self) -> None:
        self.other_contexts: list[str] = []
        """The values of all but the last ``--context``. The UI opens them in the background."""
        self.command = ""
        self.args: list[str] = []


OPTIONS = options_of(StartOptions)
UI_ONLY = ("view", "scope", "theme", "demo_if_none")
#: The options that subcommands accept, before or after their name.
SHARED = tuple(option for option in OPTIONS if option.attribute not in (*UI_ONLY, "at", "replay"))


def parse_option(options: StartOptions, word: str, rest: list[str], allowed: tuple[Option, ...] = OPTIONS) -> None:
    """Parses one global option, taking its value from ``rest`` if needed. Raises ``UsageError``."""
    if word.startswith("--"):
        name, equals, text = word.partition("=")
        value = text if equals else None
    else:  # -H URL, -HURL and -H=URL, as in docker
        name, value = word[:2], word[2:].removeprefix("=") or None
    option = next((option for option in allowed if name in (option.name, option.short)), None)
    if option is None:
        raise UsageError(f"unknown option {word}; see dnet-tui{options.command and f' {options.command}'} --help")
    if value is None and option.placeholder and rest and (rest[0] == "-" or not rest[0].startswith("-")):
        value = rest.pop(0)
    if option.name == "--context" and options.context:
        options.other_contexts.append(options.context)
    store(options, option, value)


def store(args: object, option: Option, value: str | None) -> None:
    try:
        option.store(args, value)
    except ValueError as problem:
        raise UsageError(f"{option.name} {problem}") from None


def check(options: StartOptions) -> None:
    """Raises ``UsageError`` for invalid values or conflicting options."""
    if options.help or options.version:
        return
    for option in OPTIONS:
        if option.choices and (value := getattr(options, option.attribute)) not in ("", *option.choices):
            raise UsageError(f"unknown {option.attribute} {value}; {option.attribute}s are {', '.join(option.choices)}")
    if options.host and options.context:
        raise UsageError("--host and --context both select an engine; use only one")
    if (options.demo or options.scene) and (options.host or options.context):
        raise UsageError("--demo uses its own cluster and cannot be combined with --host or --context")
    if options.command and (options.at or options.replay):
        raise UsageError(f"--at and --replay start the UI and cannot be combined with the command {options.command}")
    if options.replay and (options.host or options.context or options.demo or options.scene or options.via_swarm):
        raise UsageError("--replay uses no engine and cannot be combined with --host, --context, --demo or --via-swarm")
    if options.at:
        import time

        from backends.util.time_input import parse_time

        try:
            parse_time(options.at, time.time())
        except ValueError as error:
            raise UsageError(f"--at {error}") from None


def show(text: str) -> int:
    """Writes text to stdout, such as the help. Returns the exit code."""
    try:
        sys.stdout.write(text)
        sys.stdout.flush()
    except OSError as problem:
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)  # otherwise Python retries the flush at exit
        if isinstance(problem, BrokenPipeError):
            return 141  # as if killed by SIGPIPE
        sys.stderr.write(f"dnet-tui: cannot write the output: {problem.strerror}\n")
        return 1
    return 0


def log_path() -> str:
    return os.path.join(folders.state(), "dnet-tui.log")
