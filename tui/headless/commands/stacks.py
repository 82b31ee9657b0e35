"""The subcommands that act on a whole stack."""

from __future__ import annotations

from tui.config.option_types import Option, Switch
from tui.config.options import UsageError
from tui.headless.commands.spec import (
    SwarmCommand,
    VerbCommand,
    WithPin,
    WithTable,
)

GROUP = "Act on a whole stack (for one service or container, use do)"


class _VerbFlag(Option):
    """A flag that ``backends.change.deploy`` declares and parses, as for a command typed in the UI."""

    def __init__(self, name: str, placeholder: str, help: str, short: str) -> None:
        super().__init__(placeholder, help, short)
        self.name = name

    def store(self, args: object, text: str | None) -> None:
        assert isinstance(args, StackCommand)
        value = self._value(args, text) if self.placeholder else text  # --prune=false, as in docker
        args.stack_flags += (self.name if value is None else f"{self.name}={value}",)


class StackCommand(VerbCommand):
    usage: tuple[str, ...] = ("STACK",)
    runner = "stack"
    names_targets = True
    stack_flags: tuple[str, ...] = ()
    plan = Switch("change nothing; output and exit codes as for plan")

    @classmethod
    def options(cls) -> tuple[Option, ...]:
        from backends.change.cli.flags import Source
        from backends.change.request import OWN_PROGRAM
        from backends.change.verbs import verb_named

        verb, flags = verb_named(OWN_PROGRAM, cls.name), []
        assert verb is not None
        for flag in verb.table.values():
            value = "FILE" if flag.source is Source.FILE else "|".join(flag.choices) or flag.type.name.upper()
            text = flag.help[0].lower() + flag.help[1:] + "; can be repeated" * flag.repeatable
            text += f"; default: {flag.default}" if flag.default else ""
            flags.append(
                _VerbFlag(f"--{flag.name}", "" if flag.is_bool else value, text, flag.short and f"-{flag.short}")
            )
        return (*flags, *super().options())

    @property
    def is_change(self) -> bool:
        return not self.plan

    @property
    def is_preview(self) -> bool:
        return self.plan

    @property
    def words(self) -> tuple[str, ...]:
        from backends.change.request import OWN_PROGRAM

        end_of_flags = ["--"] * any(word.startswith("-") for word in self.positionals)
        return (OWN_PROGRAM, self.name, *self.stack_flags, *end_of_flags, *self.positionals)

    def finish(self) -> None:
        if not self.positionals:
            raise UsageError(f"{self.name} needs the name of a stack: dnet-tui {self.name} STACK")


class DeployCommand(WithPin, StackCommand):
    name = "deploy"
    summary = "deploy a Compose project as a stack, and record a revision"
    usage = ("[STACK]",)
    notes = (
        "Finds files and variables as docker compose does. STACK defaults to the project's name. stderr lists "
        "warnings, translated and ignored keys, and each variable's origin; --plan and the confirmation add the "
        "values, with secrets masked. A failed check exits with 2, also with --plan. Before the word deploy, -c names "
        "a context."
    )

    def finish(self) -> None:
        """The stack's name is optional."""


class RevisionsCommand(WithTable):
    name = "revisions"
    summary = "list the revisions of a stack, or compare two"
    usage = ("STACK [N [M]]",)
    changes = False
    runner = "revisions"
    exit_codes = {
        0: "success, even with differences or no revisions",
        1: "no manager, or N or M is unreadable",
        2: "usage, unknown stack or revision",
        3: "a listed revision is damaged or too new",
    }
    notes = (
        "Lists oldest first, then any drift: manual changes since the newest. With N, compares that revision's "
        "service specs with the running ones; with M too, with revision M's. Stops and restarts are ignored; "
        "secrets are masked."
    )


class RollbackCommand(WithPin, StackCommand):
    name = "rollback"
    summary = "roll a whole stack back to an earlier revision"
    usage = ("STACK [REVISION]",)
    notes = (
        "Without REVISION, restores the last good revision that differs from the running services. Records a new "
        "revision."
    )


class StopCommand(WithPin, StackCommand):
    name = "stop"
    summary = "stop all services of a stack"
    notes = "Global services stop too. Networks, volumes, secrets and configs stay."


class StartCommand(WithPin, StackCommand):
    name = "start"
    summary = "start a stopped stack with its old replica counts"


class RestartCommand(WithPin, StackCommand):
    name = "restart"
    summary = "restart a stack's services in dependency order"


class UpdateImagesCommand(WithPin, StackCommand):
    name = "update-images"
    summary = "update a stack's services to their tags' newest digests"
    usage = ("STACK [SERVICE ...]",)
    notes = (
        "If only some images can be checked, updates those and exits with 3. If none can, or that of a named service "
        "cannot, changes nothing and exits with 1."
    )


class ComposeCommand(SwarmCommand):
    name = "compose"
    summary = "export a running stack as a Compose file"
    usage = ("STACK [FILE]",)
    changes = False
    runner = "compose"
    uses_files = True
    exit_codes = {0: "written", 1: "failed", 2: "usage, or FILE exists"}
    notes = "Writes FILE (STACK.yaml by default), and its configs beside it. Secrets are declared as external."
