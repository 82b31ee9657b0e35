"""Argument parsing and help for dnet-tui's subcommands. Options are named as in the docker CLI."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass

from tui.config.options import (
    COMMANDS,
    SHARED,
    STACK_COMMANDS,
    Option,
    StartOptions,
    UsageError,
    option_rows,
    parse_option,
)
from tui.config.options import OPTIONS as GLOBAL_OPTIONS
from tui.config.options import check as check_options

_YES: Option = (
    "--yes",
    "",
    "",
    "if dnet-tui runs in a container without your configuration: continue without safeguards such as readonly",
)
#: Default ``--timeout`` if dnet-tui may start its relay service to reach nodes without SSH. It is longer than usual,
#: because SSH must fail first, and a node may have to pull an image.
LINK_TIMEOUT = 30.0
_TIMEOUT: Option = ("--timeout", "", "SECONDS", "how long to wait for responses; 10 by default")
_ONE_JSON: Option = ("--json", "", "", "one JSON object with every problem; see docs/headless.md for the fields")
_JSON: Option = ("--json", "", "", "one JSON object per line; see docs/headless.md for the fields")
_FILTER: Option = (
    "--filter",
    "-f",
    "EXPR",
    (
        "show only matching rows, with the syntax of / in the UI: web, !web, node=worker-1, label=tier=web; "
        "can be repeated, all must match"
    ),
)
_WIDE: Option = ("--wide", "-w", "", "all columns; rows are not truncated on a terminal")
_NODE: Option = (
    "--node",
    "",
    "NODE",
    "on this node: for containers, images, volumes and local networks; required if the name is ambiguous",
)
_ALLOW_HELPER: Option = (
    "--allow-helper",
    "",
    "",
    "if your user on the node is not root, use a temporary helper container; equivalent to root access there",
)
_WITHOUT_JOURNAL: Option = (
    "--without-journal",
    "",
    "",
    "apply the change even if dnet-tui cannot record it in its journal; prints a warning",
)
_ON_NODE: Option = ("--node", "", "NODE", "on this node; required if the name is ambiguous")
_PROCESS: tuple[Option, ...] = (
    ("--interactive", "-i", "", "forward stdin"),
    ("--tty", "-t", "", "allocate a terminal"),
    ("--user", "-u", "USER", "as this user, or user:group"),
    ("--workdir", "-w", "DIR", "in this directory"),
    ("--env", "-e", "NAME=VALUE", "environment variable; NAME alone takes the local value"),
)
_CONFIRMING: tuple[Option, ...] = (
    ("--yes", "-y", "", "do not ask; a context marked production still requires --confirm for risky changes"),
    (
        "--confirm",
        "",
        "NAME",
        "confirm a risky change, usually with the object's name; required in production, or if quorum would be lost",
    ),
    _WITHOUT_JOURNAL,
)
_OUTCOME: Option = ("--json", "", "", "the outcome as one JSON object: outcome, text, seconds, ids, revision")
_LIST = (_FILTER, _JSON, _WIDE, _TIMEOUT)
#: The global options that all commands accept.
SHARED_ROWS = tuple(row for row in GLOBAL_OPTIONS if row[0] in SHARED)

OPTIONS: dict[str, tuple[Option, ...]] = {
    **dict.fromkeys(("nodes", "services", "networks", "stacks", "images", "volumes", "configs", "secrets"), _LIST),
    "routes": _LIST,
    "ps": (("--all", "-a", "", "include stopped containers"), *_LIST),
    "tasks": (("--all", "-a", "", "include past tasks that the swarm still keeps"), *_LIST),
    "top": (("--follow", "", "", "keep measuring until Ctrl-C"), *_LIST),
    "stats": (("--follow", "", "", "keep measuring until Ctrl-C"), _NODE, _JSON, _WIDE, _TIMEOUT),
    "flows": (("--tasks", "", "", "by task and container, not by service"), _JSON, _WIDE, _TIMEOUT),
    "trace": (_ALLOW_HELPER, _ONE_JSON, _TIMEOUT),
    "capture": (
        ("--port", "", "PORT", "only packets from or to this port: 3306, 53/udp"),
        ("--write", "-w", "FILE", "write a file for tcpdump and Wireshark instead; - is stdout"),
        ("--size", "", "MIB", "stop when the file reaches this size in MiB; 50 by default"),
        ("--bytes", "", "N", "bytes to capture per packet; 96 by default"),
        ("--all", "-a", "", "also print bare ACKs"),
        _ALLOW_HELPER,
        _JSON,
        _TIMEOUT,
    ),
    "check": (_ONE_JSON, _TIMEOUT),
    "doctor": (_ALLOW_HELPER, _JSON, _TIMEOUT),
    "firewall": (
        ("--format", "", "ufw|firewalld|nft|iptables", "by default, the firewall of each node, or else iptables"),
        ("--node", "", "NODE", "only the rules of this node"),
        _ALLOW_HELPER,
        _JSON,
        _TIMEOUT,
    ),
    "events": (
        ("--since", "", "TIME", "start time: 10m, 90s, 1h ago, or a time such as 2026-01-31T14:32:07Z"),
        ("--follow", "", "", "wait for new events until Ctrl-C"),
        _FILTER,
        _JSON,
        _TIMEOUT,
    ),
    "timeline": (
        ("--since", "", "TIME", "start time: 2d, 03:00, 'yesterday 22:00' or 2026-01-31T14:32:07Z; 12h by default"),
        ("--until", "", "TIME", "end time; now by default"),
        ("--evidence", "", "", "also print the log lines, events and task states behind each incident"),
        _JSON,
        _TIMEOUT,
    ),
    "exec": (
        _ON_NODE,
        *_PROCESS,
        ("--privileged", "", "", "with all capabilities"),
        _YES,
        (
            "--tools",
            "",
            "",
            "debug shell in the container's network namespace; tools come from the node or the tools_image setting",
        ),
        _ALLOW_HELPER,
        ("--all", "", "", "on all replicas of a service; identical output is shown once"),
        ("--nodes", "", "", "on the nodes themselves, not in containers; add --node to select one"),
        ("--json", "", "", "with --all and --nodes: one JSON object per replica or node"),
        _TIMEOUT,
    ),
    "run": (
        ("--node", "", "NODE", "on this node; by default, one where the service runs or has run"),
        *_PROCESS,
        ("--yes", "-y", "", "do not ask; a context marked production may still require --confirm"),
        (
            "--confirm",
            "",
            "NAME",
            "the service's name again; required in a context marked production if the task can write to its volumes",
        ),
        _WITHOUT_JOURNAL,
        _TIMEOUT,
    ),
    "compose": (_TIMEOUT,),
    "record": (),
    "snapshot": (
        ("--since", "", "TIME", "start time: 10m, 12h, 03:00, 'yesterday 22:00'; 1h by default"),
        ("--until", "", "TIME", "end time; now by default"),
        ("--force", "", "", "replace FILE if it exists"),
        _TIMEOUT,
    ),
    "cp": (
        _ON_NODE,
        ("--follow-link", "-L", "", "if the source is a link, copy what it points to"),
        (
            "--archive",
            "-a",
            "",
            "files copied in are owned by the container's user, if it has one, instead of their original owner",
        ),
        ("--quiet", "-q", "", "print no progress and no summary"),
        ("--yes", "-y", "", "do not ask before overwriting in place (not atomic), as for bind-mounted files"),
        (
            "--confirm",
            "",
            "NAME",
            "the container, task or service name again; required to overwrite its files in production",
        ),
        _TIMEOUT,
    ),
    "forward": (
        _ON_NODE,
        ("--port", "", "PORT", "the container's port, instead of PORT[:LOCAL]"),
        ("--local", "", "PORT", "the port on this machine"),
        ("--all-users", "", "", "let every user of this machine connect; on Linux only you can by default"),
        ("--address", "", "ADDRESS", "local address to listen on; 127.0.0.1 by default, 0.0.0.0 lets anyone connect"),
        _YES,
        _TIMEOUT,
    ),
    "config": (("--sample", "", "", "print a sample file; it has no effect until edited"),),
    "completion": (("--line", "", "", "complete the command line on stdin; used by the completion scripts"),),
    "man": (),
    "plan": (
        _NODE,
        ("--json", "", "", "the exact requests as JSON: a list of objects with method, path and body"),
        _TIMEOUT,
    ),
    "do": (_NODE, *_CONFIRMING, _OUTCOME, _TIMEOUT),
    **dict.fromkeys(
        STACK_COMMANDS,
        (
            ("--plan", "", "", "show what would change, and change nothing; with --json, the exact requests"),
            *_CONFIRMING,
            _OUTCOME,
            _TIMEOUT,
        ),
    ),
    "revisions": (_JSON, _WIDE, _TIMEOUT),
    "recover": (
        ("--yes", "-y", "", "do not ask; a context marked production still requires --confirm for risky changes"),
        ("--confirm", "", "ACTION", "in a context marked production, repeat the action: finish or undo"),
        _WITHOUT_JOURNAL,
        _JSON,
        _TIMEOUT,
    ),
}
#: Options that may be needed along with ``--via-swarm``. Commands that make changes have their own help for them.
_FOR_LINK: tuple[Option, ...] = (
    ("--confirm", "", "NAME", "the context's name; required for --via-swarm in a context marked production"),
    ("--without-journal", "", "", "allow --via-swarm even if dnet-tui cannot record its use in the journal"),
)
OPTIONS |= {
    command: (*rows, *(row for row in _FOR_LINK if row[0] not in {own[0] for own in rows}))
    for command, rows in OPTIONS.items()
    if _TIMEOUT in rows
}

_USAGE = {
    "exec": "[options] SERVICE|TASK|CONTAINER [-- COMMAND ...]\n       dnet-tui exec --nodes [options] -- COMMAND ...",
    "run": "[options] SERVICE [-- COMMAND ...]",
    "completion": "[options] bash|zsh|fish",
    "stats": "[options] SERVICE|TASK|CONTAINER ...",
    "flows": "[options] [SERVICE|TASK|CONTAINER|NODE]",
    "trace": "[options] FROM TO[:PORT[/udp]]\n       dnet-tui trace [options] [FROM] URL",
    "capture": "[options] SERVICE|TASK|CONTAINER|NETWORK ...",
    "check": "[options] [CHECK ...]",
    "timeline": "[options] [NODE|SERVICE|STACK|CONTAINER]",
    "compose": "[options] STACK [FILE]",
    "snapshot": "[options] FILE",
    "cp": "[options] NAME:PATH LOCAL\n       dnet-tui cp [options] LOCAL NAME:PATH",
    "forward": "[options] SERVICE|TASK|CONTAINER PORT[:LOCAL] ...",
    "plan": "[options] -- docker COMMAND ...",
    "do": "[options] -- docker COMMAND ...",
    "deploy": "[options] [STACK]",
    "revisions": "[options] STACK [N [M]]",
    "rollback": "[options] STACK [REVISION]",
    **dict.fromkeys(("stop", "start", "restart"), "[options] STACK"),
    "update-images": "[options] STACK [SERVICE ...]",
    "recover": "[options] [finish|undo|discard [ID]]",
}
_CODES = "Exit code: 0 success, 1 no response, 2 usage, 3 some nodes were unreachable (see stderr).\n"
_STACK_CODES = (
    "Exit code: 0 converged, 1 refused or failing, 2 invalid input, failed check or not confirmed,\n"
    "3 sent with unknown outcome.\n"
)
_NOTES = {
    "deploy": (
        "Finds files and variables as docker compose does. STACK is the project's name by default. Keys that are\n"
        "translated or have no effect in Swarm, and the origin of each variable, are listed on stderr.\n"
        "After the word deploy, -c names a file; select a context with --context, or with -c before that word.\n"
    ),
    "revisions": (
        "Lists the stored revisions, oldest first, and any manual changes since the current one. With N, shows\n"
        "what changed from revision N to the running services; with M too, from revision N to revision M.\n"
        "Exit code: 0 success, 1 no response or N or M is unreadable, 2 usage or an unknown stack or revision,\n"
        "3 a listed revision is unreadable.\n"
    ),
    "rollback": (
        "Without REVISION, restores the last revision that did not fail and differs from the running services, so\n"
        "manual changes are undone first. The rollback is recorded as a new revision.\n"
    ),
    "stop": "Global services stop too. Networks, volumes, secrets and configs are kept.\n",
    "update-images": "Without SERVICE, updates every service whose tag has a newer digest in its registry.\n",
    "recover": (
        "Without arguments, lists this cluster's interrupted multi-step changes, each with plans to finish or "
        "undo it.\ndiscard deletes the record and changes nothing else. ID is required if there are several.\nExit "
        "code: 0 no unfinished changes, or the action succeeded; 1 unfinished changes found, or the action\n"
        "failed; 2 usage or not confirmed.\n"
    ),
    "exec": (
        "Without a command, opens a shell on a terminal (bash, else ash or sh); ctrl+] ends it. For a service, uses\n"
        "the healthiest replica. The exit code is the command's own, or 126 not executable, 127 not found, 1 failed\n"
        "to start, 2 usage or an ambiguous name. With --all and --nodes it is the highest exit code, or 3 if some\n"
        "targets were unreachable.\nWith --nodes, a single-argument COMMAND is a shell command line: "
        "--nodes -- 'df -h / | tail -1'.\n"
    ),
    "run": (
        "Starts one task with the service's image, environment, secrets, configs, networks and mounts, but without\n"
        "its ports, aliases, labels and health check. The entrypoint does not run. Without a command, opens a shell.\n"
        "The task is removed afterwards, even after ctrl-c. The exit code is the command's own, or 126 not\n"
        "executable, 127 not found, 1 failed to start, 2 usage or not confirmed.\n"
    ),
    "plan": (
        "Changes nothing: shows the effects, warnings and requests of a docker command. With --json only the "
        "exact\nrequests; with --help after the docker command, its flags.\nExit code: 0 success, "
        "1 the engine did not respond, 2 invalid command.\n"
    ),
    "do": (
        "Sends the same requests as the docker CLI and waits until the change has converged; with -d in the "
        "docker\ncommand, only until the engine has accepted it. Asks before stopping anything, and shows the plan "
        "if data\nor quorum may be lost. Each change is recorded in the journal.\nExit code: 0 converged, 1 refused "
        "or failing, 2 invalid command or not confirmed, 3 sent with unknown\noutcome (it is not retried).\n"
    ),
    "compose": (
        "Writes FILE (STACK.yaml by default) and the contents of its configs next to it; overwrites nothing. "
        "Secrets\nstay in the swarm: the file declares them as external.\nExit code: 0 success, "
        "1 the file cannot be written, 2 usage.\n"
    ),
    "cp": (
        "Copies a file or directory like docker cp, for a container, task or service on any node; the image needs\n"
        "no tools. The destination appears only once it is complete. Files are replaced; directories, links and\n"
        "devices never are. SOURCE/. copies the contents of a directory, LINK/ the directory that a link points to.\n"
        "Exit code: 0 success, 1 failure (the message says what has changed, if anything), "
        "2 usage or not confirmed.\n"
    ),
    "forward": (
        "Forwards TCP ports of a container on any node to this machine, until ctrl-c. The image needs no tools.\n"
        "Without LOCAL, the local port is PORT (plus 8000 if below 1024), or any free port if that one is in use.\n"
        "The container's port comes first, unlike in docker and kubectl: 80:8080 is --port 80 --local 8080.\n"
        "Exit code: 130 stopped by ctrl-c, 1 the port is unreachable, 2 usage.\n"
    ),
    "completion": (
        "The .deb sets this up. Otherwise, add one of these lines to your shell's startup file:\n"
        "  source <(dnet-tui completion bash)\n"
        "  source <(dnet-tui completion zsh)\n"
        "  dnet-tui completion fish | source\n"
    ),
    "record": (
        "Does not change the cluster. Writes to the state directory, and keeps 7 days and 500 MB unless [record]\n"
        "in the configuration sets other limits. If the engine does not respond, waits until it does.\n"
        "Exit code: 0 stopped by a signal, 1 another process is recording or the file cannot be used, 2 usage.\n"
    ),
    "snapshot": (
        "Without a recording of that period, writes the current state and the engines' recent events. Secrets are\n"
        "redacted, but names, addresses and log lines are not: share the file accordingly.\n"
        "Exit code: 0 success, 1 no response or FILE cannot be written, 2 usage or FILE exists, 3 some nodes were\n"
        "unreachable (see stderr).\n"
    ),
    "man": "To read it: dnet-tui man | man -l -\n",
    "config": "Exit code: 0 valid, 1 the configuration has errors, 2 usage.\n",
    "check": (
        "Prints what needs attention, as listed in the Overview, on one line for Nagios and similar tools:\n  "
        "CRITICAL shop_worker 1/4, observe_loki 0/1\nCHECK is replicas, updates, nodes, quorum, certificate, "
        "networks, ports, health, disk or load; by default,\nall are run. A service with no running replica is "
        "critical. Other nodes are queried over SSH for their\ncontainers, disks and load; if SSH fails, those "
        "checks are skipped for that node. If SSH fails and you named\nhealth, disk or load as a CHECK, the result is "
        "UNKNOWN.\n"
        "Exit code: 0 ok, 1 warning, 2 critical, 3 unknown (no response, or a usage error).\n"
    ),
    "flows": (
        (
            "Lists connections that are open or were open in the last minute; for a task, container or node, "
            "shows the\ntasks at both ends. Works with any SSH user, but requires Python on the nodes.\n"
        )
        + _CODES
    ),
    "trace": (
        "FROM is a service, task, container or node. TO is one of those, or any name or address that FROM could use.\n"
        "Without PORT, the ports that TO listens on are tried. Every hop is tested from FROM's own network namespace.\n"
        "A URL, such as https://shop.example.com/cart, is traced through DNS, TLS and the reverse proxy to a task.\n"
        "Exit code: 0 reachable, 1 unreachable or TO does not resolve, 2 usage, 3 inconclusive.\n"
    ),
    "firewall": (
        "Prints commands to run as root on each node; changes nothing. Swarm's ports are opened only to the other\n"
        "nodes, and published ports to everyone. Detecting a node's firewall needs root on that node.\n"
        "Exit code: 0 success, 1 no response, 2 usage, 3 a node's address or type of firewall is unknown.\n"
    ),
    "capture": (
        "Captures the traffic of the named object's running containers, until ctrl-c or the file is full. "
        "With\nseveral names, captures the traffic between them; with a network, the traffic on it. A packet "
        "captured at\nboth ends is shown once. Its arrival status is yes (arrived), lost (never arrived) or\n"
        "missed (unknown, "
        "because the capture dropped packets).\n"
        "Exit code: 130 stopped by ctrl-c, 0 the file is full, 1 nothing can be captured, 2 usage, "
        "3 the file is\nfull, but some containers were not captured (see stderr).\n"
    ),
    "doctor": (
        "Sends small packets between all nodes and queries the containers' DNS servers; changes nothing. Needs "
        "root\non the nodes: through SSH, sudo (if the configuration allows it), --allow-helper or --via-swarm.\n"
        "Exit code: 0 healthy, 1 problems found, 2 usage, 3 no response, or no problems but some nodes were skipped.\n"
    ),
    "timeline": (
        "Needs no recording: reads the task history, the engines' events, stopped containers, and the engine's and\n"
        "kernel's logs on the nodes that can be reached. A cause is given only with evidence. Missing data is\n"
        "listed at the end, with the reason.\n" + _CODES
    ),
    "events": "Without --since, prints the last hour's events that the engines still have; with --follow, new ones.\n",
}
#: Sub-commands that take a docker command.
DOCKER_LINES = ("plan", "do")
#: Sub-commands that take the name of a container or service, followed by a command to run in it.
RUNNING = ("exec", "run")
#: Commands whose positional arguments may be mixed with options.
_MIXED: tuple[str, ...] = (
    "stats",
    "flows",
    "trace",
    "capture",
    "check",
    "compose",
    "cp",
    "forward",
    "completion",
    "recover",
    "timeline",
)
_MIXED += ("snapshot", "revisions", *STACK_COMMANDS)

_DURATION = re.compile(r"(?:(\d+(?:\.\d+)?)h)?(?:(\d+(?:\.\d+)?)m)?(?:(\d+(?:\.\d+)?)s?)?")


@dataclass(slots=True)
class Arguments:
    """Parsed command-line arguments of a non-interactive sub-command, such as ``dnet-tui ps``. Times are in seconds."""

    command: str
    all: bool = False
    json: bool = False
    wide: bool = False
    filter: str = ""
    """The expressions of all ``--filter`` options, joined by spaces."""
    timeout: float = 10.0
    timeout_given: bool = False
    since: str = ""
    evidence: bool = False
    until: str = ""
    force: bool = False
    format: str = ""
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
    """Whether dnet-tui may start a temporary container to get root access on a node (``--allow-helper``)."""
    target: str = ""
    interactive: bool = False
    tty: bool = False
    user: str = ""
    workdir: str = ""
    env: tuple[str, ...] = ()
    privileged: bool = False
    nodes: bool = False
    """Whether ``exec`` runs its command on the swarm's hosts instead of in a container (``--nodes``). If so, there is
    no ``target``.
    """
    positionals: tuple[str, ...] = ()
    """For ``exec`` and ``run``, the command to run (empty for a shell).

    For ``plan`` and ``do``, the docker command. Otherwise, all non-option arguments.
    """
    yes: bool = False
    confirm: str = ""
    confirmations: tuple[str, ...] = ()
    """The values of all ``--confirm`` options.

    In a context marked production, two may be needed: one for ``--via-swarm`` and one for the command itself.
    """
    sample: bool = False
    line: bool = False
    tools: bool = False
    """Whether to open a debug shell in the container's network namespace (``--tools``)."""
    without_journal: bool = False
    follow_link: bool = False
    archive: bool = False
    quiet: bool = False
    plan: bool = False
    stack_flags: tuple[str, ...] = ()
    """Flags of a stack command (such as ``deploy``) that are passed on unparsed: ``--compose-file=shop.yaml``.

    They are parsed later, by the same code as a command typed in the UI.
    """


