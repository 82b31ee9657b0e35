"""The command-line options and subcommand names: their declarations, parser and help.

Only the lightest standard library modules are imported, because this runs before anything is drawn.
"""

from __future__ import annotations

import os
import sys

from backends.util import folders
from tui.views import tabs

VERSION = "0.17.2"


PURPOSE = "the cockpit for Docker Swarm and Docker networks in a terminal"


#: (long name, short name, value name or empty, help). An option with empty help is not listed by ``--help``.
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
    ("--at", "", "TIME", "show the cluster as it was at a recorded time, such as 'yesterday 03:12'"),
    ("--replay", "", "FILE", "replay a file from `dnet-tui snapshot`; needs no engine"),
    ("--readonly", "", "", "refuse every change"),
    (
        "--via-swarm",
        "",
        "",
        "if SSH cannot reach a node, connect through a temporary swarm service that has root access to it",
    ),
    ("--theme", "", "NAME", "auto, dark, light or ansi (16 colours of the terminal)"),
    ("--ascii", "", "", "draw with ASCII only"),
    ("--no-color", "", "", "no colours, as with NO_COLOR set"),
    ("--log-file", "", "PATH", "log file; defaults to dnet-tui.log in the state directory"),
    ("--debug", "", "", "also log API requests and screen redraws, with timings"),
    ("--help", "-h", "", "show this help"),
    ("--version", "-V", "", "show the version"),
)


THEMES = ("auto", "dark", "light", "ansi")


#: Subcommands, which need no terminal: (name, help). ``tui.headless`` parses the arguments after the name.
COMMANDS: tuple[tuple[str, str], ...] = (
    ("exec", "run a command in a container, task or service; --all runs it on every replica"),
    ("run", "run a command in a temporary copy of a service, which gets no traffic"),
    ("ps", "list the containers of all reachable nodes"),
    ("nodes", "list nodes, and how dnet-tui connects to each"),
    ("services", "list services with their state"),
    ("tasks", "list tasks with their errors"),
    ("networks", "list swarm and node-local networks"),
    ("stacks", "list stacks with their state"),
    ("images", "list the images of all nodes, and what uses each"),
    ("volumes", "list the volumes of all nodes, and what uses each"),
    ("configs", "list configs, and the services that use each"),
    ("secrets", "list secrets, and the services that use each"),
    ("routes", "list the hosts and paths of reverse proxies, with their services and state"),
    ("top", "list the busiest containers of all nodes, sampled for one second"),
    ("stats", "measure CPU, memory, network and disk of containers, tasks or services"),
    ("flows", "list traffic flows and the networks they use"),
    ("trace", "find out why A cannot reach B, or a URL fails: test every hop, show the cause and the fix"),
    ("capture", "print or save the packets of containers, tasks, services or networks"),
    ("check", "print a one-line health status for monitoring; exit code 0 ok, 1 warning, 2 critical, 3 unknown"),
    ("doctor", "diagnose networking across the swarm; exit code 0 healthy, 1 findings, 3 inconclusive"),
    ("firewall", "print the firewall rules that each node needs, for ufw, firewalld, nft or iptables"),
    ("events", "print the events of all nodes; --follow streams new ones"),
    ("record", "record the cluster's state, events and metrics until stopped, for replay"),
    ("snapshot", "export part of the recorded history to a redacted file, for dnet-tui --replay"),
    ("timeline", "print what happened in the last hours: outages, crashes and deploys, with their causes"),
    ("plan", "show the effect and API requests of a docker command without running it"),
    ("do", "run a docker command that changes something, and wait until it has converged"),
    ("deploy", "deploy a Compose project as a stack, and record a revision"),
    ("revisions", "list the revisions of a stack, or compare two"),
    ("rollback", "roll a whole stack back to an earlier revision"),
    ("stop", "stop all services of a stack, and remember their replica counts"),
    ("start", "start a stopped stack with its old replica counts"),
    ("restart", "restart the services of a stack in dependency order"),
    ("update-images", "update the services of a stack to the newest digests of their tags"),
    ("recover", "list interrupted changes; finish or undo one"),
    ("compose", "export a running stack as a compose file that matches what is deployed"),
    ("cp", "copy files between this machine and a container on any node"),
    ("forward", "make ports of a container reachable on this machine, until ctrl-c"),
    ("config", "print the configuration's path and errors, or a sample"),
    ("completion", "print the completion script for bash, zsh or fish"),
    ("man", "print the manual page"),
)


#: The subcommands that change a whole stack. Their flags are declared in ``backends.change.deploy``.
STACK_COMMANDS = ("deploy", "rollback", "stop", "start", "restart", "update-images")


NOTES = (
    "Engine selection, in order of priority: --host, --context, DOCKER_HOST (with DOCKER_TLS_VERIFY "
    "and\nDOCKER_CERT_PATH), the current docker context, the default socket.\nIn the UI: ? lists all keys, : "
    "enters a command, ctrl+q quits.\n"
)


#: Options that subcommands also accept, before or after their name.
SHARED = frozenset(
    {"--host", "--context", "--demo", "--scene", "--readonly", "--ascii", "--no-color", "--log-file", "--debug"}
    | {"--via-swarm", "--help", "--version"}
)


class UsageError(Exception):
    """An invalid command line; the message is one sentence for the user."""


class StartError(Exception):
    """The UI cannot start; the message says why."""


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
        self.at = ""
        self.replay = ""
        self.readonly = False
        self.via_swarm = False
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

            near = "".join(f"; did you mean {match}?" for match in get_close_matches(word, [c for c, _ in COMMANDS], 1))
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
    if options.command and (options.at or options.replay):
        raise UsageError(f"--at and --replay start the UI and cannot be combined with the command {options.command}")
    if options.replay and (options.host or options.context or options.demo or options.scene or options.via_swarm):
        raise UsageError("--replay uses no engine and cannot be combined with --host, --context, --demo or --via-swarm")
    if options.at:
        import time

        from backends.state.time_input import parse_time

        try:
            parse_time(options.at, time.time())
        except ValueError as error:
            raise UsageError(f"--at {error}") from None


def option_rows(options: tuple[Option, ...]) -> str:
    """Formats options for ``--help``."""
    return "\n".join(
        _help_row(f"{letter + ',' if letter else '':<4}{option} {value}".rstrip(), text)
        for option, letter, value, text in options
        if text
    )


def help_text() -> str:
    from tui.text.clean import clean

    path = clean(folders.abbreviate(folders.config_file()))
    commands = "\n".join(_help_row(name, text) for name, text in COMMANDS)
    return (
        f"dnet-tui  {PURPOSE}\n\n"
        "usage: dnet-tui [options]\n"
        "       dnet-tui [options] COMMAND ...    no UI, for scripts; see COMMAND --help\n\n"
        f"{option_rows(OPTIONS)}\n\ncommands:\n{commands}\n\n{NOTES}"
        f"Configuration: {path}; dnet-tui config --sample prints a sample.\n"
    )


def _help_row(name: str, text: str) -> str:
    from textwrap import wrap

    indent = f"\n{'':26}"
    lines = wrap(text, 52, break_long_words=False, break_on_hyphens=False)
    return f"  {name:<24}" + indent * (len(name) >= 24) + indent.join(lines)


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
