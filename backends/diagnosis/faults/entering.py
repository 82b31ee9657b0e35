"""Wraps fixes, so that they run in another network namespace of a node."""

from __future__ import annotations

from backends.diagnosis.fix import Fix
from backends.util import quoting


def in_named(netns_dir: str, name: str, fix: Fix) -> Fix:
    """Makes ``fix`` run in one of the engine's namespaces, such as ``ingress_sbox``."""
    return fix.inside(quoting.command_line("nsenter", f"--net={netns_dir}/{name}"))


def in_overlay(netns_dir: str, network_id: str, fix: Fix) -> Fix:
    """Makes ``fix`` run in the network namespace of an overlay network.

    Docker names that namespace ``<number>-<first 10 characters of the network ID>``, so a glob finds it.
    """
    file = f"$(ls {quoting.quote(netns_dir)}/*-{quoting.quote(network_id[:10])})"
    quoted_file = file if quoting.quote(netns_dir) == netns_dir else f'"{file}"'
    return fix.inside(f"nsenter --net={quoted_file}")
