"""Hosts that match the same SSH config blocks share one ``ssh -G`` call."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from backends.nodes.ssh.blocks import HostBlocks
from backends.nodes.ssh.config import SshConfig
from backends.util.errors import Unreachable

CONFIG = """\
Host gate
  Port 2222
Host *.far !odd.far
  User ops
  ProxyJump gate
Host node-1? "node-9*"
  HostName %h.example
Host=node-2*
  IdentityFile ~/keys/%h
Host hash-*
  UserKnownHostsFile ~/kh-%C
Host 127.0.0.5 alias
  HostName 127.0.0.5
Include more/*.conf
Host *
  ServerAliveInterval 9
"""
HOSTS = (
    "gate",
    "a.far",
    "b.far",
    "odd.far",
    "node-11",
    "node-12",
    "node-91",
    "node-21",
    "node-22",
    "hash-1",
    "hash-2",
    "x",
    "Y",
    "127.0.0.9",
    "127.0.0.5",
    "alias",
)


def counting(folder: Path) -> str:
    """An ssh wrapper that counts its calls."""
    real = shutil.which("ssh")
    if real is None:
        pytest.skip("no ssh here")
    path = folder / "ssh"
    path.write_text(f'#!/bin/sh\necho x >> "{folder}/count"\nexec {real} "$@"\n')
    path.chmod(0o755)
    return str(path)


def count(folder: Path) -> int:
    return len((folder / "count").read_text().split())


async def test_shared_settings_match_individual_lookups(tmp_path: Path) -> None:
    # GIVEN hosts that match all kinds of blocks
    (tmp_path / "config").write_text(CONFIG)
    program = counting(tmp_path)
    shared = SshConfig(home=tmp_path, file=tmp_path / "config", program=program)
    # WHEN each is looked up with a shared config and with a fresh one
    for host in HOSTS:
        together = await shared.settings(host)
        alone = await SshConfig(home=tmp_path, file=tmp_path / "config", program=program).settings(host)
        # THEN the settings are the same
        assert dict(together.values) == dict(alone.values)
        assert together.origin == alone.origin


async def test_three_hundred_nodes_need_one_ssh_call(tmp_path: Path) -> None:
    (tmp_path / "config").write_text("Host node-*\n  User ops\n  ControlPath ~/%r@%h:%p\n")
    config = SshConfig(home=tmp_path, file=tmp_path / "config", program=counting(tmp_path))
    results = [await config.settings(f"node-{number}") for number in range(300)]
    assert count(tmp_path) == 1
    assert [settings.get("hostname") for settings in results] == [f"node-{number}" for number in range(300)]
    # WHEN the file is edited and the cache cleared THEN ssh is called again
    (tmp_path / "config").write_text("Host node-*\n  User other\n")
    config.forget()
    assert (await config.settings("node-1")).get("user") == "other"


@pytest.mark.parametrize(
    "text", ["Match exec true\n  User a\n", "CanonicalizeHostname yes\n", 'Host "unclosed\n', "Include ${HOME}/x\n"]
)
def test_unsupported_directives_disable_sharing(tmp_path: Path, text: str) -> None:
    (tmp_path / "config").write_text(text)
    assert HostBlocks(tmp_path, tmp_path / "config").signature("node-1") is None


def test_included_files_count(tmp_path: Path) -> None:
    folder = tmp_path / ".ssh"
    folder.mkdir()
    (folder / "config").write_text("Include sub/*\n")
    (folder / "sub").mkdir()
    (folder / "sub" / "one").write_text("host node-1 !node-1\nmatch all\n")
    (folder / "sub" / "two").write_text("Host node-1\n")
    blocks = HostBlocks(tmp_path, None)
    signature = blocks.signature("node-1")
    assert signature is None or signature[:2] == (False, True)


def test_host_list_omits_patterns_and_invalid_names(tmp_path: Path) -> None:
    # GIVEN names, patterns, and what systemd has in /etc/ssh/ssh_config.d
    text = "Host web db-1 *.example.com !gone\nHost unix/* vsock/*\nHost .host machine/.host\nHost web 192.0.2.7\n"
    (tmp_path / "config").write_text(text)
    # THEN only connectable hosts are listed, each once
    assert HostBlocks(tmp_path, tmp_path / "config").hosts() == ("web", "db-1", "192.0.2.7")


async def test_an_ssh_that_cannot_start_makes_the_host_unreachable(tmp_path: Path) -> None:
    program = tmp_path / "ssh"
    program.write_text("#!/nowhere/sh\n")
    program.chmod(0o755)
    with pytest.raises(Unreachable, match="ssh cannot be started: its interpreter is missing"):
        await SshConfig(home=tmp_path, program=str(program)).settings("gate")
