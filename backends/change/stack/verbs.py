"""Defines the ``docker stack`` subcommands: how each is validated, described, sent and undone."""

from __future__ import annotations

from collections.abc import Iterator

from backends.change.cli.flags import Source
from backends.change.diagnostic import Diagnostic, choose_from, error
from backends.change.names import check_name
from backends.change.plan_summary import Undo
from backends.change.service.images import with_image_warnings
from backends.change.stack import compile, plan
from backends.change.stack.requests import StackDeploy, StackRemove
from backends.change.verb import CheckContext, Verb
from backends.model import Kind, Snapshot
from backends.util.wording import listing


def _check_exists(request: StackRemove, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    for name in request.names if Kind.SERVICE in snapshot.listed else ():
        if name not in snapshot.stacks:
            yield error(f"Nothing found in stack: {name}", "STACK", choose_from(listing(sorted(snapshot.stacks), 6)))


def _check_file(request: StackDeploy, snapshot: Snapshot, context: CheckContext) -> Iterator[Diagnostic]:
    if not request.options.text("compose-file"):
        yield error("Specify a Compose file (with --compose-file)", "compose-file", "add one, such as -c compose.yaml")
    yield from check_name(request.name, "STACK")


VERBS = (
    Verb(
        StackDeploy,
        compile.deploy,
        plan.deploy,
        (Source.STACK,),
        check=_check_file,
        preflight=with_image_warnings,
        undo=plan.undo_deploy,
        needs=frozenset({Kind.SERVICE, Kind.TASK}),
        is_watched=lambda request: not request.options.flag("detach"),
        done=plan.deployed,
        on_success=compile.remember_deploy,
        since="1.25",
    ),
    Verb(
        StackRemove,
        compile.remove,
        plan.remove,
        (Source.STACK,),
        check=_check_exists,
        undo=lambda *_: Undo.impossible("the compose file has to be deployed again"),
        needs=frozenset({Kind.SERVICE, Kind.TASK, Kind.SECRET, Kind.CONFIG}),
        done="removed",
        on_success=compile.remember_deploy,
        since="1.25",
    ),
)
