"""Prepares to run the command that fixes a diagnosed network problem.

Decides whether the command goes through the Docker API or a root shell on a node, and describes its side effects.
"""

from __future__ import annotations

import re
import shlex
from dataclasses import dataclass, replace
from itertools import pairwise

from backends.change.cli.words import separate_commands
from backends.change.line import parse_line
from backends.change.predict.quorum import is_manager, votes
from backends.change.request import Request, render
from backends.diagnosis.faults.fault import NetworkFault
from backends.model import Snapshot
from backends.state.relations import relations
from backends.util.wording import listing, plural

#: Placeholders in a suggested command, which the user has to replace with real values.
_PLACEHOLDER = re.compile(
    r"(?<![\w./-])(?:ADDRESS|ANOTHER|CONTAINER|DOMAIN|HOST|IMAGE|INTERFACE|MANAGER|NAME|NETWORK|NODE|PORT|SERVICE"
    r"|SUBNET|TOKEN)(?![\w=.]|-\D)"
)
#: The engine's unit may have any name, and no fix restarts another unit.
_RESTARTS_ENGINE = re.compile(r"systemctl (?:restart|stop) |service docker (?:restart|stop)\b")
_UNTIL_REBOOT = "It lasts until the node reboots."
_UNTIL_RELOAD = "A reload or reboot undoes this, unless you change the saved rules too."
#: (regex for the start of a command, description of the command's effect). The first match is used.
_EFFECTS = (
    (
        r"nft -as list |tr -d |grep -Fxe ",
        "Checks that the nftables handle still identifies the same rule. If not, no rule is deleted.",
    ),
    (r"(?:ip6?|eb|arp)tables[\w-]* .*-D |nft delete ", f"Deletes a firewall rule from the kernel. {_UNTIL_RELOAD}"),
    (r"(?:ip6?|eb|arp)tables|nft ", f"Changes the firewall rules in the kernel. {_UNTIL_RELOAD}"),
    (r"ufw ", "Changes ufw's rules, now and after a reboot."),
    (r"firewall-cmd --reload", "Reloads firewalld, which discards the rules that are not permanent."),
    (r"firewall-cmd .*--permanent", "Changes firewalld's permanent configuration."),
    (r"firewall-cmd ", "Changes firewalld's runtime configuration."),
    (r"sysctl ", f"Sets a kernel parameter. {_UNTIL_REBOOT}"),
    (r"ip link set .* mtu ", f"Changes an interface's MTU, which may take it down for a moment. {_UNTIL_REBOOT}"),
    (r"(?:ip(?: -6)? link|bridge link|ethtool) ", f"Changes an interface. {_UNTIL_REBOOT}"),
    (r"ip(?: -6)? (?:route|rule) ", f"Changes the routing, for other connections too. {_UNTIL_REBOOT}"),
    (r"ip(?: -6)? neigh |bridge fdb ", "Changes a neighbour (ARP) entry or a bridge FDB entry."),
    (r"ip xfrm policy delete ", "Deletes an IPsec policy. Packets that it blocked are then allowed."),
    (r"ip address add ", f"Adds an IP address to an interface. {_UNTIL_REBOOT}"),
    (r"ip address del ", "Removes an IP address. Connections that use it break."),
    (r"conntrack -D ", "Deletes conntrack entries. The next packet of each flow is treated as a new connection."),
    (r"tc ", f"Changes an interface's traffic control. {_UNTIL_REBOOT}"),
    (r"docker exec ", "Runs in the container. The change is lost when the container is replaced."),
    (r"docker unpause |(?:docker |p)?kill .*CONT", "Resumes paused or suspended processes."),
)


@dataclass(frozen=True, slots=True)
class DockerFix:
    """A fix for a network problem, consisting only of docker commands. dnet-tui sends them through the Docker API."""

    requests: tuple[Request, ...]


@dataclass(frozen=True, slots=True)
class IncompleteFix:
    """A suggested docker command with placeholders, such as ``PORT``, that the user has to fill in."""

    line: str
    placeholders: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ShellFix:
    """A fix that runs as root in a shell on a node."""

    command: str
    node_id: str
    node: str
    effects: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    stops_engine: bool = False
    continues_after_stop: bool = False
    """Whether more commands follow the one that stops the engine."""
    loses_quorum: bool = False


