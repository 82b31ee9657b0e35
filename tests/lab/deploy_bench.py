"""``python -m tests.lab.deploy_bench [LAB]``: times ``dnet-tui deploy --plan`` for a stack of 100 services.

Each service has variables, a config, a secret and a translated key. Their 10 images come from a registry
on the manager. The times include the start of the program. With a bind mount, the plan also logs in to both
workers. It needs root.
"""

from __future__ import annotations

import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.bench.client import PROGRAM
from tests.lab import lab as labs
from tests.lab.registry import ADDRESS, registry
from tests.lab.spec import LabSpec

_ROOT = Path(__file__).parents[2]
_RUNS = 7


def _write(folder: Path, replicas: int, version: int, *binds: str) -> None:
    service = {
        "environment": {"VERSION": "${VERSION}", "DB_PASSWORD": "${DB_PASSWORD}"},
        "configs": ["page"],
        "secrets": ["token"],
        "volumes": binds,
        "mem_limit": "64m",
        "deploy": {"replicas": replicas},
    }
    project = {
        "services": {f"s{n}": {"image": f"{ADDRESS}/app{n % 10}:1", **service} for n in range(100)},
        "configs": {"page": {"content": "hello"}},
        "secrets": {"token": {"environment": "DB_PASSWORD"}},
    }
    (folder / "compose.yaml").write_text(json.dumps(project, indent=2))
    (folder / ".env").write_text(f"VERSION={version}\nDB_PASSWORD=example\n")


def _measure(lab: labs.Lab, folder: Path) -> None:
    env = ("env", f"PYTHONPATH={_ROOT}", f"XDG_STATE_HOME={folder}", "PYTHONDONTWRITEBYTECODE=")

    def deploy(*options: str) -> float:
        line = lab.manager.enter([*env, *PROGRAM, "deploy", *options, "bench"], cwd=folder)
        started = time.perf_counter()
        result = subprocess.run(line, capture_output=True, text=True, check=False)
        assert result.returncode == 0, result.stderr
        return time.perf_counter() - started

    def report(case: str) -> None:
        print(f"{case:<24}{statistics.median(deploy('--plan') for _ in range(_RUNS)):5.2f} s")

    _write(folder, 1, 1)
    report("new stack")
    _write(folder, 0, 1)  # the images have no program to run
    deploy("--yes", "--detach")
    report("nothing changes")
    _write(folder, 1, 2)
    report("every service changes")
    _write(folder, 1, 2, "/etc/passwd:/users:ro")
    report("and gets a bind mount")


def main() -> None:
    running = labs.attach(sys.argv[1]) if sys.argv[1:] else None
    lab = running or labs.up(LabSpec(f"deploy-{os.getpid()}"), owner=os.getpid())
    try:
        with tempfile.TemporaryDirectory() as folder, registry(lab.manager) as push:
            push("1", "one")
            _measure(lab, Path(folder))
    finally:
        if running:
            lab.manager.docker("stack", "rm", "bench")
        else:
            lab.down()


if __name__ == "__main__":
    main()
