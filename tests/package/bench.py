"""Size and startup time of each package, compared with lazydocker.

Run ``python -m tests.package.bench`` as root after ``make dist``.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from dataclasses import replace
from pathlib import Path

from tests.bench.client import DNET, Client, lazydocker
from tests.bench.measure import starts
from tests.lab import lab as labs
from tests.lab.spec import LabSpec, plain_engines
from tests.package.built import DIST, NAME, build_image

ROUNDS = 15
CONTAINERS = 1000


def _client(name: str, *args: str, **environ: str) -> Client:
    def command(engine, view):
        argv, private = DNET.command(engine, view)
        return [arg.format(socket=engine.socket) for arg in args] + list(argv[1:]), {**private, **environ}

    return replace(DNET, name=name, command=command)


def _megabytes(path: Path | str) -> str:
    return f"{int(subprocess.check_output(['du', '-sb', path]).split()[0]) / 1e6:.1f} MB"


def _uv_tool(folder: str) -> str:
    subprocess.run(
        [sys.executable, "-m", "pip", "install", "-q", "--upgrade", "--target", f"{folder}/uv", "uv"], check=True
    )
    directories = {"UV_TOOL_DIR": f"{folder}/tools", "UV_TOOL_BIN_DIR": f"{folder}/bin"}
    install = [f"{folder}/uv/bin/uv", "tool", "install", "-q", "--python", sys.executable, next(DIST.glob("*.whl"))]
    subprocess.run(install, env={**os.environ, **directories}, check=True)
    return f"{folder}/bin/dnet-tui"


def main() -> None:
    """Prints sizes, and the median times to the first output, first list and first key."""
    lab = labs.up(LabSpec(f"bench-{os.getpid()}", plain_engines(1), swarm=False, sample=False), owner=os.getpid())
    try:
        with tempfile.TemporaryDirectory() as folder:
            node = lab.nodes["one"]
            build_image(node)
            image = node.enter(["docker", "run", "-it", "--rm", "-v", "{socket}:{socket}", "dnet-tui"])
            read_only = {"PYTHONDONTWRITEBYTECODE": "1", "XDG_CACHE_HOME": folder}
            clients = [
                replace(DNET, name="checkout"),
                _client("self-contained", str(DIST / NAME / "dnet-tui")),
                _client("uv tool", _uv_tool(f"{folder}/a")),
                _client("uv tool, read-only", _uv_tool(f"{folder}/b"), **read_only),
                _client("image", shutil.which(image[0]) or "", *image[1:]),
            ]
            sizes = {path.name: _megabytes(path) for path in sorted(DIST.glob("dnet*"))}
            sizes["image"] = f"{int(node.docker('inspect', '-f', '{{.Size}}', 'dnet-tui')) / 1e6:.1f} MB"
            if rival := lazydocker():
                clients.append(rival)
                sizes[rival.name] = _megabytes(rival.path)
            for name, size in sizes.items():
                print(f"{name:<40}{size:>10}")
            print(f"\n{f'ms, {CONTAINERS} containers':<24}{'output':>12}{'list':>8}{'key':>8}")
            for client, (first, shown, key) in zip(
                clients, starts([(one, CONTAINERS) for one in clients], ROUNDS), strict=True
            ):
                print(f"{client.name:<24}{first:>12.0f}{shown:>8.0f}{key:>8.0f}")
    finally:
        lab.down()


if __name__ == "__main__":
    main()
