"""The subcommands that copy the data of services."""

from __future__ import annotations

from tui.config.options import UsageError
from tui.headless.commands.stacks import StackCommand

GROUP = "Move, back up and restore data"


class DataCommand(StackCommand):
    needs_logins = True

    def finish(self) -> None:
        if len(self.positionals) < len(self.usage[0].split()):
            raise UsageError(f"{self.name} needs more arguments: dnet-tui {self.name} {self.usage[0]}")


class MoveCommand(DataCommand):
    name = "move"
    summary = "move a service to another node, with its data"
    usage = ("SERVICE NODE",)
    notes = (
        "Stops the services that share its volumes and writable bind mounts, copies and verifies the data, and starts "
        "them pinned to NODE. The source is kept. A failure returns to it, and exits with 1."
    )


class ArchiveCommand(DataCommand):
    @property
    def has_pipe(self) -> bool:
        return self.positionals[-1] == "-"


class BackupCommand(ArchiveCommand):
    name = "backup"
    summary = "back up a stack, service or volume to a tar file"
    usage = ("STACK|SERVICE|VOLUME FILE",)
    runner = "backup"
    notes = (
        "Stops the writers, saves their volumes and writable bind mounts, and starts them again. Includes specs with "
        "their environment variables, configs and networks, but no secret's value. FILE is replaced only by a complete "
        "backup. If that would be empty, under half the size or from a displaced service, FILE is kept and the exit "
        "code is 1, also with --plan. With -, stdout has only the archive.\n"
        "In a crontab: 0 3 * * * dnet-tui backup --yes shop /backups/shop.tar"
    )


class RestoreCommand(ArchiveCommand):
    name = "restore"
    summary = "restore a backup into this swarm or a new one"
    usage = ("FILE",)
    runner = "backup:restore"
    notes = (
        "Copies and verifies everything before it stops a service or replaces data. Services get their saved specs, "
        "and are pinned to their data. --plan reads only the manifest. FILE may be - for stdin."
    )
