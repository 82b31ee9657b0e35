"""Arguments of sub-commands: options as in Docker's own commands, and their help."""

from __future__ import annotations

import re
from dataclasses import dataclass

from tui import cli
from tui.cli import Option, StartOptions, UsageError

_YES: Option = ("--yes", "", "", "in the container image: continue although it cannot see your configuration")
_TIMEOUT: Option = ("--timeout", "", "SECONDS", "how long to wait for answers; 10 by default")
_ONE_JSON: Option = ("--json", "", "", "one JSON object with every problem; see docs/headless.md for the fields")
_JSON: Option = ("--json", "", "", "one JSON object per line; see docs/headless.md for the fields")
_FILTER: Option = (
    "--filter",
    "-f",
    "EXPR",
    "only matching rows, written as for / on the screen: web, !web, node=worker-1, label=tier=web; can be "
    "repeated, all must match",
)
_WIDE: Option = ("--wide", "-w", "", "all columns; rows are not truncated on a terminal")
_NODE: Option = (
    "--node",
    "",
    "NODE",
    "on this node: for containers, images, volumes and local networks; required where several have that name",
)
_ALLOW_HELPER: Option = (
    "--allow-helper",
    "",
    "",
    "start a helper container where the login is not root's: that amounts to root on the node",
)
_LIST = (_FILTER, _JSON, _WIDE, _TIMEOUT)

OPTIONS: dict[str, tuple[Option, ...]] = {
    "nodes": _LIST,
    "services": _LIST,
    "networks": _LIST,
    "stacks": _LIST,
    "images": _LIST,
    "volumes": _LIST,
    "configs": _LIST,
    "secrets": _LIST,
    "ps": (("--all", "-a", "", "include stopped containers"), *_LIST),
    "tasks": (("--all", "-a", "", "include past tasks that the swarm still keeps"), *_LIST),
    "top": (("--follow", "", "", "measure again and again until Ctrl-C"), *_LIST),
    "stats": (("--follow", "", "", "measure again and again until Ctrl-C"), _NODE, _JSON, _WIDE, _TIMEOUT),
    "flows": (("--tasks", "", "", "by task and container, not by service"), _JSON, _WIDE, _TIMEOUT),
    "trace": (_ALLOW_HELPER, _ONE_JSON, _TIMEOUT),
    "capture": (
        ("--port", "", "PORT", "only packets from or to this port: 3306, 53/udp"),
        ("--write", "-w", "FILE", "write a file for tcpdump and Wireshark instead; - is stdout"),
        ("--size", "", "MIB", "end at this size of the file; 50 by default"),
        ("--bytes", "", "N", "keep so many bytes of each packet; 96 by default"),
        ("--all", "-a", "", "print plain acknowledgements, too"),
        _ALLOW_HELPER,
        _JSON,
        _TIMEOUT,
    ),
    "check": (_ONE_JSON, _TIMEOUT),
    "doctor": (_ALLOW_HELPER, _JSON, _TIMEOUT),
    "events": (
        ("--since", "", "TIME", "start time: 10m, 90s, 1h ago, or a time such as 2026-01-31T14:32:07Z"),
        ("--follow", "", "", "wait for new events until Ctrl-C"),
        _FILTER,
        _JSON,
        _TIMEOUT,
    ),
    "exec": (
        ("--node", "", "NODE", "on this node; required where several have that name"),
        ("--interactive", "-i", "", "pass stdin on"),
        ("--tty", "-t", "", "allocate a terminal"),
        ("--user", "-u", "USER", "as this user, or user:group"),
        ("--workdir", "-w", "DIR", "in this directory"),
        ("--env", "-e", "NAME=VALUE", "environment variable; NAME alone takes the local value"),
        ("--privileged", "", "", "with all capabilities"),
        _YES,
        ("--tools", "", "", "in its network only, with the programs of its node or of tools_image"),
        _ALLOW_HELPER,
        ("--all", "", "", "on all replicas of a service; equal output is shown once"),
        ("--nodes", "", "", "on the nodes themselves over SSH, not in containers; with --node on one"),
        ("--json", "", "", "with --all and --nodes: one JSON object per replica or node"),
        _TIMEOUT,
    ),
    "compose": (_TIMEOUT,),
    "cp": (
        ("--node", "", "NODE", "on this node; required where several have that name"),
        ("--follow-link", "-L", "", "if the source is a link, copy what it points to"),
        (
            "--archive",
            "-a",
            "",
            "copied-in files belong to the container's user, if it has one, instead of their owner",
        ),
        ("--quiet", "-q", "", "print no progress and no summary"),
        ("--yes", "-y", "", "do not ask before a file is overwritten in place"),
        ("--confirm", "", "NAME", "the container's name as given, to overwrite files in a context marked production"),
        _TIMEOUT,
    ),
    "forward": (
        ("--node", "", "NODE", "on this node; required where several have that name"),
        ("--port", "", "PORT", "the container's port, instead of PORT[:LOCAL]"),
        ("--local", "", "PORT", "the port on this machine"),
        ("--all-users", "", "", "let every user of this machine connect; on Linux only you can by default"),
        ("--address", "", "ADDRESS", "address to listen on here; 127.0.0.1 by default, 0.0.0.0 lets everyone in"),
        _YES,
        _TIMEOUT,
    ),
    "config": (("--sample", "", "", "print a sample; unedited it changes nothing"),),
    "completion": (("--line", "", "", "complete the command line on stdin; the scripts call this"),),
    "man": (),
    "plan": (
        _NODE,
        ("--json", "", "", "the exact requests as JSON: a list of objects with method, path and body"),
        _TIMEOUT,
    ),
    "do": (
        _NODE,
        ("--yes", "-y", "", "do not ask; a context marked production still requires --confirm for risky changes"),
        ("--confirm", "", "NAME", "the name to type in, for production and for the loss of quorum"),
        ("--without-journal", "", "", "send it even if the journal cannot be written, with a warning"),
        ("--json", "", "", "the outcome as one JSON object: outcome, text, seconds, ids"),
        _TIMEOUT,
    ),
    "recover": (
        ("--yes", "-y", "", "do not ask; a context marked production still requires --confirm for risky changes"),
        ("--confirm", "", "NAME", "the word to type in, for production: finish or undo"),
        ("--without-journal", "", "", "send it even if the journal cannot be written, with a warning"),
        _JSON,
        _TIMEOUT,
    ),
}

