"""Builds the full-screen description of a Docker object, similar to ``kubectl describe``."""

from __future__ import annotations

from collections.abc import Callable

from backends.model import Container, ContainerDetail, Key, Kind
from tui.views.details.container import container_detail
from tui.views.details.network.network import network_detail
from tui.views.details.node import node_detail
from tui.views.details.objects import get
from tui.views.details.project import project_detail
from tui.views.details.service import service_detail
from tui.views.details.stack.stack import stack_detail
from tui.views.details.storage import data_detail, image_detail, volume_detail
from tui.views.details.task import task_detail
from tui.views.render import Detail, RenderContext

#: Maximum text width; longer lines are hard to read.
MAX_TEXT_WIDTH = 110


_DETAILS: dict[Kind, Callable[..., Detail]] = {
    Kind.NODE: node_detail,
    Kind.SERVICE: service_detail,
    Kind.TASK: task_detail,
    Kind.NETWORK: network_detail,
    Kind.STACK: stack_detail,
    Kind.PROJECT: project_detail,
    Kind.VOLUME: volume_detail,
    Kind.IMAGE: image_detail,
    Kind.CONFIG: data_detail,
    Kind.SECRET: data_detail,
}


def describe(key: Key, ctx: RenderContext, width: int, extra: ContainerDetail | None = None) -> Detail | None:
    """Renders the full description of a Docker object. Returns ``None`` if the object is not in the snapshot.

    ``extra`` is a container's inspect result (``backends.model.wire.detail.container_detail``).
    """
    obj, cells = get(ctx.snapshot, key), min(width, MAX_TEXT_WIDTH)
    if isinstance(obj, Container):
        return container_detail(obj, ctx, cells, extra, full=True)
    return _DETAILS[key.kind](obj, ctx, cells, full=True) if obj is not None else None