def plan_fix(fault: NetworkFault, snapshot: Snapshot) -> DockerFix | IncompleteFix | ShellFix | str:
    """Decides how to run ``fault.fix``, the shell command that repairs a network problem.

    Returns an error message if dnet-tui cannot run the command.
    """
    if not fault.fix:
        return "there is no command that fixes this"
    try:
        commands = _commands(fault.fix)
    except ValueError:
        return "the fix is not a complete shell command"
    is_docker = all(one.startswith("docker ") for one in commands)
    node_id = _node_id(snapshot, fault.fix_on) if fault.fix_on else snapshot.node_id
    if node_id is None:
        return f"the fix must run on {fault.fix_on}, which is not a single known node: copy it and run it there"
    node = relations(snapshot).node_names.get(node_id, "this machine")
    requests = _requests(fault.fix, node_id if fault.fix_on else "", snapshot) if is_docker else ()
    # Quoted arguments of non-docker commands may hold any text, such as a firewall rule's comment, so they are not
    # searched for placeholders.
    if placeholders := _placeholders([fault.fix] if is_docker else commands, snapshot):
        if is_docker and len(commands) == 1 and (requests or not fault.fix_on):
            return IncompleteFix(render(requests[0]) if requests and requests[0].node else fault.fix, placeholders)
        return f"the fix needs a value for {listing(placeholders)}: copy it and fill that in"
    if requests:
        return DockerFix(requests)
    if not fault.fix_on and not is_docker:
        return "the node for this fix is not known: copy the fix and run it on the affected node"
    return _shell_fix(
        ShellFix(fault.fix, node_id, node, warnings=tuple(filter(None, [fault.fix_warning]))), commands, snapshot
    )


def _commands(text: str) -> list[str]:
    """Splits a shell line into its commands, so that the effect of each can be described to the user.

    An ``nsenter`` prefix is removed, and an argument that contains spaces, such as a comment, is replaced by ``…``.
    Raises ``ValueError`` if the line is not valid shell syntax.
    """
    lexer = shlex.shlex(re.sub(r"\$\([^()]*\)", "…", text), posix=True, punctuation_chars=";&|<>")
    lexer.whitespace_split, lexer.commenters = True, ""
    pairs = pairwise(["", *lexer])
    words = " ".join(
        " ; ".join(_commands(word)) if before == "-ec" else "…" if re.search(r"\s", word) else word
        for before, word in pairs
    )
    parts = re.split(r" (?:;|&&|\|\|?) ", words)
    return [re.sub(r"^nsenter (?:--net=\S+|…|-t \S+ -n) (?:(?:ba)?sh -ec )?", "", part) for part in parts]


def _node_id(snapshot: Snapshot, name: str) -> str | None:
    if not snapshot.nodes:
        return snapshot.node_id
    return next((id for id, known in relations(snapshot).node_names.items() if known == name), None)


def _placeholders(commands: list[str], snapshot: Snapshot) -> tuple[str, ...]:
    names = {
        one.name for group in (snapshot.services, snapshot.networks, snapshot.containers) for one in group.values()
    }
    matches = (word for command in commands for word in _PLACEHOLDER.findall(command))
    return tuple(dict.fromkeys(word for word in matches if word not in names))


def _requests(text: str, node_id: str, snapshot: Snapshot) -> tuple[Request, ...]:
    """Parses the docker commands in ``text``. Returns an empty tuple if dnet-tui does not support one of them."""
    lines = separate_commands(text)
    parsed = [parse_line(line) for line in lines] if isinstance(lines, tuple) else []
    requests = [one for one in parsed if isinstance(one, Request)]
    if len(requests) < len(parsed):
        return ()
    if node_id in snapshot.nodes:
        name = snapshot.node_name(node_id)
        node = name if relations(snapshot).node_names[node_id] == name else node_id
        is_for_manager = ("docker service ", "docker node ")
        requests = [one if render(one).startswith(is_for_manager) else replace(one, node=node) for one in requests]
    return tuple(requests)


def _shell_fix(fix: ShellFix, commands: list[str], snapshot: Snapshot) -> ShellFix:
    stops = [index for index, one in enumerate(commands) if _RESTARTS_ENGINE.match(one)]
    effects = (_effect(one) for index, one in enumerate(commands) if index not in stops)
    fix = replace(fix, effects=tuple(dict.fromkeys(effects)))
    if not stops:
        return fix
    tasks = sum(task.state == "running" for task in relations(snapshot).tasks_on(fix.node_id))
    running = f"{plural(tasks, 'task')}, which Swarm replaces, and " if tasks else ""
    warnings = [
        *fix.warnings,
        f"Restarts the engine of {fix.node}. That stops {running}the standalone containers there. Those without a"
        " restart policy stay stopped.",
        f"dnet-tui loses its connection to the engine of {fix.node} until it is back.",
    ]
    node, managers = snapshot.nodes.get(fix.node_id), votes(snapshot)
    loses_quorum = node is not None and is_manager(node) and managers.fault_tolerance < 1
    if loses_quorum:
        warnings.append("The swarm has no quorum meanwhile: nothing can be changed or rescheduled.")
    if node is not None and is_manager(node) and snapshot.swarm is not None and snapshot.swarm.autolock:
        warnings.append("Autolock is on: the manager stays locked until you enter the unlock key.")
    continues = stops[0] < len(commands) - 1
    return replace(
        fix, warnings=tuple(warnings), stops_engine=True, continues_after_stop=continues, loses_quorum=loses_quorum
    )


def _effect(command: str) -> str:
    known = (text for pattern, text in _EFFECTS if re.match(pattern, command))
    return next(known, f"dnet-tui cannot predict the effect of {command.partition(' ')[0]}.")