_USAGE = {
    "exec": "[options] SERVICE|TASK|CONTAINER [-- COMMAND ...]\n       dnet-tui exec --nodes [options] -- COMMAND ...",
    "completion": "[options] bash|zsh|fish",
    "stats": "[options] SERVICE|TASK|CONTAINER ...",
    "flows": "[options] [SERVICE|TASK|CONTAINER|NODE]",
    "trace": "[options] FROM TO[:PORT[/udp]]",
    "capture": "[options] SERVICE|TASK|CONTAINER|NETWORK ...",
    "check": "[options] [CHECK ...]",
    "compose": "[options] STACK [FILE]",
    "cp": "[options] NAME:PATH LOCAL\n       dnet-tui cp [options] LOCAL NAME:PATH",
    "forward": "[options] SERVICE|TASK|CONTAINER PORT[:LOCAL] ...",
    "plan": "[options] -- docker COMMAND ...",
    "do": "[options] -- docker COMMAND ...",
    "recover": "[options] [finish|undo|discard [ID]]",
}
_CODES = "Exit code: 0, 1 no answer, 2 usage, 3 some nodes could not be asked (see stderr).\n"
_NOTES = {
    "recover": (
        "Without a word it lists the changes of several steps that were interrupted in this cluster, each with the\n"
        "plans that finish and undo it. discard forgets one and changes nothing. ID is needed if there are several.\n"
        "Exit code: 0 none is unfinished, or it is done; 1 one is listed, or it failed; 2 usage or not confirmed.\n"
    ),
    "exec": (
        "Without a command it opens a shell on a terminal: bash, ash, then sh; ctrl+] leaves it. Of a service it\n"
        "takes the healthiest replica. The exit code is the command's own; 126 it cannot be executed, 127 it was\n"
        "not found, 1 it could not be started, 2 wrong usage or an ambiguous name. With --all and --nodes it is the\n"
        "highest of all, or 3 if some could not be asked.\n"
        "With --nodes a COMMAND of one word is a shell command line: --nodes -- 'df -h / | tail -1'.\n"
    ),
    "plan": (
        "Changes nothing: shows the effects, warnings and requests of a docker command. With --json only the exact\n"
        "requests; with --help after the docker command, its flags.\n"
        "Exit code: 0, 1 the engine did not answer, 2 the line is wrong.\n"
    ),
    "do": (
        "Sends the same requests as the docker CLI and waits until the change has converged; with -d in the docker\n"
        "command only until the engine has accepted it. It asks before it stops anything, and shows the plan where\n"
        "data or quorum may be lost. Each change is recorded in the journal.\n"
        "Exit code: 0 converged, 1 refused or failing, 2 wrong command or not confirmed, 3 sent with unknown\n"
        "outcome: it is not sent again.\n"
    ),
    "compose": (
        "Writes FILE, by default STACK.yaml, with the content of its configs beside it; overwrites nothing. Secrets\n"
        "stay in the swarm: the file names them as external.\n"
        "Exit code: 0, 1 it cannot be written, 2 usage.\n"
    ),
    "cp": (
        "Copies a file or folder like docker cp, for a container, task or service on any node; the image needs no\n"
        "program for it. A copy appears when it is whole. A file is replaced; a folder, link or device never is.\n"
        "SOURCE/. copies the contents of a folder into another one, LINK/ the folder that a link points to.\n"
        "Exit code: 0, 1 it failed (the message says what has changed, if anything), 2 usage or not confirmed.\n"
    ),
    "forward": (
        "Makes TCP ports of a container on any node reachable on this machine, until ctrl-c. The image needs no\n"
        "program for it. Without LOCAL the port has the same number here (80 becomes 8080), or a free one.\n"
        "The container's port comes first, unlike in docker and kubectl: 80:8080 is --port 80 --local 8080.\n"
        "Exit code: 130 ended by ctrl-c, 1 the port is not reached, 2 usage.\n"
    ),
    "completion": (
        "The .deb sets it up. Elsewhere, put one of these lines into the shell's start file:\n"
        "  source <(dnet-tui completion bash)\n"
        "  source <(dnet-tui completion zsh)\n"
        "  dnet-tui completion fish | source\n"
    ),
    "man": "To read it: dnet-tui man | man -l -\n",
    "config": "Exit code: 0, 1 the configuration has errors, 2 usage.\n",
    "check": (
        "Puts what needs attention, as the Overview lists it, on one line for Nagios and its like:\n"
        "  CRITICAL shop_worker 1/4, observe_loki 0/1\n"
        "CHECK is replicas, updates, nodes, quorum, certificate, networks, ports, health, disk or load; without\n"
        "one, all are made. A service of which nothing runs is critical. Other nodes are asked over SSH for their\n"
        "containers, disks and load; where that fails only the checks of these are unknown, if asked for by name.\n"
        "Exit code: 0 ok, 1 warning, 2 critical, 3 unknown: no answer, wrong usage too.\n"
    ),
    "flows": (
        "Tells of connections that are open, or were within the last minute; of a task, container or node by the\n"
        "tasks at both ends. Any SSH user will do on the nodes; reading connections takes Python there.\n" + _CODES
    ),
    "trace": (
        "FROM is a service, task, container or node; TO too, or an address outside. Without PORT, those that TO\n"
        "listens on are tried. Every hop is tested from FROM's own network.\n"
        "Exit code: 0 reached, 1 not reached, 2 usage, 3 it could not be found out.\n"
    ),
    "capture": (
        "Catches what all running containers of a name send and receive, until ctrl-c or a full file; of several\n"
        "names what passes between them, of a network what passes there. A packet that was caught at both ends is\n"
        "told once, with whether it arrived: yes, lost, or missed for want of room.\n"
        "Exit code: 130 ended by ctrl-c, 0 the file is full, 1 nothing can be caught, 2 usage, 3 the file is full,\n"
        "but some containers were not listened at (see stderr).\n"
    ),
    "doctor": (
        "Sends small packets between all nodes, and asks containers' name servers; changes nothing. It needs root on\n"
        "the nodes: by SSH, by sudo where the configuration allows it, or by --allow-helper.\n"
        "Exit code: 0 healthy, 1 findings, 2 usage, 3 no answer, or nothing found while some nodes were not seen.\n"
    ),
    "events": "Without --since: the last hour, as far as the engines remember it; with --follow only new events.\n",
}
#: Sub-commands that take a docker command.
DOCKER_LINES = ("plan", "do")
#: Commands whose positional arguments may be mixed with options.
_MIXED = ("stats", "flows", "trace", "capture", "check", "compose", "cp", "forward", "completion", "recover")

