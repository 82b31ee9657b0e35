"""Decides from the configuration and the command line whether dnet-tui may start its relay service."""

from __future__ import annotations

import functools
import time
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from backends.engine.contexts import EndpointSpec
from backends.model.access.relay_service import RelayPolicy, RelayRecord, ViaSwarm
from backends.util import own_container
from tui.config.options import UsageError
from tui.config.settings import Settings

if TYPE_CHECKING:
    from backends.change.run.link_journal import LinkJournal
    from backends.model import Snapshot


def relay_policy(
    config: Settings,
    spec: EndpointSpec,
    *,
    readonly: bool,
    config_missing: bool,
    requested: bool = False,
    confirmed: bool = False,
) -> RelayPolicy:
    """Returns whether and how dnet-tui may start its relay service on the engine ``spec``.

    To log its activity, the caller must add a ``journal_recorder`` to the returned policy.

    ``readonly`` is the ``--readonly`` flag. ``requested`` is the ``--via-swarm`` flag. ``config_missing`` is true in a
    container that cannot see the user's configuration. ``confirmed`` is true if the user has already given the
    context's name as confirmation. Without that, the user is always asked first in a context marked as production.

    Raises ``UsageError`` if ``--via-swarm`` was given but a setting, such as read-only mode, forbids the service.
    """
    marks = config.marks(spec)
    locked = config.effective_readonly(readonly or marks.readonly)
    if isinstance(locked, str):
        refusal = f"The relay service is off because the configuration is invalid. {locked}"
    elif locked:
        guard = "--readonly" if readonly else "the setting readonly"
        refusal = f"The relay service is off because this session is read-only ({guard})."
    elif config_missing:
        refusal = (
            "The relay service is off because dnet-tui runs in a container that cannot see your configuration. "
            + own_container.CONFIG_HINT
        )
    elif "never" in (config.via_swarm, marks.via_swarm):
        source = "the configuration or DNET_TUI_VIA_SWARM" if config.via_swarm == "never" else "the configuration"
        scope = "swarm" if config.swarm.via_swarm == "never" else "context"
        where = "" if config.via_swarm == "never" else f" for this {scope}"
        refusal = f'The relay service is off because {source} sets via_swarm = "never"{where}.'
    elif not config.ssh:
        refusal = "The relay service is off because ssh = false or DNET_TUI_SSH forbids connections to other nodes."
    else:
        refusal = ""
    if refusal and requested:
        raise UsageError(f"--via-swarm is refused. {refusal}")
    wanted = requested or (marks.via_swarm or config.via_swarm) == "always"
    names = production_names(config, spec)
    automatic = wanted and (confirmed or not names)
    return RelayPolicy(
        mode=ViaSwarm.NEVER if refusal else ViaSwarm.ALWAYS if automatic else ViaSwarm.ASK,
        refusal=refusal,
        image=marks.relay_image or config.relay_image,
        sweep=not locked and not config_missing,
        confirmation=names[0] if names else "",
    )


def production_names(config: Settings, spec: EndpointSpec) -> tuple[str, ...]:
    """Returns the context names that the user may type to confirm starting dnet-tui's relay service in production.

    The prompt shows the first name. The result is empty if the engine is not a production engine. An engine counts as
    production if any docker context with its address is marked as production.
    """
    marks = config.marks(spec)
    own = (marks.label or spec.context, spec.context) if marks.mark == "production" and not marks.marked_by else ()
    alias = marks.production_alias
    return (*own, config.contexts[alias].label or alias, alias) if alias else own


def journal_problem(path: Path | None) -> str:
    """Returns why dnet-tui's change journal at ``path`` cannot be written; empty if the journal is writable."""
    from backends.change.run.journal import Journal

    try:
        Journal(path).require_writable()
    except OSError as error:
        return str(error)
    return ""


def journal_recorder(
    path: Path, context: str, snapshot: Callable[[], Snapshot], warn: Callable[[str], object]
) -> Callable[[RelayRecord], None]:
    """Returns a callback for ``RelayPolicy.record`` that writes to the change journal at ``path``.

    The callback logs what dnet-tui's relay service does, such as starting. If the journal cannot be written, the
    callback calls ``warn`` with a message.
    """

    @functools.cache
    def journal() -> LinkJournal:
        # Imported on first use, to keep startup fast.
        from backends.change.run.journal import Journal
        from backends.change.run.link_journal import LinkJournal

        return LinkJournal(Journal(path), context)

    def record(record: RelayRecord) -> None:
        if record.action == "pull":
            node, image = record.names
            warn(f"{node} has no known image for the relay service, and may pull {image}; relay_image sets another.")
            return
        try:
            journal().add(record, snapshot(), time.time())
        except OSError as error:
            warn(f"{error} The relay service's {record.action} is not recorded in the journal.")

    return record
