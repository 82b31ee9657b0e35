"""The scope: one stack or Compose project to which all views of a cluster are limited."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from backends.model import STACK_LABEL, Key, Kind, Snapshot
from backends.model.container import PROJECT_LABEL
from backends.state.projects import group_name
from backends.state.relations import relations
from backends.util.wording import listing
from tui.text.ago import plural
from tui.text.spelling import nearest
from tui.views.render import RenderContext

ALL = "all"
#: Kinds of objects that stacks can share.
SHARED = frozenset({Kind.NETWORK, Kind.VOLUME, Kind.CONFIG, Kind.SECRET})
#: Kinds of objects that concern every stack.
UNSCOPED = frozenset({Kind.NODE, Kind.IMAGE, Kind.SWARM, Kind.ENGINE})


def stack_of(snapshot: Snapshot, key: Key) -> str:
    """Returns the stack or Compose project that owns an object; empty if none does, or if the object is gone."""
    if key.kind in (Kind.STACK, Kind.PROJECT):
        return group_name(key)
    if key.kind in UNSCOPED:
        return ""
    item: Any = getattr(snapshot, f"{key.kind}s").get(key.id)
    if key.kind is Kind.TASK or (item is None and key.kind is Kind.CONTAINER):
        task = item or relations(snapshot).task_with_container(key.id)
        item = task and (snapshot.services.get(task.service_id) or snapshot.containers.get(task.container_id))
    labels: dict[str, str] = item.labels if item else {}
    return labels.get(STACK_LABEL) or labels.get(PROJECT_LABEL, "")


def stacks_of(snapshot: Snapshot, key: Key) -> set[str]:
    """Returns the stacks and Compose projects that own or use an object."""
    users = relations(snapshot).users(key)
    keys = (key, *(service.key for service in users.services), *(container.key for container in users.containers))
    return {stack_of(snapshot, one) for one in keys} - {""}


def in_scope(snapshot: Snapshot, key: Key, scope: str) -> bool:
    """Returns whether the stack ``scope`` owns or uses an object. Nodes are in every scope, and ``""`` means all."""
    if not scope or key.kind in UNSCOPED or stack_of(snapshot, key) == scope:
        return True
    return key.kind in SHARED and scope in stacks_of(snapshot, key)


def any_in_scope(keys: Iterable[Key], ctx: RenderContext) -> bool:
    """Returns whether to show a row about these objects. A row that is only about nodes concerns every stack."""
    inside = [in_scope(ctx.snapshot, key, ctx.stack_scope) for key in keys if key.kind not in UNSCOPED]
    return not inside or any(inside)


def scope_names(snapshot: Snapshot) -> list[str]:
    return sorted({*snapshot.stacks, *(one.stack or one.project for one in snapshot.containers.values())} - {""})


def resolve_scope(snapshot: Snapshot, text: str) -> str:
    """Returns the scope that a name or a unique part of it means; empty for ``all``. Raises ``ValueError``."""
    names = scope_names(snapshot)
    matches = [""] if text == ALL else [text] if text in names else [name for name in names if text in name]
    if len(matches) > 1:
        raise ValueError(f"{text} matches {listing(matches, max_items=3)}; type more of the name.")
    if not matches:
        raise ValueError(f"There is no stack or Compose project {text}.{nearest(text, names)}")
    return matches[0]


def hidden_by_scope(count: int, ctx: RenderContext, *, filtered: bool, problems: bool = False) -> tuple[str, str]:
    """Returns the title and hint of a list that is empty because of the scope."""
    hidden = plural(count, "match", "matches") if filtered else plural(count, "problem" if problems else "row")
    title = (
        f"{'Nothing matches' if filtered else 'No problems' if problems else 'Nothing to show'} in {ctx.stack_scope}."
    )
    return title, f"The scope hides {hidden}; {ctx.hint('#')} then enter shows all stacks."
