"""Starts the users of some data in the order of their stack's ``depends_on``."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from backends.change.run.procedure import ProcedureRun
from backends.change.stack.order import HEALTHY
from backends.change.stack_change import DependsOn
from backends.change.transfer.downtime import start
from backends.change.transfer.users import DataUsers
from backends.util.errors import BackendError


async def start_in_order(run: ProcedureRun[Any], users: DataUsers, depends_on: DependsOn, so_far: str = "") -> None:
    """A service is started even if its dependency fails. Any ``BackendError`` starts with ``so_far``."""
    problems = []
    while left := users.services or users.containers:
        waits = {(user.name, HEALTHY) for user in left}
        ready = tuple(u for u in users.services if waits.isdisjoint(depends_on.get(u.name, {}).items()))
        try:
            await start(run, replace(users, services=(ready := ready or users.services)))
        except BackendError as error:
            problems.append(str(error))
        users = replace(users, services=tuple(user for user in users.services if user not in ready), containers=())
    if problems:
        raise BackendError(" ".join((so_far, *problems)).lstrip())
