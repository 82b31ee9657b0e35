"""Text that the ``c`` key copies to the clipboard: an object's name, its ID, or a docker command that shows it."""

from __future__ import annotations

from backends.model import Key, Kind, Snapshot
from backends.util.quoting import command_line
from tui.views.details.objects import get, name_of

#: Arguments of ``:copy``.
COPIES: tuple[str, ...] = ("name", "id", "command")


def copy_text(key: Key, snapshot: Snapshot, what: str = "name") -> str:
    """Returns the text to copy to the clipboard for an object.

    ``what`` is ``name``, ``id`` or ``command``. A command is, for example, ``docker service inspect web``.
    """
    if what == "id":
        return _id(key, snapshot)
    if what == "command":
        return show_command(key, snapshot)
    return name_of(snapshot, key)


def show_command(key: Key, snapshot: Snapshot) -> str:
    """Returns the docker command that shows an object, such as ``docker service inspect web``."""
    if key.kind is Kind.STACK:
        return command_line("docker stack services", key.id)
    if key.kind is Kind.PROJECT:
        return getattr(get(snapshot, key), "command", "")
    if key.kind in (Kind.SWARM, Kind.ENGINE):
        return "docker info"
    subject = _id(key, snapshot) if key.kind is Kind.TASK else name_of(snapshot, key)
    noun = () if key.kind is Kind.TASK else (key.kind.value,)
    return command_line("docker", *noun, "inspect", subject)


def _id(key: Key, snapshot: Snapshot) -> str:
    obj = get(snapshot, key)
    if key.kind in (Kind.VOLUME, Kind.IMAGE, Kind.PROJECT):
        return getattr(obj, "image_id", "") or getattr(obj, "name", "") or key.id.partition("/")[2]
    return key.id
