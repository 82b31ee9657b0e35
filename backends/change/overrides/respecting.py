"""Refuses the commands that would end another procedure's override."""

from __future__ import annotations

from backends.change.cli.flag_error import refuse
from backends.change.overrides.override import OverrideKind
from backends.model import Service
from backends.util.quoting import command_line


def refuse_if_held(service: Service) -> None:
    if service.holder and service.is_stopped:
        why = command_line("dnet-tui why", service.name)
        hint = f"wait for it, run dnet-tui recover where it was interrupted, or see {why}"
        raise refuse(f"{service.name} is stopped for another operation ({service.holder})", "", hint)


def respect(kind: OverrideKind, old: Service, new: Service) -> None:
    """Raises ``BadCommand`` if ``new`` could start a service without its data. ``old`` has an override of ``kind``.

    A surge may end at any time: the procedure notices that.
    """
    if kind is OverrideKind.HOLD and not (new.is_stopped and new.is_held):
        refuse_if_held(old)
    if kind is OverrideKind.CONFINEMENT and old.mounts and not new.is_confined:
        release = command_line("docker service update --label-rm", kind.value, old.name)
        message = f"{old.name} waits for a drained node, and could start elsewhere without its data"
        raise refuse(message, "", f"run dnet-tui activate NODE first, or give that up with {release}")
