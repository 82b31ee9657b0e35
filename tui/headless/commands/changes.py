"""The subcommands that preview, apply and recover docker commands."""

from __future__ import annotations

from tui.config.option_types import Repeated
from tui.config.options import UsageError
from tui.headless.commands.spec import (
    ChangeCommand,
    PlannedCommand,
    VerbCommand,
    WithNode,
    WithPin,
)

GROUP = "Change anything with a docker command"


class DockerCommand(WithPin, WithNode, PlannedCommand):
    """Takes a docker command, whose first word ends our options."""

    usage = ("-- docker COMMAND ...",)

    def take(self, word: str, rest: list[str]) -> None:
        super().take(word, rest)
        super().take("--", rest)

    def finish(self) -> None:
        if not self.positionals:
            raise UsageError(f"{self.name} needs a docker command: dnet-tui {self.name} -- docker service scale web=3")


class PlanCommand(DockerCommand):
    name = "plan"
    summary = "show a docker command's effects and API requests"
    changes = False
    runner = "plan"
    uses_files = True
    is_preview = True
    exit_codes = {
        0: "planned, even if a failure is predicted",
        1: "no response",
        2: "invalid command or stack file, including its port conflicts",
    }
    notes = "Sends no change. --help after the docker command lists its flags."


class DoCommand(DockerCommand, VerbCommand):
    name = "do"
    summary = "run a docker command, and wait until it has converged"
    notes = "With -d in the docker command, waits only until the engine accepts it."


class RecoverCommand(ChangeCommand):
    name = "recover"
    summary = "list interrupted changes; finish or undo one"
    usage = ("[finish|undo|discard [ID]]",)
    runner = "recover"
    usage_errors_first = True
    names_targets = True
    mentions_unfinished = False
    confirm = Repeated("ACTION", "the word finish or undo; required for a risky plan in production")
    exit_codes = ChangeCommand.exit_codes | {0: "none found, or done", 1: "some found, or failed"}
    notes = (
        "discard only deletes the record. ID is required if there are several. While a change is unfinished, commands "
        "other than exec, run, check and record warn on stderr."
    )

    @property
    def is_change(self) -> bool:
        return len(self.positionals) in (1, 2) and self.positionals[0] in ("finish", "undo")
