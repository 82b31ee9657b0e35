"""The subcommands that run programs in containers, and reach their files and ports."""

from __future__ import annotations

from tui.config.option_types import Repeated, Switch, TextOption
from tui.config.options import UsageError
from tui.headless.commands.spec import (
    WithConfirmation,
    WithHelper,
    WithJson,
    WithNode,
    WithYes,
)

GROUP = "Work in a container on any node"


class ProcessCommand(WithNode):
    """Takes a ``target``; the ``positionals`` are the command to run there."""

    changes = True
    mentions_unfinished = False
    target = ""
    interactive = Switch("forward stdin, including EOF; without it, piped input is ignored with a warning", "-i")
    tty = Switch("allocate a terminal; merges stdout and stderr", "-t")
    user = TextOption("USER", "as this user, or user:group", "-u")
    workdir = TextOption("DIR", "in this directory", "-w")
    env = Repeated("NAME=VALUE", "set a variable; NAME alone takes the local value", "-e", may_be_empty=True)
    exit_codes = {
        1: "not started, or connection lost",
        2: "usage, ambiguous name or not confirmed",
        126: "not executable",
        127: "not found, or no shell",
        129: "left with ctrl+], or terminal closed",
    }

    def take(self, word: str, rest: list[str]) -> None:
        if word != "--" and self._lacks_target:
            self.target = word
            return
        if word != "--":
            rest.insert(0, word)
        elif rest and not self.target:  # `exec -i -- NAME COMMAND`, as in docker
            self.target = rest.pop(0)
        super().take("--", rest)

    @property
    def _lacks_target(self) -> bool:
        return not self.target


class ExecCommand(ProcessCommand, WithYes, WithHelper, WithJson):
    name = "exec"
    summary = "run a command in a container, all replicas or all nodes"
    usage = ("SERVICE|TASK|CONTAINER [-- COMMAND ...]", "--nodes -- COMMAND ...")
    runner = "execute.exec"
    json_module = "execute.exec_all"
    watched = "container"
    privileged = Switch("with all capabilities")
    tools = Switch("use the programs of the node or of tools_image, in the container's network; needs root")
    all = Switch("in all replicas, 16 at a time, ignoring nodes that are down; output is cut after 1 MiB each")
    nodes = Switch(
        "on the nodes (or one --node), as the SSH user, even without Docker access; output is cut after 256 KiB each"
    )
    notes = (
        "Exits with COMMAND's code. Without COMMAND, opens bash, ash or sh. A service means its healthiest replica; "
        "ID prefixes work too. With -t, ctrl-c goes to COMMAND; without, it ends only dnet-tui, and COMMAND may keep "
        "running.\n"
        "--all and --nodes allow --json, but no stdin or terminal. Identical output appears once, the most common "
        "first; the others are marked 'differs', their differing lines '!', and stderr '2>'. Exits with the highest "
        "code, or with 3 if some targets were unreachable and the rest succeeded. With --nodes, quote the whole "
        "COMMAND to use shell syntax; it is refused if SSH reaches the wrong node."
    )

    @property
    def names_targets(self) -> bool:
        return bool(self.node) or not self.nodes

    @property
    def _lacks_target(self) -> bool:
        return not (self.target or self.nodes)

    def finish(self) -> None:
        if self.allow_helper and not self.tools:
            raise UsageError("--allow-helper needs --tools")
        if self.tools:
            self._refuse("--tools runs as root, outside the container", "all", "nodes")
        if self.nodes:
            if self.target:
                self.target, self.positionals = "", (self.target, *self.positionals)
            if not self.positionals:
                raise UsageError("--nodes needs a command: dnet-tui exec --nodes -- uptime")
            self._refuse("--nodes runs on the machines, as the SSH user", "all", "interactive", "tty")
            self.runner = "execute.exec_nodes"
        elif not self.target:
            raise UsageError("exec needs the name of a service, task or container: dnet-tui exec NAME -- COMMAND")
        elif self.all:
            if not self.positionals:
                raise UsageError("--all needs a command: dnet-tui exec --all SERVICE -- COMMAND")
            if self.interactive or self.tty:
                raise UsageError("--all runs without stdin and terminal; omit -i and -t")
            self.runner = "execute.exec_all"
        elif self.json:
            raise UsageError("--json needs --all or --nodes")

    def _refuse(self, reason: str, *options: str) -> None:
        for name in (*options, "user", "workdir", "env", "privileged"):
            if getattr(self, name):
                raise UsageError(f"{reason}; omit --{name}")