_DURATION = re.compile(r"(?:(\d+(?:\.\d+)?)h)?(?:(\d+(?:\.\d+)?)m)?(?:(\d+(?:\.\d+)?)s?)?")


@dataclass(slots=True)
class Arguments:
    """Parsed arguments. Times are in seconds."""

    command: str
    all: bool = False
    json: bool = False
    wide: bool = False
    filter: str = ""
    """All filters, joined by spaces."""
    timeout: float = 10.0
    since: str = ""
    follow: bool = False
    tasks: bool = False
    node: str = ""
    address: str = ""
    port: str = ""
    local: str = ""
    all_users: bool = False
    write: str = ""
    size: str = ""
    bytes: str = ""
    allow_helper: bool = False
    """Whether helper containers may be started on nodes."""
    target: str = ""
    interactive: bool = False
    tty: bool = False
    user: str = ""
    workdir: str = ""
    env: tuple[str, ...] = ()
    privileged: bool = False
    nodes: bool = False
    """True to run on the machines themselves, without ``target``."""
    positionals: tuple[str, ...] = ()
    """For ``exec``, the command to run (empty for a shell).

    For ``plan`` and ``do``, the docker command. Otherwise, all non-option arguments.
    """
    yes: bool = False
    confirm: str = ""
    sample: bool = False
    line: bool = False
    tools: bool = False
    """True to run in the container's network namespace only."""
    without_journal: bool = False
    follow_link: bool = False
    archive: bool = False
    quiet: bool = False


