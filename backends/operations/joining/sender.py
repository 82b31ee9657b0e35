"""Sends docker commands, such as ``swarm join``, to an engine other than the one dnet-tui was started on.

Each command is recorded in the journal.
"""

from __future__ import annotations

import time
from dataclasses import replace
from functools import partial

from backends.change.cli.environment import CommandEnvironment
from backends.change.plan import compile_request
from backends.change.request import Request
from backends.change.run.journal import Journal, new_entry
from backends.change.run.journaling import OpenEntry
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.send import send
from backends.change.steps import Compiled
from backends.model.api import Engine
from backends.util.errors import BackendError


class RemoteChangeSender:
    """Sends docker commands, such as ``swarm join``, to another machine's engine.

    Each command is recorded in ``journal``. ``context`` is the docker context name for those records.
    """

    def __init__(self, journal: Journal | None, context: str = "", readonly: bool | str = False) -> None:
        self._journal, self._context, self.readonly = journal, context, readonly

    async def send(self, request: Request, engine: Engine, where: str = "", *, secret: str = "") -> Outcome:
        """Sends a docker command to ``engine``. Failures are reported in the returned ``Outcome``.

        ``where`` is the engine's host name, which is recorded in the journal. ``secret`` is the command's standard
        input.

        Raises ``ReadOnly`` in a read-only session, and ``OSError`` if the journal cannot be written. In both cases the
        command was not sent.
        """
        environment = CommandEnvironment(api_version=engine.api_version, read_input=lambda: secret.encode())
        try:
            compiled = await compile_request(request, engine, environment)
            info = await engine.info()
        except BackendError as error:
            return Outcome(request, OutcomeState.REFUSED, str(error), error=error, hint=error.hint)
        if not isinstance(compiled, Compiled):
            return Outcome(request, OutcomeState.REFUSED, compiled[0].message, hint=compiled[0].suggestion)
        context = ", ".join(filter(None, (self._context, where)))
        sending = partial(send, compiled, engine, readonly=self.readonly, reconnect=engine.connect)
        if self._journal is None or not compiled.writes:
            return await sending()
        entry = OpenEntry(self._journal, replace(new_entry(request, context, time.time()), engine=info.id))
        await entry.start()
        return await entry.sending(sending)
