"""Registers ``docker run`` and ``docker create``: their checks, API calls, previews and undo commands."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Any

from backends.change.cli.flags import Source
from backends.change.container import run_check, run_compile, run_plan
from backends.change.container.run_requests import ContainerCreate, ContainerRun
from backends.change.verb import Verb
from backends.model import Kind

_BOTH: Mapping[str, Any] = MappingProxyType(
    {
        "arguments": "IMAGE [COMMAND] [ARG...]",
        "sources": (Source.IMAGE, Source.NONE),
        "check": run_check.check,
        "undo": run_plan.undo,
        "needs": frozenset({Kind.CONTAINER}),
        "check_applied": run_compile.verify_write,
        "describe_leftovers": run_compile.describe_leftovers,
        "needs_target_node_only": True,
        "interspersed": False,
    }
)
NEW = (
    Verb(
        ContainerRun,
        "container run",
        run_compile.run,
        run_plan.run,
        done=lambda request, _: f"started on {request.node}" if request.node else "started",
        **_BOTH,
    ),
    Verb(ContainerCreate, "container create", run_compile.create, run_plan.create, done="created", **_BOTH),
)
