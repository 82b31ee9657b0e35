"""A fix as data: its steps, what each does, and where they run. The command line is rendered from the steps."""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import Enum, auto, unique
from typing import Literal, LiteralString

from backends.util.quoting import command_line, quote, shell_for
from backends.util.redaction import redacted_text

#: ``Fix.node`` of a fix that several nodes need. dnet-tui does not run it.
EACH_NODE = "each of them"
_UNTIL_REBOOT = "It lasts until the node reboots."
_UNTIL_RELOAD = "A reload or reboot undoes this, unless you change the saved rules too."


class FixTarget(Enum):
    """What executes a command."""

    SHELL = auto()
    """A root shell on the fix's node."""
    ENGINE = auto()
    """The engine of the fix's node."""
    MANAGER = auto()


@unique
class FixEffect(Enum):
    """What a command does. ``text`` is shown before it runs in a root shell; a docker command shows its plan."""

    def __init__(self, text: str, target: FixTarget = FixTarget.SHELL) -> None:
        self.text, self.target = text, target

    SWARM = "Changes the swarm's configuration.", FixTarget.MANAGER
    REPLACE_TASKS = "Replaces the tasks of a service.", FixTarget.MANAGER
    RECREATE_NETWORK = "Recreates a network, and restarts its services.", FixTarget.MANAGER
    COPY_IMAGE = "Copies an image to other nodes. Nothing restarts.", FixTarget.MANAGER
    DOCKER = "dnet-tui cannot predict the effect of docker.", FixTarget.ENGINE
    EXEC = "Runs in the container. The change is lost when the container is replaced.", FixTarget.ENGINE
    UNPAUSE = "Resumes paused or suspended processes.", FixTarget.ENGINE
    RESUME = "Resumes paused or suspended processes."
    START_ENGINE = "Starts Docker, unless it is running."
    STOP_ENGINE = ""
    """Stops or restarts the engine. ``plan_fix`` derives the warnings from the node's tasks and the quorum."""
    CHECK_HANDLE = "Checks that the nftables handle still identifies the same rule. If not, no rule is deleted."
    DELETE_RULE = f"Deletes a firewall rule from the kernel. {_UNTIL_RELOAD}"
    ADD_RULE = f"Changes the firewall rules in the kernel. {_UNTIL_RELOAD}"
    UFW = "Changes ufw's rules, now and after a reboot."
    FIREWALLD_RELOAD = "Reloads firewalld, which discards the rules that are not permanent."
    FIREWALLD_PERMANENT = "Changes firewalld's permanent configuration."
    FIREWALLD_RUNTIME = "Changes firewalld's runtime configuration."
    SYSCTL = f"Sets a kernel parameter. {_UNTIL_REBOOT}"
    MTU = f"Changes an interface's MTU, which may take it down for a moment. {_UNTIL_REBOOT}"
    INTERFACE = f"Changes an interface. {_UNTIL_REBOOT}"
    ROUTING = f"Changes the routing, for other connections too. {_UNTIL_REBOOT}"
    NEIGHBOUR = "Changes a neighbour (ARP) entry or a bridge FDB entry."
    DELETE_IPSEC_POLICY = "Deletes an IPsec policy. Packets that it blocked are then allowed."
    ADD_ADDRESS = f"Adds an IP address to an interface. {_UNTIL_REBOOT}"
    DELETE_ADDRESS = "Removes an IP address. Connections that use it break."
    DELETE_CONNTRACK = "Deletes conntrack entries. The next packet of each flow is treated as a new connection."
    TRAFFIC_CONTROL = f"Changes an interface's traffic control. {_UNTIL_REBOOT}"
    DATABASE = "Creates a database."
    DIRECTORY = "Creates a directory that belongs to root."
    PROPAGATION = f"Lets mounts below this mount point propagate. {_UNTIL_REBOOT}"
    FILE_CONTENT = "Edits a file in place."
    FILE_MODE = "Changes the permissions of a file."
    FILE_OWNER = "Changes the owner of a path and of everything in it."
    KEEP_VOLUME_OWNER = "Adds a directory to the volume, because Docker resets the owner of an empty one."
    DELETE_FILE = "Deletes a file."


