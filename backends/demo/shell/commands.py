"""Commands of the simulated shell and their shared state.

Each command takes the ``ShellState``, its arguments and stdin, and returns an exit code and its output.
"""

from __future__ import annotations

import posixpath
import time
from collections.abc import Callable, Collection, Sequence
from ipaddress import ip_interface

from backends.demo.engine_json import Obj
from backends.demo.kernel import LOOPBACK, Nic
from backends.demo.profiles import profile_of
from backends.demo.rows import status
from backends.demo.shell.files import Files


class ShellState:
    """State of one shell in one container: files, variables and working directory."""

    def __init__(
        self,
        container: Obj,
        files: Files,
        *,
        name: str = "sh",
        tty: bool = True,
        user: str = "",
        workdir: str = "",
        env: list[str] | None = None,
        now: Callable[[], float],
        size: Callable[[], tuple[int, int]] = lambda: (80, 24),
        resolve: Callable[[str], str] = lambda name: "",
        pings: Callable[[str], bool] = lambda address: True,
        interfaces: Callable[[], Sequence[Nic]] = lambda: (LOOPBACK,),
        containers: Collection[Obj] | None = None,
    ) -> None:
        """``containers`` holds the containers that the simulated ``docker ps`` lists.

        Pass it only for a shell on a node. If it is ``None``, the shell has no ``docker`` command.
        """
        self.container = container
        self.files = files
        self.profile = profile_of(container["Config"]["Image"])
        self.name = name
        self.tty = tty
        self.user = user.partition(":")[0] or self.profile.user
        self.cwd = workdir or container["Config"]["WorkingDir"] or "/"
        self.hostname = container["Config"]["Hostname"]
        self.now = now
        self.size = size
        self.resolve, self.pings, self.interfaces, self.containers = resolve, pings, interfaces, containers
        self.running = ""
        self.history: list[str] = []
        pairs = [
            *container["Config"]["Env"],
            f"HOSTNAME={self.hostname}",
            f"HOME={'/root' if self.user == 'root' else self.profile.workdir}",
        ]
        self.env = dict(p.split("=", 1) for p in [*pairs, *(["TERM=xterm"] if tty else []), *(env or [])] if "=" in p)

    def path(self, path: str) -> str:
        home = self.env.get("HOME", "/root")
        path = home + path[1:] if path == "~" or path.startswith("~/") else path
        return posixpath.normpath("/" + posixpath.join(self.cwd, path).lstrip("/"))  # normpath keeps a leading "//"

    def has(self, program: str) -> bool:
        if program == "docker":
            return self.containers is not None
        return program in (*COMMANDS, *self.profile.shells, *self.profile.programs)

    def format_error(self, text: str) -> str:
        """Prefixes an error message with the shell's name, as in ``bash: …``."""
        return f"bash: {text}\n" if self.name == "bash" else f"{self.name}: {text}\n"

    def processes(self) -> list[tuple[int, str, str]]:
        """Returns (pid, user, command) for each process, as seen inside the container."""
        first = " ".join([self.container["Path"], *self.container["Args"]])
        rows = [(1, self.profile.user, first)]
        rows += [(17 + n, user, cmdline) for n, (user, cmdline) in enumerate(self.profile.processes)]
        return [*rows, (112, self.user, self.name), (119, self.user, self.running)]


Result = tuple[int, str]
Command = Callable[[ShellState, list[str], str], Result]
COMMANDS: dict[str, Command] = {
    "true": lambda sh, args, stdin: (0, ""),
    ":": lambda sh, args, stdin: (0, ""),
    "nc": lambda sh, args, stdin: (1, ""),
    "false": lambda sh, args, stdin: (1, ""),
    "pwd": lambda sh, args, stdin: (0, f"{sh.cwd}\n"),
    "whoami": lambda sh, args, stdin: (0, f"{sh.user}\n"),
    "tty": lambda sh, args, stdin: (0, "/dev/pts/0\n") if sh.tty else (1, "not a tty\n"),
    "clear": lambda sh, args, stdin: (0, "\x1b[H\x1b[2J"),
    "date": lambda sh, args, stdin: (0, time.strftime("%a %b %e %H:%M:%S UTC %Y\n", time.gmtime(sh.now()))),
    "uptime": lambda sh, args, stdin: (
        0,
        time.strftime(" %H:%M:%S up 41 days,  load average: 0.31, 0.28, 0.22\n", time.gmtime(sh.now())),
    ),
    "history": lambda sh, args, stdin: (0, "".join(f"{n:5}  {line}\n" for n, line in enumerate(sh.history, 1))),
}