def options_of(command: str) -> tuple[Option, ...]:
    """Returns all options of a command, except for the global ones."""
    return (*_verb_options(command), *OPTIONS[command])


def _verb_options(command: str) -> Iterator[Option]:
    """Yields the options specific to a stack command, such as ``--compose-file`` for ``deploy``.

    Yields nothing for other commands, which thus avoid the slow imports below.
    """
    if command not in STACK_COMMANDS:
        return
    from backends.change.cli.flags import Source
    from backends.change.request import OWN_PROGRAM
    from backends.change.verbs import verb_named

    verb = verb_named(OWN_PROGRAM, command)
    assert verb is not None
    for flag in verb.table.values():
        value = "FILE" if flag.source is Source.FILE else "|".join(flag.choices) or flag.type.name.upper()
        text = flag.help[0].lower() + flag.help[1:] + "; can be repeated" * flag.repeatable
        text += f"; default: {flag.default}" if flag.default else ""
        yield f"--{flag.name}", flag.short and f"-{flag.short}", "" if flag.is_bool else value, text


def parse(options: StartOptions) -> Arguments:
    """Parses the sub-command's arguments. Raises ``UsageError``.

    Global options found among the arguments are stored in ``options``.
    """
    for name in ("view", "theme", "demo_if_none"):
        if getattr(options, name):
            raise UsageError(f"--{name.replace('_', '-')} applies to the interactive UI, not to {options.command}")
    args = Arguments(options.command)
    rest = list(options.args)
    while rest:
        arg = rest.pop(0)
        if arg == "--":
            _after_double_dash(args, rest)
            break
        if arg.startswith("-") and arg != "-":
            _option(options, args, arg, rest)
        elif args.command in _MIXED:
            args.positionals = (*args.positionals, arg)
        elif args.command not in (*RUNNING, *DOCKER_LINES):
            filters = f"; use --filter {arg}" if _FILTER in OPTIONS[args.command] else ""
            raise UsageError(f"{args.command} takes no argument {arg}{filters}")
        elif args.command in RUNNING and not (args.nodes or args.target):
            args.target = arg
        else:  # the rest is the command to run
            args.positionals = (arg, *rest)
            break
    check_options(options)
    if not options.help and not options.version:
        _check(args)
    return args