@dataclass(frozen=True, slots=True)
class FixStep:
    command: str
    """Quoted for a shell."""
    effects: tuple[FixEffect, ...]
    """One for each command of a compound step, such as ``A && B``, in order."""
    placeholders: tuple[str, ...] = ()
    """Words in the command, such as ``PORT``, that the user has to replace."""


@dataclass(frozen=True, slots=True)
class Fix:
    """False if it has no steps. ``str()`` gives the command line. Read-only commands are evidence, not fixes."""

    steps: tuple[FixStep, ...] = ()
    node: str = ""
    """Name of the node to act on, even if there are no steps; empty for a manager."""
    warning: str = ""
    """A risk that the effects do not tell, shown before the user confirms."""
    labels: tuple[tuple[str, str], ...] = ()
    """The service labels that ``Workload.relabel`` sets."""
    adds_group: bool = False
    """Whether it has ``--group-add``, which a stack file cannot express."""
    keeps_data: bool = False
    """Whether ``keeping_data`` has amended it."""
    condition: str = ""
    """What the user must do first, or a task may start without its data. ``keeping_data`` withholds such a fix."""
    withheld: Fix | None = None
    """On a fix without steps, the one that ``warning`` states with its condition."""

    @staticmethod
    def of(effect: FixEffect, start: LiteralString, *arguments: str | int, placeholders: tuple[str, ...] = ()) -> Fix:
        """Returns a fix of one command. The arguments are quoted."""
        return Fix((FixStep(command_line(start, *arguments), (effect,), placeholders),))

    @staticmethod
    def quoted(effect: FixEffect, command: str) -> Fix:
        """Returns a fix of one command that is quoted already."""
        return Fix((FixStep(command, (effect,)),))

    @staticmethod
    def chain(*fixes: Fix) -> Fix:
        """Joins the steps. Set the node and the warning on the result."""
        assert not any(fix.node or fix.warning for fix in fixes)
        return Fix(tuple(step for fix in fixes for step in fix.steps))

    def __bool__(self) -> bool:
        return bool(self.steps)

    def __str__(self) -> str:
        return "; ".join(step.command for step in self.steps)

    @property
    def as_alternative(self) -> str:
        """A line of evidence. The warning is a shell comment, so the command can be copied with it."""
        return f"another fix: {self}" + (f"  # {self.warning}" if self.warning else "")

    @property
    def effects(self) -> tuple[FixEffect, ...]:
        return tuple(effect for step in self.steps for effect in step.effects)

    @property
    def placeholders(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(word for step in self.steps for word in step.placeholders))

    def on(self, node: str) -> Fix:
        return replace(self, node=node)

    def warned(self, warning: str) -> Fix:
        return replace(self, warning=redacted_text(warning))

    def only_after(self, *conditions: str) -> Fix:
        """Withholds the steps. The result's warning states the conditions, and then the command."""
        withheld = self.warned(" ".join((self.warning, *conditions)).strip())
        command = f"Only then run{self.node and f' on {self.node}'}: {self}"
        return Fix(withheld=withheld).warned(" ".join((*conditions, command)))

    def branch(self, operator: Literal["&&", "||"], other: Fix) -> Fix:
        """Makes one step of two commands, the second of which depends on the exit code of the first."""
        return Fix.chain(self, other)._as_step(f"{self} {operator} {other}")

    def inside(self, enter: str) -> Fix:
        """Makes one step that runs behind a prefix such as ``nsenter --net=PATH``."""
        line = str(self)
        if len(self.effects) > 1:
            line = f"{shell_for(line)} -ec {quote(line)}"
        return self and self._as_step(f"{enter} {line}")

    def _as_step(self, command: str) -> Fix:
        return replace(self, steps=(FixStep(command, self.effects, self.placeholders),))


NO_FIX = Fix()
