"""Writes ``VERSION.json.xz`` in this folder. It needs git, and the docker CLI with Compose."""

from __future__ import annotations

import argparse
import json
import lzma
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

from tests.released.state import FOLDER

HERE = Path(__file__).parent
ROOT = HERE.parents[1]


def _git(*words: str) -> bytes:
    return subprocess.run(["git", *words], cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout


def _record(tree: Path) -> str:
    """Runs the scenarios on the code in ``tree``. Returns the points as JSON."""
    shutil.copytree(HERE, tree / "tests" / "released", dirs_exist_ok=True)
    environ = {"PATH": os.environ["PATH"], "HOME": FOLDER, "DNET_TUI_SSH": "no"}
    command = [sys.executable, "-m", "tests.released.neutral"]
    os.mkdir(FOLDER, 0o700)
    try:
        return subprocess.run(command, cwd=tree, env=environ, stdout=subprocess.PIPE, text=True, check=True).stdout
    finally:
        shutil.rmtree(FOLDER)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.released", description=__doc__)
    parser.add_argument("commit", help="the commit of a release")
    commit = _git("rev-parse", "--verify", f"{parser.parse_args().commit}^{{commit}}").decode().strip()
    with tempfile.TemporaryDirectory() as tree:
        subprocess.run(["tar", "-x", "-C", tree], input=_git("archive", commit), check=True)
        version = tomllib.loads(Path(tree, "pyproject.toml").read_text())["project"]["version"]
        points = _record(Path(tree))
    private = (tree, str(ROOT), sys.prefix, f"{Path.home()}/", f"@{socket.gethostname()}")
    if found := [text for text in private if text in points]:
        sys.exit(f"The recording names this machine: {found}")
    fixture = {"commit": commit, "points": json.loads(points)}
    path = HERE / f"{version}.json.xz"
    path.write_bytes(lzma.compress(json.dumps(fixture, indent=1).encode()))
    print(f"{path.relative_to(ROOT)}: {len(fixture['points'])} points")


if __name__ == "__main__":
    main()