def _after_double_dash(args: Arguments, rest: list[str]) -> None:
    if args.command in (*DOCKER_LINES, *_MIXED):
        args.positionals = (*args.positionals, *rest)
    elif args.command not in RUNNING:
        if rest:
            raise UsageError(f"{args.command} takes no argument {rest[0]}")
    elif not args.target:
        # `exec -i -- NAME COMMAND`, as in docker.
        args.target, args.positionals = (rest[0] if rest else ""), tuple(rest[1:])
    else:
        args.positionals = tuple(rest)


def _option(options: StartOptions, args: Arguments, arg: str, rest: list[str]) -> None:
    rows = {name: row for row in options_of(args.command) for name in row[:2]}
    name, equals, value = arg.partition("=")
    if arg[:2] in rows:
        _short_options(args, rows, arg, rest)
    elif name not in rows:
        parse_option(options, arg, rest, SHARED)
    elif equals and not rows[name][2] and rows[name] not in OPTIONS[args.command]:
        args.stack_flags += (arg,)  # --prune=false, as in docker
    elif equals and not rows[name][2]:
        raise UsageError(f"{name} takes no value")
    else:
        _set(args, rows[name], value if equals else None, rest)


def _short_options(args: Arguments, rows: dict[str, Option], arg: str, rest: list[str]) -> None:
    """Parses combined short options (``-it``, ``-uroot``, ``-itu root``). Only the last may take a value."""
    for at, letter in enumerate(arg[1:], 2):
        row = rows.get(f"-{letter}")
        if row is None:
            raise UsageError(f"unknown option -{letter} in {arg}; see dnet-tui {args.command} --help")
        _set(args, row, arg[at:].removeprefix("=") or None, rest)
        if row[2]:
            return


