"""The Docker versions that ``fetch_engines.sh`` unpacks, and which node runs which."""

from __future__ import annotations

import os
from dataclasses import replace
from pathlib import Path

from tests.lab.spec import Engine, LabSpec

ENGINES: tuple[Engine, ...] = ("current", "old")


def cache_folder() -> Path:
    """Folder of the unpacked programs: ``DNET_LAB_ENGINES``, or one in /var/cache."""
    return Path(os.environ.get("DNET_LAB_ENGINES") or "/var/cache/dnet-tui-lab")


def search_path(engine: Engine) -> str:
    """A ``PATH`` in which dockerd and containerd are those of ``engine``."""
    root = cache_folder() / engine
    folders = [str(root / folder) for folder in ("usr/sbin", "usr/bin", "usr/libexec/docker")]
    return os.pathsep.join([*folders, os.environ.get("PATH", os.defpath)])


def missing() -> list[Engine]:
    """The engines that have not been fetched."""
    return [engine for engine in ENGINES if not (cache_folder() / engine).is_dir()]


def cli_folder() -> Path:
    """The folder of the lab's own docker CLI. Lab tests do not depend on the version that the machine has."""
    return cache_folder() / "cli-current/bin"


def cli_29() -> Path | None:
    """The docker CLI of version 29, if it has been fetched."""
    path = cache_folder() / "cli/bin/docker"
    return path if path.exists() else None


def compose_programs() -> dict[str, Path]:
    """The versions of Docker Compose that have been fetched, by the name of their folder."""
    return {path.parts[-3]: path for path in sorted(cache_folder().glob("compose-*/bin/docker-compose"))}


def assign(spec: LabSpec) -> LabSpec:
    """Gives an engine to each node that names none.

    They alternate. The first node, usually the manager, gets ``DNET_LAB_MANAGER``, which defaults to "current".
    """
    first = os.environ.get("DNET_LAB_MANAGER") or "current"
    if first not in ENGINES:
        raise ValueError(f"DNET_LAB_MANAGER is {first!r}: choose {' or '.join(ENGINES)}")
    nodes = [
        replace(node, engine=ENGINES[index % 2]) if node.engine is True else node
        for index, node in enumerate(spec.nodes, start=0 if first == "current" else 1)
    ]
    return replace(spec, nodes=tuple(nodes))