def command(*names: str) -> Callable[[Command], Command]:

    def register(function: Command) -> Command:
        for name in names:
            COMMANDS[name] = function
        return function

    return register


def options(args: list[str]) -> tuple[set[str], list[str]]:
    """Splits arguments into option letters and operands: ``["-la", "/tmp"]`` gives ``({"l", "a"}, ["/tmp"])``."""
    flags = {c for a in args if a.startswith("-") and a != "-" for c in a.lstrip("-")}
    return flags, [a for a in args if not a.startswith("-") or a == "-"]


@command("echo")
def _echo(sh: ShellState, args: list[str], stdin: str) -> Result:
    bare = bool(args) and args[0] == "-n"
    return 0, " ".join(args[1:] if bare else args) + ("" if bare else "\n")


@command("printf")
def _printf(sh: ShellState, args: list[str], stdin: str) -> Result:
    text = args[0] if args else ""
    for value in args[1:]:
        text = text.replace("%s", value, 1).replace("%d", value, 1)
    return 0, text.replace("\\n", "\n").replace("\\t", "\t")


@command("cd")
def _cd(sh: ShellState, args: list[str], stdin: str) -> Result:
    name = args[0] if args else sh.env.get("HOME", "/root")
    target = sh.path(name)
    if not sh.files.exists(target):
        return 1, sh.format_error(f"cd: can't cd to {name}: No such file or directory")
    if not sh.files.is_directory(target):
        return 1, sh.format_error(f"cd: {name}: Not a directory")
    sh.cwd = target
    return 0, ""


@command("ls", "ll")
def _ls(sh: ShellState, args: list[str], stdin: str) -> Result:
    flags, paths = options(args)
    out, code = [], 0
    for arg in paths or ["."]:
        path = sh.path(arg)
        if not sh.files.exists(path):
            out.append(f"ls: {arg}: No such file or directory\n")
            code = 1
            continue
        names = sh.files.names(path) if sh.files.is_directory(path) else [arg]
        shown = [n for n in names if "a" in flags or not n.startswith(".")]
        if "l" in flags:
            out += [_long(sh, posixpath.join(path, n) if n != arg else path, n) for n in shown]
        elif "1" in flags or not sh.tty:
            out += [f"{n}\n" for n in shown]
        else:
            out.append("  ".join(shown) + ("\n" if shown else ""))
    return code, "".join(out)


def _long(sh: ShellState, path: str, name: str) -> str:
    directory = sh.files.is_directory(path)
    size = 4096 if directory else len(sh.files.read(path) or "")
    return f"{'drwxr-xr-x' if directory else '-rw-r--r--'}    1 {sh.user:8} {sh.user:8} {size:9} Nov 24 14:00 {name}\n"


@command("cat", "less", "more")
def _cat(sh: ShellState, args: list[str], stdin: str) -> Result:
    out, code = [] if args else [stdin], 0
    for arg in args:
        path = sh.path(arg)
        text = sh.files.read(path)
        if arg == "-":
            out.append(stdin)
        elif sh.files.is_directory(path):
            out.append(f"cat: read error: Is a directory: {arg}\n")
            code = 1
        elif text is None:
            out.append(f"cat: can't open '{arg}': No such file or directory\n")
            code = 1
        else:
            out.append(text)
    return code, "".join(out)


def _text(sh: ShellState, paths: list[str], stdin: str) -> str:
    return "".join(sh.files.read(sh.path(p)) or "" for p in paths) if paths else stdin


@command("head", "tail")
def _head_or_tail(sh: ShellState, args: list[str], stdin: str) -> Result:
    count, rest = 10, list(args)
    if len(rest) > 1 and rest[0] == "-n":
        count, rest = int(rest[1]) if rest[1].isdecimal() else 10, rest[2:]
    elif rest and rest[0][1:].isdecimal() and rest[0].startswith("-"):
        count, rest = int(rest[0][1:]), rest[1:]
    lines = _text(sh, rest, stdin).splitlines(keepends=True)
    return 0, "".join(lines[:count] if sh.running == "head" else lines[-count:])


