"""Files of containers are read within limits of size and time, whatever a container puts in their place."""

from __future__ import annotations

import json
import os
import socket
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from backends.on_node import procfs

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="nodes run Linux")

#: Prints what the program on a node reads below a root directory, with 200 MB of memory.
READ = """
import json, resource, sys
from backends.on_node.sending import ResolverConfig
resource.setrlimit(resource.RLIMIT_AS, (200 << 20, 200 << 20))
print(json.dumps(vars(ResolverConfig(sys.argv[1], ["db"])), default=list))
"""


@pytest.fixture
def etc(tmp_path: Path) -> Path:
    (tmp_path / "root/etc").mkdir(parents=True)
    return tmp_path / "root/etc"


def read(etc: Path) -> dict[str, Any]:
    command = [sys.executable, "-c", READ, str(etc.parent)]
    return json.loads(subprocess.run(command, stdout=subprocess.PIPE, timeout=30, check=True).stdout)


def test_huge_files_are_truncated(etc: Path) -> None:
    (etc / "hosts").write_text("10.0.0.5 DB\nnot-an-address db\n")
    (etc / "resolv.conf").write_text("nameserver 127.0.0.11\nnameserver a.name\noptions ndots:² ndots:3\n")
    for name in ("hosts", "resolv.conf"):
        os.truncate(etc / name, 400 << 20)
    result = read(etc)
    assert (result["hosts"], result["servers"], result["dots"]) == ({"db": ["10.0.0.5"]}, ["127.0.0.11"], 3)
    assert result["warning"] == (
        "only the first 1024 KiB of /etc/hosts were read; only the first 64 KiB of /etc/resolv.conf were read"
    )


def test_long_lists_are_truncated(etc: Path) -> None:
    (etc / "hosts").write_text("::1 db\n" * 100_000)
    (etc / "resolv.conf").write_text("nameserver ::1\n" * 1000 + "search" + " a" * 10_000)
    result = read(etc)
    assert [len(result["hosts"]["db"]), len(result["servers"]), len(result["domains"])] == [64] * 3
    assert result["warning"].count("only the first 64 ") == 3


@pytest.mark.parametrize("kind", ["FIFO", "directory", "socket", "device"])
def test_only_regular_files_are_opened(etc: Path, kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(etc)
    if kind == "FIFO":
        os.mkfifo("hosts")
    elif kind == "directory":
        os.mkdir("hosts")
    elif kind == "socket":
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind("hosts")
    else:
        try:
            os.mknod("hosts", 0o20600, os.makedev(1, 5))  # /dev/zero
        except PermissionError:
            pytest.skip("only root can create devices")
    monkeypatch.undo()
    assert read(etc)["warning"] == f"/etc/hosts is a {kind}, and was not read"


@pytest.mark.parametrize("link", ["{outside}/hosts", "../../outside/hosts"])
def test_links_do_not_leave_the_container(etc: Path, tmp_path: Path, link: str) -> None:
    (tmp_path / "outside").mkdir()
    (tmp_path / "outside/hosts").write_text("10.6.6.6 db\n")
    (etc / "hosts").symlink_to(link.format(outside=tmp_path / "outside"))
    assert read(etc)["hosts"] == {"db": []}


def test_links_are_followed_within_the_container(etc: Path) -> None:
    etc.rename(etc.parent / "conf")
    etc.symlink_to("/conf")
    (etc.parent / "conf/hosts").symlink_to("../../real")
    (etc.parent / "real").write_text("10.0.0.5 db\n")
    (etc.parent / "conf/resolv.conf").symlink_to("/etc/resolv.conf")
    result = read(etc)
    assert result["hosts"] == {"db": ["10.0.0.5"]}
    assert result["warning"] == "/etc/resolv.conf was not read: Too many levels of symbolic links"


def test_kernel_file_reads_are_limited() -> None:
    from backends.on_node import files

    assert len(procfs.content("/dev/zero", limit=4000)) == 65536
    assert len(files.read("/dev/zero", 1 << 20)) == 1 << 20