def parse(options: StartOptions) -> Arguments:
    """Parses the sub-command's arguments; global options are set in ``options``. Raises ``UsageError``."""
    for name in ("view", "theme", "demo_if_none"):
        if getattr(options, name):
            raise UsageError(f"--{name.replace('_', '-')} is for the screen, not for {options.command}")
    args = Arguments(options.command)
    rest = list(options.args)
    while rest:
        arg = rest.pop(0)
        if arg == "--":
            _after_double_dash(args, rest)
            break
        if arg.startswith("-") and arg != "-":
            _option(options, args, arg, rest)
        elif args.command in DOCKER_LINES:
            args.positionals = (arg, *rest)
            break
        elif args.command in _MIXED:
            args.positionals = (*args.positionals, arg)
        elif args.command != "exec":
            filters = f"; use --filter {arg}" if _FILTER in OPTIONS[args.command] else ""
            raise UsageError(f"{args.command} takes no argument {arg}{filters}")
        elif args.nodes:
            args.positionals = (arg, *rest)
            break
        elif not args.target:
            args.target = arg
        else:
            args.positionals = (arg, *rest)
            break
    cli.check(options)
    if not options.help and not options.version:
        _check(args)
    return args


def _after_double_dash(args: Arguments, rest: list[str]) -> None:
    if args.command in (*DOCKER_LINES, *_MIXED):
        args.positionals = (*args.positionals, *rest)
    elif args.command != "exec":
        if rest:
            raise UsageError(f"{args.command} takes no argument {rest[0]}")
    elif not args.target:
        # `exec -i -- NAME COMMAND`, as in docker.
        args.target, args.positionals = (rest[0] if rest else ""), tuple(rest[1:])
    else:
        args.positionals = tuple(rest)


def _option(options: StartOptions, args: Arguments, arg: str, rest: list[str]) -> None:
    rows = OPTIONS[args.command]
    if not arg.startswith("--"):
        if _short_options(args, rows, arg, rest):
            return
    else:
        name, equals, value = arg.partition("=")
        row = next((row for row in rows if row[0] == name), None)
        if row is not None:
            if not row[2] and equals:
                raise UsageError(f"{name} takes no value")
            _set(args, row, value if equals else None, rest)
            return
    cli.parse_option(options, arg, rest, cli.SHARED)


def _short_options(args: Arguments, rows: tuple[Option, ...], arg: str, rest: list[str]) -> bool:
    """Reads ``-it``, ``-uroot``, ``-itu root``: combined switches, the last one with a value."""
    short = {row[1][1:]: row for row in rows if row[1]}
    if arg[1] not in short:
        return False
    for at, letter in enumerate(arg[1:], 2):
        row = short.get(letter)
        if row is None:
            raise UsageError(f"unknown option -{letter} in {arg}; see dnet-tui {args.command} --help")
        if row[2]:
            value = arg[at:].removeprefix("=")
            _set(args, row, value or None, rest)
            return True
        _set(args, row, None, rest)
    return True


