"""Wraps shell commands, so that they run in another network namespace of a node."""

from __future__ import annotations

from backends.util import quoting


def in_netns(enter: str, command: str) -> str:
    """Returns a shell line that runs a command in a network namespace.

    ``enter`` is the prefix that selects the namespace, such as ``nsenter --net=PATH``. ``command`` may consist of
    several commands joined by ``;`` or ``&&``.
    """
    if "; " in command or " && " in command:
        return f"{enter} {quoting.shell_for(command)} -ec {quoting.quote(command)}"
    return f"{enter} {command}"


def in_named(netns_dir: str, name: str, command: str) -> str:
    """Returns a shell line that runs ``command`` in one of the engine's namespaces, such as ``ingress_sbox``."""
    return in_netns(quoting.command_line("nsenter", f"--net={netns_dir}/{name}"), command)


def in_overlay(netns_dir: str, network_id: str, command: str) -> str:
    """Returns a shell line that runs ``command`` in the network namespace of an overlay network.

    Docker names that namespace ``<number>-<first 10 characters of the network ID>``, so a glob finds it.
    """
    file = f"$(ls {quoting.quote(netns_dir)}/*-{quoting.quote(network_id[:10])})"
    quoted_file = file if quoting.quote(netns_dir) == netns_dir else f'"{file}"'
    return in_netns(f"nsenter --net={quoted_file}", command)