@command("grep")
def _grep(sh: ShellState, args: list[str], stdin: str) -> Result:
    flags, rest = options(args)
    if not rest:
        return 2, "Usage: grep PATTERN [FILE]...\n"
    pattern = rest[0].lower() if "i" in flags else rest[0]
    lines = _text(sh, rest[1:], stdin).splitlines(keepends=True)
    hits = [x for x in lines if (pattern in (x.lower() if "i" in flags else x)) != ("v" in flags)]
    return (0 if hits else 1), "".join(hits)


@command("wc")
def _wc(sh: ShellState, args: list[str], stdin: str) -> Result:
    flags, paths = options(args)
    text = _text(sh, paths, stdin)
    counts = {"l": text.count("\n"), "w": len(text.split()), "c": len(text)}
    return 0, " ".join(str(n) for f, n in counts.items() if not flags or f in flags) + "\n"


@command("sort")
def _sort(sh: ShellState, args: list[str], stdin: str) -> Result:
    lines = _text(sh, options(args)[1], stdin).splitlines()
    return 0, "".join(f"{x}\n" for x in sorted(lines))


@command("touch")
def _touch(sh: ShellState, args: list[str], stdin: str) -> Result:
    for arg in args:
        if not sh.files.exists(sh.path(arg)):
            sh.files.write(sh.path(arg), "")
    return 0, ""


@command("mkdir")
def _mkdir(sh: ShellState, args: list[str], stdin: str) -> Result:
    for arg in options(args)[1]:
        sh.files.make(sh.path(arg))
    return 0, ""


@command("rm")
def _rm(sh: ShellState, args: list[str], stdin: str) -> Result:
    flags, paths = options(args)
    for arg in paths:
        path = sh.path(arg)
        if not sh.files.exists(path) and "f" not in flags:
            return 1, f"rm: can't remove '{arg}': No such file or directory\n"
        if sh.files.is_directory(path) and "r" not in flags:
            return 1, f"rm: '{arg}' is a directory\n"
        sh.files.remove(path)
    return 0, ""


@command("mv")
def _mv(sh: ShellState, args: list[str], stdin: str) -> Result:
    if len(paths := options(args)[1]) != 2:
        return 1, "Usage: mv SOURCE DEST\n"
    source, target = map(sh.path, paths)
    if not sh.files.exists(source):
        return 1, f"mv: can't rename '{source}': No such file or directory\n"
    sh.files.move(source, target)
    return 0, ""


# -- host, network and terminal commands


@command("hostname")
def _hostname(sh: ShellState, args: list[str], stdin: str) -> Result:
    if "i" in options(args)[0]:
        return 0, " ".join(nic.address.partition("/")[0] for nic in sh.interfaces()[1:] if nic.address) + "\n"
    return 0, f"{sh.hostname}\n"


@command("id")
def _id(sh: ShellState, args: list[str], stdin: str) -> Result:
    number = 0 if sh.user == "root" else 1000
    return 0, f"uid={number}({sh.user}) gid={number}({sh.user}) groups={number}({sh.user})\n"


@command("env", "printenv", "set")
def _env(sh: ShellState, args: list[str], stdin: str) -> Result:
    if args:
        return (0, f"{sh.env[args[0]]}\n") if args[0] in sh.env else (1, "")
    return 0, "".join(f"{k}={v}\n" for k, v in sh.env.items())


@command("export")
def _export(sh: ShellState, args: list[str], stdin: str) -> Result:
    for arg in args:
        name, equals, value = arg.partition("=")
        if equals:
            sh.env[name] = value
    return 0, ""


@command("ps")
def _ps(sh: ShellState, args: list[str], stdin: str) -> Result:
    rows = [f"{n:5} {user:9} 0:0{n % 10} {cmdline}" for n, user, cmdline in sh.processes()]
    return 0, "\n".join(["  PID USER      TIME COMMAND", *rows]) + "\n"