class RunCommand(ProcessCommand, WithConfirmation):
    name = "run"
    summary = "run a command in a temporary copy of a service"
    usage = ("SERVICE [-- COMMAND ...]",)
    runner = "execute.run"
    node = TextOption("NODE", "run the copy there, if its constraints allow; by default, where the service has run")
    confirm = Repeated("NAME", "the service; required in production if the copy can write to its mounts")
    notes = (
        "Exits with COMMAND's code. Without COMMAND, opens a shell. The copy gets no traffic: it has the service's "
        "image, environment, secrets, configs, networks and mounts, but no ports, aliases, labels, health check or "
        "entrypoint. It is removed afterwards, even after a signal, which stops COMMAND; a failed removal prints the "
        "command to run, and leaves the exit code alone."
    )

    def finish(self) -> None:
        if not self.target:
            raise UsageError("run needs the name of a service: dnet-tui run SERVICE -- COMMAND")


class CpCommand(WithNode, WithYes):
    name = "cp"
    summary = "copy files to or from a container"
    usage = ("NAME:PATH LOCAL", "LOCAL NAME:PATH")
    changes = True
    runner = "cp"
    usage_errors_first = True
    watched = "container"
    follow_link = Switch("copy a link's target, as LINK/ does", "-L")
    archive = Switch("give the files to the container's user, if it has one", "-a")
    quiet = Switch("no progress or summary", "-q")
    yes = Switch("overwrite in place without asking", "-y")
    confirm = Repeated("NAME", "the NAME of NAME:PATH; required to replace its files in production")
    exit_codes = {0: "copied, even if stderr lists skipped files", 1: "failed", 2: "usage or not confirmed"}
    notes = (
        "NAME is as in exec, or a stopped container. Only regular files are replaced; any other clash copies nothing. "
        "With DIR/. or / as the source, its contents are merged into the destination."
    )

    @property
    def is_change(self) -> bool:
        from tui.actions.copy_line import parse_copy

        try:
            return parse_copy(("--", *self.positionals)).into
        except ValueError:  # the command reports it
            return False


class _SinglePort(TextOption):
    def store(self, args: object, text: str | None) -> None:
        if text is not None and getattr(args, self.attribute):
            raise ValueError("is given twice; for several ports, give one PORT:LOCAL argument for each")
        super().store(args, text)


class ForwardCommand(WithNode, WithYes):
    name = "forward"
    summary = "forward local TCP ports to a container, until ctrl-c"
    usage = ("SERVICE|TASK|CONTAINER PORT[:LOCAL] ...",)
    changes = True
    runner = "forward"
    watched = "container"
    port = _SinglePort("PORT", "the container's port")
    local = _SinglePort(
        "PORT", "by default the container's port, plus 8000 if below 1024; a free one if that is taken or published"
    )
    all_users = Switch("admit all local users, as always on macOS; otherwise only you (and sudo's caller)")
    address = TextOption("ADDRESS", "listen here, not on 127.0.0.1; admits anyone who can reach it")
    exit_codes = {1: "the port is unreachable", 130: "ctrl-c"}
    notes = (
        "The container's port comes first, unlike in docker and kubectl: 80:8080 is --port 80 --local 8080.\n"
        "A program that does not listen on 0.0.0.0 needs socat, nc or bash in the image, or a root login. Clients are "
        "disconnected while the container is stopped, until it or its replacement runs. stderr shows the local port, "
        "stops and rejected users."
    )
