"""The command-line entry point: parses options, prints help and draws a placeholder screen during startup.

Only the lightest standard library modules are imported at the top, because ``--help`` must respond instantly and the
placeholder must appear before Textual is loaded.
"""

from __future__ import annotations

import os
import sys
import warnings

from backends import folders
from tui.frame import tabs

VERSION = "0.10.2"
PURPOSE = "the cockpit for Docker Swarm and Docker networks in a terminal"

#: (option, short, value name or empty, help); an empty help hides it.
Option = tuple[str, str, str, str]
OPTIONS: tuple[Option, ...] = (
    ("--host", "-H", "URL", "engine to connect to: unix:///path, tcp://host:2376 or ssh://user@host"),
    (
        "--context",
        "-c",
        "NAME",
        "docker context to use, as listed by `docker context ls`; repeat it to open several in the UI",
    ),
    ("--demo", "", "", "use the built-in demo cluster: a simulated swarm"),
    ("--demo-if-none", "", "", "if no engine responds, show the error and start the demo"),
    ("--scene", "", "NAME", ""),
    ("--view", "-v", "NAME", "view to start in: " + ", ".join(tabs.names())),
    ("--readonly", "", "", "refuse every change"),
    ("--theme", "", "NAME", "auto, dark, light or ansi (16 colours of the terminal)"),
    ("--ascii", "", "", "draw with ASCII only"),
    ("--no-color", "", "", "no colours, as with NO_COLOR set"),
    ("--log-file", "", "PATH", "log file; defaults to one in the state directory"),
    ("--debug", "", "", "also log API requests and screen redraws, with timings"),
    ("--help", "-h", "", "show this help"),
    ("--version", "-V", "", "show the version"),
)

THEMES = ("auto", "dark", "light", "ansi")

#: Subcommands, which need no terminal: (name, help). ``tui.headless`` parses the arguments after the name.
COMMANDS: tuple[tuple[str, str], ...] = (
    ("exec", "run a command in a container, task or service; --all runs it on every replica"),
    ("ps", "list the containers of all reachable nodes"),
    ("nodes", "list nodes, and how each is reached"),
    ("services", "list services with their state"),
    ("tasks", "list tasks with their errors"),
    ("networks", "list swarm and node-local networks"),
    ("stacks", "list stacks with their state"),
    ("images", "list the images of all nodes, and what uses each"),
    ("volumes", "list the volumes of all nodes, and what uses each"),
    ("configs", "list configs, and the services that use each"),
    ("secrets", "list secrets, and the services that use each"),
    ("top", "list the busiest containers of all nodes, sampled for one second"),
    ("stats", "measure CPU, memory, network and disk of containers, tasks or services"),
    ("flows", "list traffic flows and the networks they use"),
    ("trace", "find out why A cannot reach B: test every hop, show the cause and the fix"),
    ("capture", "print or save the packets of containers, tasks, services or networks"),
    ("check", "print a one-line health status for monitoring; exit code 0 ok, 1 warning, 2 critical, 3 unknown"),
    ("doctor", "diagnose networking across the swarm; exit code 0 healthy, 1 findings, 3 inconclusive"),
    ("events", "print the events of all nodes; --follow streams new ones"),
    ("plan", "show the effect and API requests of a docker command without running it"),
    ("do", "run a docker command that changes something, and wait until it has converged"),
    ("recover", "list interrupted changes; finish or undo one"),
    ("compose", "export a running stack as a compose file that matches what is deployed"),
    ("cp", "copy files between this machine and a container on any node"),
    ("forward", "make ports of a container reachable on this machine, until ctrl-c"),
    ("config", "print the configuration's path and errors, or a sample"),
    ("completion", "print the completion script for bash, zsh or fish"),
    ("man", "print the manual page"),
)
NOTES = (
    "Engine selection, in order of priority: --host, --context, DOCKER_HOST (with DOCKER_TLS_VERIFY "
    "and\nDOCKER_CERT_PATH), the current docker context, the default socket.\nIn the UI: ? lists all keys, : "
    "enters a command, ctrl+q quits.\n"
)
#: Options that subcommands also accept, before or after their name.
SHARED = frozenset(
    {"--host", "--context", "--demo", "--scene", "--readonly", "--ascii", "--no-color", "--log-file", "--debug"}
    | {"--help", "--version"}
)


class UsageError(Exception):
    """An invalid command line; the message is one sentence for the user."""


