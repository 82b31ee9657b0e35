"""The subcommands that copy the data of services."""

from __future__ import annotations

from tui.config.option_types import Switch
from tui.config.options import UsageError
from tui.headless.commands.spec import ConfiguredCommand
from tui.headless.commands.stacks import StackCommand

GROUP = "Move, back up and restore data"


class DataCommand(StackCommand):
    needs_logins = True

    def finish(self) -> None:
        if len(self.positionals) < len(self.usage[0].partition("[")[0].split()):
            raise UsageError(f"{self.name} needs more arguments: dnet-tui {self.name} {self.usage[0]}")


class MoveCommand(DataCommand):
    name = "move"
    summary = "move a service to another node, with its data"
    usage = ("SERVICE NODE",)
    notes = (
        "Stops the services that share its volumes and writable bind mounts, copies and verifies the data, and starts "
        "them pinned to NODE. The source is kept. A failure returns to it, and exits with 1."
    )


class CopyImageCommand(DataCommand):
    name = "copy-image"
    summary = "copy an image to other nodes, without a registry"
    usage = ("SERVICE|IMAGE [NODE...]",)
    notes = (
        "Without NODE, copies to every ready node that the service's constraints allow, and that lacks the image or "
        "has another build under its tag. Checks each copy, and restarts nothing. If Swarm is rejecting the service's "
        "tasks, waits for its next attempt, and exits with 1 if they fail again. An image that is pinned by "
        "digest cannot be copied."
    )


class ArchiveCommand(DataCommand):
    @property
    def has_pipe(self) -> bool:
        return self.positionals[-1] == "-"


class BackupCommand(ArchiveCommand):
    name = "backup"
    summary = "back up a stack, service or volume to a tar file"
    usage = ("STACK|SERVICE|VOLUME FILE|DIRECTORY",)
    runner = "backup"
    notes = (
        "Stops the writers, saves their volumes and writable bind mounts, and starts them again. With --pause, they "
        "are only frozen while their node makes a copy, which is like one after a power cut. Includes specs with their "
        "environment variables, configs and networks, but no secret's value.\n"
        "FILE is compressed if it ends in .gz or .zst, and is replaced only by a complete backup. If that would be "
        "empty, under half the size or from a displaced service, FILE is kept and the exit code is 1, also with "
        "--plan. With -, stdout has only the archive. In a DIRECTORY, files are named by time, and --keep removes the "
        "oldest once the new one is verified.\n"
        "A service's label dnet-tui.backup.before names a command to run in its container first, such as redis-cli "
        "-e save. If that fails, so does the backup.\n"
        "In a crontab:\n"
        "  0 3 * * * dnet-tui backup --yes --pause --keep 7 shop /backups/shop/"
    )


class VerifyCommand(ConfiguredCommand):
    name = "verify"
    summary = "list a backup's contents and check its checksums"
    usage = ("FILE|DIRECTORY",)
    changes = False
    runner = "verify"
    uses_files = True
    files = Switch("also list each file: mode, size, time, node, volume and path")
    json = Switch("print JSON; docs/reference/json.md has the fields")
    exit_codes = {0: "intact", 1: "damaged or unreadable"}
    notes = (
        "Needs no engine. A DIRECTORY stands for its newest backup, and - for stdin. Intact checksums do not prove "
        "that a database starts; restore --rehearse tries that. To get a listed file back:\n"
        "  dnet-tui restore --volume VOLUME --path PATH FILE"
    )

    def finish(self) -> None:
        if len(self.positionals) != 1:
            raise UsageError("verify takes one backup: dnet-tui verify FILE|DIRECTORY")


class RestoreCommand(ArchiveCommand):
    name = "restore"
    summary = "restore a backup, or part of it, or rehearse that"
    usage = ("FILE|DIRECTORY",)
    runner = "backup:restore"
    notes = (
        "Copies and verifies everything before it stops a service or replaces data. Services get their saved specs, "
        "and are pinned to their data. --plan verifies no data. A DIRECTORY stands for its newest backup, and "
        "- for stdin.\n"
        "--data-only, --service, --volume and --path restore a part, and --as restores beside the original. Replaced "
        "data is kept as an old copy until you remove it; to undo the restore, give that copy's name as FILE.\n"
        "--rehearse starts the services that own the data on temporary volumes and an isolated network, and then "
        "removes all that. The exit code is 0 only if the rehearsal passed. In a crontab:\n"
        "  0 5 * * 0 dnet-tui restore --yes --rehearse /backups/shop/"
    )