def _set(args: Arguments, row: Option, value: str | None, rest: list[str]) -> None:
    name, _, metavar, _ = row
    field = name.removeprefix("--").replace("-", "_")
    is_of_verb = row not in OPTIONS[args.command]
    if not metavar:
        if is_of_verb:
            args.stack_flags += (name,)
        else:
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
        args.timeout, args.timeout_given = _seconds(value, name), True
        if not args.timeout:
            raise UsageError(f"{name} cannot be 0")
    elif args.command == "forward" and field in ("port", "local") and getattr(args, field):
        raise UsageError(f"{name} is given twice; for several ports, give one PORT:LOCAL argument for each")
    elif not value:
        raise UsageError(f"{name} needs a value: {name} {metavar}")
    elif is_of_verb:
        args.stack_flags += (f"{name}={value}",)
    elif field == "confirm":
        args.confirm, args.confirmations = value, (*args.confirmations, value)
    else:
        setattr(args, field, value)


def _check(args: Arguments) -> None:
    if args.command in DOCKER_LINES and not args.positionals:
        raise UsageError(
            f"{args.command} needs a docker command: dnet-tui {args.command} -- docker service scale web=3"
        )
    if args.command in STACK_COMMANDS and args.command != "deploy" and not args.positionals:
        raise UsageError(f"{args.command} needs the name of a stack: dnet-tui {args.command} STACK")
    if args.command == "snapshot" and len(args.positionals) != 1:
        raise UsageError("snapshot needs one file name: dnet-tui snapshot --since 1h FILE")
    if args.command == "run" and not args.target:
        raise UsageError("run needs the name of a service: dnet-tui run SERVICE -- COMMAND")
    if args.command != "exec":
        return
    if args.allow_helper and not args.tools:
        raise UsageError("--allow-helper needs --tools")
    if args.tools:
        for name in ("all", "nodes", "user", "workdir", "env", "privileged"):
            if getattr(args, name):
                raise UsageError(f"--tools runs as root, outside the container; omit --{name}")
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
    if args.target:
        args.target, args.positionals = "", (args.target, *args.positionals)  # all words after `--` are the command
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


