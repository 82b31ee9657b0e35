"""``python -m tests.bench.compose_corpus FOLDER [NAME…]``: deploys Compose projects with docker and with dnet-tui.

Each subfolder of ``FOLDER`` is a project. A file ``COMPOSE_FILE`` in it names the Compose file, if that has no standard
name. For each project, the table says which command deploys it, and where the engine's objects differ.

Run it on the manager of a swarm that has no services and only drained nodes, so that nothing is pulled or started.
A deploy that waits for a dependency stops there. Such a project is deployed again without the waits, and marked ``*``.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from backends.change.cli.environment import CommandEnvironment
from backends.change.compose.load import load_project
from backends.model import STACK_LABEL

_STANDARD_NAMES = ("compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml")
_OPTIONS = ("--resolve-image", "never")
#: Prefix of our labels, and of the configs that hold revisions.
_OUR_PREFIX = "dnet-tui."
_KINDS = ("service", "secret", "config", "network")


def _docker(*args: str) -> str:
    return subprocess.run(["docker", *args], capture_output=True, text=True, check=False).stdout


def _ids(kind: str) -> list[str]:
    return _docker(kind, "ls", "-q", *(("--filter", f"label={STACK_LABEL}") if kind == "network" else ())).split()


def _objects(stack: str) -> dict[str, Any]:
    """Returns the stack's specs, without what differs between two deploys: IDs, versioned names and our labels."""
    objects: dict[str, Any] = {}
    names: dict[str, str] = {}
    for kind in _KINDS:
        for item in json.loads(_docker(kind, "inspect", *ids) if (ids := _ids(kind)) else "[]"):
            spec = item.get("Spec") or {
                key: item[key] for key in ("Name", "Driver", "Internal", "Attachable", "Labels")
            }
            if spec["Labels"].get(STACK_LABEL) != stack or spec["Name"].startswith(_OUR_PREFIX):
                continue
            name = re.sub(r"_v\d+$", "", spec["Name"]) if kind in ("secret", "config") else spec["Name"]
            names |= {item.get("ID") or item["Id"]: name, spec["Name"]: name}
            spec["Labels"] = {key: value for key, value in spec["Labels"].items() if not key.startswith(_OUR_PREFIX)}
            objects[f"{kind} {name}"] = spec
    text = re.sub(r'"([^"\\]*)"', lambda match: f'"{names.get(match[1], match[1])}"', json.dumps(objects))
    return dict(json.loads(text))


def differences(ours: Any, theirs: Any, path: str = "") -> Iterator[str]:
    """Yields the paths at which two JSON values differ."""
    if isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs):
        ours, theirs = dict(enumerate(ours)), dict(enumerate(theirs))
    if isinstance(ours, dict) and isinstance(theirs, dict):
        for key in sorted(ours.keys() | theirs.keys()):
            yield from differences(ours.get(key), theirs.get(key), f"{path}.{key}" if path else key)
    elif ours != theirs:
        yield path


def _deploy(command: list[str], folder: Path, stack: str, state: str) -> tuple[str, dict[str, Any]]:
    """Runs a deploy and removes what it created. Returns the error message, if any, and the specs."""
    inherited = {name: value for name, value in os.environ.items() if name in ("PATH", "HOME") or "DOCKER" in name}
    env = {**inherited, "XDG_STATE_HOME": state, "PYTHONPATH": str(Path(__file__).parents[2])}
    before = {kind: set(_ids(kind)) for kind in _KINDS}
    result = subprocess.run([*command, stack], cwd=folder, env=env, capture_output=True, text=True, check=False)
    objects = _objects(stack)
    for kind in _KINDS:
        deadline = time.monotonic() + 20
        while (left := set(_ids(kind)) - before[kind]) and time.monotonic() < deadline:
            _docker(kind, "rm", *left)
    lines = (result.stderr.strip() or result.stdout.strip()).splitlines() or [f"exit code {result.returncode}"]
    start = max((index for index, line in enumerate(lines) if line.startswith(("dnet-tui: ", "failed"))), default=-1)
    return " ".join(" ".join(lines[start:][:2]).split()) if result.returncode else "", objects


def _without_waits(folder: Path, file: str) -> str:
    """Returns an override file with which no service waits for another."""
    project = asyncio.run(load_project([file], (), (), folder.name, CommandEnvironment(folder=str(folder))))
    services = {
        name: {"depends_on": {other: {"condition": "service_started"} for other in service["depends_on"]}}
        for name, service in project.model["services"].items()
        if service.get("depends_on")
    }
    return json.dumps({"services": services})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("names", nargs="*", help="only these projects")
    args = parser.parse_args()
    if set(_docker("node", "ls", "--format", "{{.Availability}}").split()) != {"Drain"} or _ids("service"):
        sys.exit("Use a swarm with no services, and drain all its nodes: the projects must not start.")
    folders = [args.folder / name for name in args.names] or sorted(filter(Path.is_dir, args.folder.iterdir()))
    totals = dict.fromkeys(("docker stack deploy", "dnet-tui deploy", "compared", "equal"), 0)
    for folder in folders:
        named = folder / "COMPOSE_FILE"
        file = (
            named.read_text().strip() if named.exists() else next(n for n in _STANDARD_NAMES if (folder / n).exists())
        )
        theirs = ["docker", "stack", "deploy", *_OPTIONS, "-c", file]
        ours = [sys.executable, "-P", "-m", "tui.app.cli", "do", "--yes", "--", "dnet-tui", "deploy", "--detach"]
        ours += ["--skip-checks", *_OPTIONS, "-c", file]
        with tempfile.TemporaryDirectory() as state:
            (their_error, their_specs), (our_error, our_specs) = (
                _deploy(command, folder, folder.name, state) for command in (theirs, ours)
            )
            if waits := "not available for new tasks" in our_error:
                override = Path(state, "override.yaml")
                override.write_text(_without_waits(folder, file))
                our_error, _ = _deploy([*ours, "-c", str(override)], folder, folder.name, state)
        compared = not (their_error or our_error or (folder / ".env").exists())
        paths = list(differences(our_specs, their_specs)) if compared else []
        for key, count in zip(totals, (not their_error, not our_error, compared, compared and not paths), strict=True):
            totals[key] += count
        verdicts = f"docker {'no ' if their_error else 'yes'}  dnet-tui {'no ' if our_error else 'yes'}{' *'[waits]}"
        print(f"{folder.name:<18} {verdicts}  {'specs differ' if paths else 'specs equal' if compared else ''}")
        for label, text in (("docker", their_error), ("dnet-tui", our_error), ("differs", ", ".join(paths))):
            if text:
                print(f"    {label}: {text}")
        sys.stdout.flush()
    print(f"{len(folders)} projects;", "; ".join(f"{label}: {count}" for label, count in totals.items()))


if __name__ == "__main__":
    main()