class StartOptions:
    """Parsed command-line options and subcommand arguments."""

    def __init__(self) -> None:
        self.host = ""
        self.context = ""
        self.other_contexts: list[str] = []
        """The values of all but the last ``--context``. The UI opens them in the background."""
        self.demo = False
        self.demo_if_none = False
        self.scene = ""
        self.view = ""
        self.readonly = False
        self.theme = ""
        self.ascii = False
        self.no_color = False
        self.log_file = ""
        self.debug = False
        self.help = False
        self.version = False
        self.command = ""
        self.args: list[str] = []


def parse(arguments: list[str]) -> StartOptions:
    """Parses the options. Raises ``UsageError`` with a message that suggests the correct usage."""
    options = StartOptions()
    commands = {name for name, _ in COMMANDS}
    rest = list(arguments)
    while rest:
        word = rest.pop(0)
        if word in commands:
            options.command, options.args = word, rest
            break
        parse_option(options, word, rest)
    check(options)
    return options


def parse_option(options: StartOptions, word: str, rest: list[str], allowed: frozenset[str] = frozenset()) -> str:
    """Parses one option, taking its value from ``rest`` if needed, and returns its long name.

    Raises ``UsageError`` if the option is invalid, or if ``allowed`` is non-empty and does not contain it.
    """
    long = {option: value for option, _, value, _ in OPTIONS}
    short = {letter: option for option, letter, _, _ in OPTIONS if letter}
    name, equals, argument = word.partition("=")
    if not word.startswith("--") and word[:2] in short:
        # -H URL, -HURL and -H=URL, as in docker.
        name, argument = short[word[:2]], word[2:].removeprefix("=")
        equals = argument
    if name not in long or (allowed and name not in allowed):
        category = "option" if word.startswith("-") else "argument" if options.command else "command"
        command = f" {options.command}" if options.command else ""
        near = ""
        if category == "command":
            from difflib import get_close_matches

            near = "".join(f"; did you mean {one}?" for one in get_close_matches(word, [c for c, _ in COMMANDS], 1))
        raise UsageError(f"unknown {category} {word}{near or f'; see dnet-tui{command} --help'}")
    attribute = name.removeprefix("--").replace("-", "_")
    if not long[name]:
        if equals:
            raise UsageError(f"{name} takes no value")
        setattr(options, attribute, True)
        return name
    if not equals:
        if not rest or (rest[0].startswith("-") and rest[0] != "-"):
            raise UsageError(f"{name} needs a value: {name} {long[name]}")
        argument = rest.pop(0)
    if not argument:
        raise UsageError(f"{name} needs a value: {name} {long[name]}")
    if name == "--context" and options.context:
        options.other_contexts.append(options.context)
    setattr(options, attribute, argument)
    return name


def check(options: StartOptions) -> None:
    """Raises ``UsageError`` for invalid values or conflicting options."""
    if options.help or options.version:
        return
    if options.view and options.view not in tabs.names():
        raise UsageError(f"unknown view {options.view}; views are {', '.join(tabs.names())}")
    if options.theme and options.theme not in THEMES:
        raise UsageError(f"unknown theme {options.theme}; themes are {', '.join(THEMES)}")
    if options.host and options.context:
        raise UsageError("--host and --context both select an engine; use only one")
    if (options.demo or options.scene) and (options.host or options.context):
        raise UsageError("--demo uses its own cluster and cannot be combined with --host or --context")


def option_rows(options: tuple[Option, ...], allowed: frozenset[str] = frozenset()) -> str:
    """Formats options for ``--help``, limited to ``allowed`` if that is not empty."""
    rows = []
    for option, letter, value, text in options:
        if not text or (allowed and option not in allowed):
            continue
        head = f"{letter}, {option}" if letter else f"    {option}"
        rows.append(f"  {head + (' ' + value if value else ''):<24}{_wrapped(text, 26, 78)}")
    return "\n".join(rows)


def shared_rows() -> str:
    """Formats the ``--help`` rows of the options that subcommands share with the main program."""
    return option_rows(OPTIONS, SHARED)


def help_text() -> str:
    from tui.text.clean import clean

    commands = "\n".join(f"  {name:<24}{_wrapped(text, 26, 78)}" for name, text in COMMANDS)
    return (
        f"dnet-tui  {PURPOSE}\n\n"
        "usage: dnet-tui [options]\n"
        "       dnet-tui [options] COMMAND ...    no UI, for scripts; see COMMAND --help\n\n"
        + option_rows(OPTIONS)
        + "\n\ncommands:\n"
        + commands
        + f"\n\n{NOTES}"
        + (
            f"Configuration: {clean(folders.abbreviate(folders.config_file()))}; "
            "dnet-tui config --sample prints a sample.\n"
        )
    )