def since(text: str, now: float, option: str = "--since") -> float:
    """Converts the value of ``--since`` or ``--until``, such as ``10m`` or ``03:00``, to a Unix timestamp.

    A plain number of up to 8 digits means that many seconds ago. Raises ``UsageError`` if the text is not a time.
    """
    from backends.state.time_input import parse_time

    try:
        return parse_time(f"{text}s" if re.fullmatch(r"\d{1,8}", text) else text, now)
    except ValueError as error:
        raise UsageError(f"{option} {error}") from None


def usage(command: str) -> str:
    """Returns the part of a usage line that follows the command's name, such as ``[options] STACK [FILE]``.

    Shell completion parses this text too. For example, ``SERVICE`` tells it to suggest service names.
    """
    return _USAGE.get(command, "[options]")


def notes(command: str) -> str:
    """The text that follows a command's options in its help and in the manual page."""
    codes = (
        "" if command in (*RUNNING, "config", "man", "record", "doctor", "firewall", *DOCKER_LINES, *_MIXED) else _CODES
    )
    return _NOTES.get(command, "") + (_STACK_CODES if command in STACK_COMMANDS else codes)


def help_text(command: str) -> str:
    """Text of ``dnet-tui COMMAND --help``."""
    about = dict(COMMANDS)[command]
    rows = options_of(command)
    own, letters = option_rows(rows), {row[1] for row in rows}
    shared = tuple((name, "" if short in letters else short, value, text) for name, short, value, text in SHARED_ROWS)
    return (
        f"usage: dnet-tui {command} {usage(command)}\n\n"
        f"{about[0].upper()}{about[1:]}.\n\n"
        + (own and f"{own}\n\n")
        + f"global options:\n{option_rows(shared)}\n\n{notes(command)}"
    )
