"""Holds and validates a node's SSH settings while they are edited, and converts them to a config entry."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from backends import folders, quoting
from backends.ssh import names
from backends.ssh.target import NodeMapping, SshTarget

#: Fields in form order. ``sudo`` and ``name`` are choices; the others are text.
FIELDS = ("host", "port", "user", "key", "jump", "socket", "sudo", "name")
#: Choices for ``sudo``; empty uses the global setting.
SUDO = ("", "yes", "no")


@dataclass(frozen=True, slots=True)
class MappingDraft:
    """A node's SSH settings as typed into the form. Empty fields fall back to the user's SSH configuration."""

    name: str
    """Key of the ``[nodes."…"]`` table in the configuration file: the node's host name, or a pattern."""
    host: str = ""
    port: str = ""
    user: str = ""
    key: str = ""
    jump: str = ""
    socket: str = ""
    sudo: str = ""

    def value(self, field: str) -> str:
        return str(getattr(self, field))

    def with_value(self, field: str, value: str) -> MappingDraft:
        return replace(self, **{field: value})


def draft_of(name: str, mapping: NodeMapping | None) -> MappingDraft:
    """Converts a node's saved SSH settings to text values for the form that edits them."""
    if mapping is None:
        return MappingDraft(name)
    return MappingDraft(
        name=name,
        host=mapping.host,
        port=str(mapping.port or ""),
        user=mapping.user,
        key=mapping.key,
        jump="none" if mapping.jump == "" else mapping.jump or "",
        socket=mapping.socket,
        sudo="" if mapping.sudo is None else "yes" if mapping.sudo else "no",
    )


def problem(draft: MappingDraft, field: str) -> str:
    """Returns the validation error for one field of a node's SSH settings, or an empty string."""
    value = draft.value(field)
    if not value:
        return ""
    match field:
        case "host" if not names.is_host(value):
            return "Enter a host name or address, such as 10.20.1.23 or worker-3.example.net."
        case "port" if not (value.isascii() and value.isdigit() and 0 < int(value) < 65536):
            return "The port must be a number from 1 to 65535."
        case "user" if not names.is_user(value):
            return "Enter a valid user name, such as deploy."
        case "key" if not value.isprintable() or not os.path.isfile(folders.expand(value)):
            return f"File not found: {value}."
        case "socket" if not value.startswith("/") or not value.isprintable():
            return "The socket must be an absolute path, such as /var/run/docker.sock."
        case "jump":
            try:
                names.parse_hops(value)
            except ValueError:
                return "Enter [user@]host[:port], comma-separated, or none to connect directly."
    return ""


def first_problem(draft: MappingDraft) -> str:
    """Returns the name of the first invalid field in the SSH settings form; empty if all are valid."""
    return next((field for field in FIELDS if problem(draft, field)), "")


def mapping(draft: MappingDraft) -> NodeMapping:
    """Converts the form's values to a node's SSH settings. Raises ``ValueError`` if a value is invalid."""
    invalid_field = first_problem(draft)
    if invalid_field:
        raise ValueError(problem(draft, invalid_field))
    return NodeMapping(
        host=draft.host,
        port=int(draft.port or 0),
        user=draft.user,
        key=draft.key,
        jump=draft.jump or None,
        socket=draft.socket,
        sudo=None if not draft.sudo else draft.sudo == "yes",
    )


def entry(draft: MappingDraft) -> dict[str, str | int | bool]:
    """Returns the node's SSH settings as a TOML table for the configuration file, without empty fields."""
    values: dict[str, str | int | bool] = {}
    for field in ("host", "user", "port", "jump", "key", "socket"):
        if value := draft.value(field):
            values[field] = int(value) if field == "port" else value
    if draft.sudo:
        values["sudo"] = draft.sudo == "yes"
    return values


def entry_lines(draft: MappingDraft, *, unchanged: bool = False) -> list[str]:
    """Returns a node's SSH settings as TOML lines for the configuration file.

    If all settings are empty, returns a note instead, such as ``no saved settings``.
    """
    rows = [f'[nodes."{draft.name}"]']
    for key, value in entry(draft).items():
        shown = (
            str(value).lower() if isinstance(value, bool) else str(value) if isinstance(value, int) else f'"{value}"'
        )
        rows.append(f"{key} = {shown}")
    if len(rows) > 1:
        return rows
    return ["no saved settings" if unchanged else f"saving deletes the settings for {draft.name}"]


def ssh_line(draft: MappingDraft, target: SshTarget | None, hostname: str) -> str:
    """Returns the ``ssh`` command line that connects to a node's Docker engine.

    ``draft`` holds the SSH settings that the user has typed for that node.
    """
    args = ["ssh"]
    if draft.key:
        args += ["-i", draft.key]
    if draft.port and draft.port != "22":
        args += ["-p", draft.port]
    if draft.jump and draft.jump != "none":
        args += ["-J", draft.jump]
    host = draft.host or (target.host if target is not None else hostname)
    args.append(f"{draft.user}@{host}" if draft.user else host)
    if draft.sudo == "yes":
        args += ["sudo", "-n"]
    return f"{quoting.join(args)} docker system dial-stdio"


def entries_for(hostname: str, known: Mapping[str, NodeMapping], used: str) -> Sequence[str]:
    """Suggests names under which to save a node's SSH settings, such as ``worker-1`` and ``worker-*``."""
    stem = hostname.rstrip("0123456789")
    pattern = f"{stem}*" if stem and stem != hostname else ""
    return tuple(dict.fromkeys(name for name in (used, hostname, pattern) if name))