def _set(args: Arguments, row: Option, value: str | None, rest: list[str]) -> None:
    name, _, metavar, _ = row
    field = name.removeprefix("--").replace("-", "_")
    if not metavar:
        setattr(args, field, True)
        return
    if value is None:
        if not rest or rest[0] == "--":
            raise UsageError(f"{name} needs a value: {name} {metavar}")
        value = rest.pop(0)
    if field == "env":
        args.env = (*args.env, value)
    elif field == "filter":
        args.filter = f"{args.filter} {value}".strip()
    elif field == "timeout":
        args.timeout = _seconds(value, name)
        if not args.timeout:
            raise UsageError(f"{name} cannot be 0")
    elif args.command == "forward" and field in ("port", "local") and getattr(args, field):
        raise UsageError(f"{name} is given twice; give several ports as PORT:LOCAL")
    elif not value:
        raise UsageError(f"{name} needs a value: {name} {metavar}")
    else:
        setattr(args, field, value)


def _check(args: Arguments) -> None:
    if args.command in DOCKER_LINES and not args.positionals:
        raise UsageError(
            f"{args.command} needs a docker command: dnet-tui {args.command} -- docker service scale web=3"
        )
    if args.command != "exec":
        return
    if args.allow_helper and not args.tools:
        raise UsageError("--allow-helper needs --tools")
    if args.tools:
        for name in ("all", "nodes", "user", "workdir", "env", "privileged"):
            if getattr(args, name):
                raise UsageError(f"--tools runs as root, beside the container; omit --{name}")
    if args.nodes:
        _check_nodes(args)
        return
    if not args.target:
        raise UsageError("exec needs the name of a service, task or container: dnet-tui exec NAME -- COMMAND")
    if args.json and not args.all:
        raise UsageError("--json needs --all or --nodes")
    if args.all:
        if not args.positionals:
            raise UsageError("--all needs a command: dnet-tui exec --all SERVICE -- COMMAND")
        if args.interactive or args.tty:
            raise UsageError("--all runs without stdin and terminal; omit -i and -t")


def _check_nodes(args: Arguments) -> None:
    if args.target and not args.positionals:
        args.target, args.positionals = "", (args.target,)  # all words after `--` are the command
    elif args.target:
        args.target, args.positionals = "", (args.target, *args.positionals)
    if not args.positionals:
        raise UsageError("--nodes needs a command: dnet-tui exec --nodes -- uptime")
    for name in ("all", "interactive", "tty", "user", "workdir", "env", "privileged"):
        if getattr(args, name):
            raise UsageError(f"--nodes runs on the machines, as the SSH user; omit --{name}")


def _seconds(text: str, name: str) -> float:
    match = _DURATION.fullmatch(text)
    if not text or match is None:
        raise UsageError(f"{name} takes a time such as 90s, 10m or 1h30m, not {text}")
    hours, minutes, seconds = (float(part) if part else 0.0 for part in match.groups())
    return hours * 3600 + minutes * 60 + seconds


def since(text: str, now: float) -> float:
    """Parses a duration ago (``10m``), a date and time, or a Unix timestamp into seconds since the epoch.

    A time without a zone is local. Raises ``UsageError``.
    """
    from datetime import datetime

    if re.fullmatch(r"\d{9,}(\.\d+)?", text):
        return float(text)
    if _DURATION.fullmatch(text):
        return now - _seconds(text, "--since")
    try:
        return datetime.fromisoformat(text).timestamp()
    except (ValueError, OverflowError, OSError):
        raise UsageError(f"--since takes 90s, 10m, 1h or a time like 2026-01-31T14:32:07Z, not {text}") from None


def usage(command: str) -> str:
    """Returns the usage line after the command's name. Shell completion derives the argument kinds from it."""
    return _USAGE.get(command, "[options]")


def notes(command: str) -> str:
    """The text that follows a command's options in its help and in the manual page."""
    codes = "" if command in ("exec", "config", "man", "doctor", *DOCKER_LINES, *_MIXED) else _CODES
    return _NOTES.get(command, "") + codes


def help_text(command: str) -> str:
    """Text of ``dnet-tui COMMAND --help``."""
    about = dict(cli.COMMANDS)[command]
    own = cli.option_rows(OPTIONS[command])
    return (
        f"usage: dnet-tui {command} {usage(command)}\n\n"
        f"{about[0].upper()}{about[1:]}.\n\n"
        + (own and f"{own}\n\n")
        + f"global options:\n{cli.shared_rows()}\n\n{notes(command)}"
    )