@command("uname")
def _uname(sh: ShellState, args: list[str], stdin: str) -> Result:
    flags = options(args)[0]
    if "a" in flags:
        return 0, f"Linux {sh.hostname} 6.1.0-28-amd64 #1 SMP x86_64 GNU/Linux\n"
    return 0, "6.1.0-28-amd64\n" if "r" in flags else "x86_64\n" if "m" in flags else "Linux\n"


@command("ip", "ifconfig")
def _ip(sh: ShellState, args: list[str], stdin: str) -> Result:
    nics = sh.interfaces()
    if args and args[0].startswith("r"):
        lines = [f"default via {nic.gateway} dev {nic.name}" for nic in nics if nic.gateway][-1:]
        lines += [f"{ip_interface(nic.address).network} dev {nic.name}" for nic in nics[1:] if nic.address]
    else:
        lines = []
        for nic in nics:
            flags, scope = ("LOOPBACK", "host") if nic is LOOPBACK else ("BROADCAST,MULTICAST", "global")
            lines.append(f"{nic.number}: {nic.name}: <{flags},UP> mtu {nic.mtu}")
            lines += [f"    inet {nic.address} scope {scope} {nic.name}"] if nic.address else []
    return 0, "".join(f"{line}\n" for line in lines)


@command("docker")
def _docker(sh: ShellState, args: list[str], stdin: str) -> Result:
    flags, words = options(args)
    if words not in (["ps"], ["container", "ls"]):
        return 1, "docker: only docker ps is simulated; use dnet-tui's : prompt for other commands\n"
    rows = [("CONTAINER ID", "STATUS", "NAMES")]
    rows += [
        (container["Id"][:12], status(container, sh.now()), container["Name"][1:])
        for container in sh.containers or ()
        if container["State"]["Running"] or "a" in flags
    ]
    width = max(len(row[1]) for row in rows)
    return 0, "".join(f"{id}   {state:{width}}   {name}\n" for id, state, name in rows)


@command("nslookup", "getent")
def _nslookup(sh: ShellState, args: list[str], stdin: str) -> Result:
    name = args[-1] if args else ""
    address = sh.resolve(name)
    if sh.running == "getent":
        return (0, f"{address:15} {name}\n") if address else (2, "")
    server = (sh.files.read("/etc/resolv.conf") or "").partition("nameserver ")[2].partition("\n")[0]
    head = f"Server:\t\t{server}\nAddress:\t{server}:53\n\n"
    if not address:
        return 1, f"{head}** server can't find {name}: NXDOMAIN\n"
    return 0, f"{head}Non-authoritative answer:\nName:\t{name}\nAddress: {address}\n"


@command("ping")
def _ping(sh: ShellState, args: list[str], stdin: str) -> Result:
    name = options(args)[1][-1] if options(args)[1] else ""
    address = sh.resolve(name)
    if not address:
        return 1, f"ping: bad address '{name}'\n"
    lines = [f"PING {name} ({address}): 56 data bytes"]
    count = 3 if sh.pings(address) else 0
    lines += [f"64 bytes from {address}: seq={n} ttl=64 time=0.{80 + n} ms" for n in range(count)]
    lost = f"3 packets transmitted, {count} packets received, {0 if count else 100}% packet loss"
    return int(not count), "\n".join([*lines, "", f"--- {name} ping statistics ---", lost]) + "\n"


@command("stty")
def _stty(sh: ShellState, args: list[str], stdin: str) -> Result:
    if not sh.tty:
        return 1, "stty: standard input: not a tty\n"
    columns, rows = sh.size()
    return 0, f"{rows} {columns}\n" if args == ["size"] else f"speed 38400 baud; rows {rows}; columns {columns};\n"


@command("which", "type", "command")
def _which(sh: ShellState, args: list[str], stdin: str) -> Result:
    names = [a for a in args if not a.startswith("-")]
    paths = [f"/bin/{n}" for n in names if sh.has(n)]
    return (0 if paths else 127), "".join(f"{p}\n" for p in paths)


@command("help")
def _help(sh: ShellState, args: list[str], stdin: str) -> Result:
    names = {*filter(sh.has, COMMANDS), *sh.profile.programs, "sleep", "exit"}
    return 0, f"This shell is part of a simulated swarm. Available commands:\n{' '.join(sorted(names))}\n"