def _wrapped(text: str, indent: int, width: int) -> str:
    out, room = "", width - indent
    for word in text.split():
        gap = " " if out else ""
        if len(out.rsplit("\n", 1)[-1].lstrip()) + len(gap + word) > room:
            gap = "\n" + " " * indent
        out += gap + word
    return out


def main(arguments: list[str] | None = None) -> int:
    """Runs ``dnet-tui`` and returns the exit code.

    The code is 1 after a crash or if the engine's address cannot be determined, and 2 for a usage error.
    """
    # Libraries and child processes must use the same home directory, even in a systemd unit without HOME.
    os.environ["HOME"] = folders.home()
    _drop_relative_search_paths()
    if not sys.warnoptions:  # neither -W nor PYTHONWARNINGS: warnings are for developers, not users
        warnings.simplefilter("ignore")
    arguments = sys.argv[1:] if arguments is None else arguments
    # The intended command if parsing fails, as in `-H check`, where the address is missing.
    intended = next((word for word in arguments if word in dict(COMMANDS)), "")
    if not sys.stdout:
        return report_failure(
            intended, arguments, "dnet-tui: stdout is closed; use > /dev/null to discard the output", 1
        )
    try:
        options = parse(arguments)
    except UsageError as problem:
        return report_failure(intended, arguments, f"dnet-tui: {problem}", 2)
    if options.command:
        try:
            from tui.headless import main as headless

            code = headless(options)
            # Killed by a signal, or the pipe was closed.
            interrupted = options.command == "check" and code > 3
            return report_failure(options.command, options.args, "dnet-tui: interrupted", code) if interrupted else code
        except Exception as crash:
            return report_crash(options, crash)
    if options.help:
        return show(help_text())
    if options.version:
        return show(f"dnet-tui {VERSION}\n")
    if not (os.isatty(0) and os.isatty(1)):
        from backends import own_container

        text = "dnet-tui: input and output must be a terminal; with ssh, use ssh -t HOST dnet-tui"
        text += "; docker run needs -it" if own_container.inside() else ""
        return report_failure(intended, arguments, text, 2)
    if os.environ.get("TERM", "") in ("", "dumb"):
        sys.stderr.write("dnet-tui: TERM must name a terminal, such as xterm-256color\n")
        return 2
    return _run(options)


def _drop_relative_search_paths() -> None:
    """Removes relative search path entries, so that programs are never looked up in the current directory.

    Other users may be able to write to that directory, and so replace sh, ssh, docker or a credential helper. Empty
    entries are removed too, since they also mean the current directory.
    """
    for name in ("PATH", "LD_LIBRARY_PATH", "PYTHONPATH"):
        if absolute := [entry for entry in os.environ.pop(name, "").split(":") if entry.startswith("/")]:
            os.environ[name] = ":".join(absolute)
    os.environ.setdefault("PATH", os.defpath)


def _run(options: StartOptions) -> int:
    from tui.start.skeleton import Skeleton

    skeleton = Skeleton(options)
    skeleton.show()
    try:
        # The heavy imports. Garbage collection is pointless while modules are loading.
        import gc

        gc.disable()
        # Keys pass through three threads, each of which waits for the GIL and for any running collection.
        gc.set_threshold(5000)
        sys.setswitchinterval(0.002)
        from tui.start.first_requests import send_first_requests

        responses = send_first_requests(options)
        from tui.start.startup import Startup

        startup = Startup(options, skeleton, responses)
        startup.load()
        from tui.bootstrap import run

        return run(options, startup)
    except KeyboardInterrupt:
        return 130
    except UsageError as problem:
        skeleton.restore()
        sys.stderr.write(f"dnet-tui: {problem}\n")
        return 2
    except Exception as crash:
        skeleton.restore()
        return report_crash(options, crash)
    finally:
        skeleton.restore()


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


def report_failure(command: str, args: list[str], text: str, code: int) -> int:
    """Prints why a command failed and returns the exit code.

    For ``dnet-tui check``, prints a Nagios-style ``UNKNOWN`` status to stdout and returns 3. Monitoring systems read
    that line, and would mistake exit code 1 or 2 for the result of a check.
    """
    if command == "check":
        try:
            from tui.headless.check import unknown

            return unknown(text, "--json" in args)
        except Exception:  # there is no stdout, or it is full
            code = 3
    sys.stderr.write(f"{text}\n")
    return 3 if command == "doctor" and code == 1 else code  # for doctor, 1 means findings


def report_crash(options: StartOptions, crash: Exception) -> int:
    """Prints a one-line crash message, writes the traceback to the log, and returns the exit code."""
    import traceback

    from backends.redaction import redacted_text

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


def log_path() -> str:
    return os.path.join(folders.state(), "dnet-tui.log")


if __name__ == "__main__":
    sys.exit(main())
