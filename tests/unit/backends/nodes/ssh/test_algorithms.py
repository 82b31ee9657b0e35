"""A list of algorithms that leaves nothing usable is an error, not a reason to use the defaults."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from backends.util.errors import Unreachable
from tests.unit.backends.nodes.ssh.ssh_double import rsa_key, ssh_host
from tests.unit.backends.nodes.ssh.test_link import open_pool
from tests.unit.backends.nodes.ssh.test_resolve import resolver


@pytest.mark.parametrize(
    ("option", "field", "name"),
    [
        ("Ciphers", "ciphers", "unknown-cipher"),
        ("MACs", "macs", "unknown-mac"),
        ("KexAlgorithms", "kex_algorithms", "unknown-kex"),
        ("HostKeyAlgorithms", "host_key_types", "unknown-key"),
        ("HostKeyAlgorithms", "host_key_types", "ssh-ed25519-cert-v01@openssh.com"),
    ],
)
async def test_unusable_algorithms_connect_nowhere(tmp_path: Path, option: str, field: str, name: str) -> None:
    async with ssh_host() as host, open_pool() as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path, **{field: (name,)})) as link:
            with pytest.raises(Unreachable, match=f"{option} in the SSH configuration leaves no usable .*: {name}"):
                await link.connect()
        assert not host.connections


@pytest.mark.parametrize("program", ["", *filter(shutil.which, ["ssh"])])
@pytest.mark.parametrize("option", ["Ciphers", "MACs", "KexAlgorithms", "HostKeyAlgorithms"])
async def test_a_list_that_excludes_everything(tmp_path: Path, program: str, option: str) -> None:
    with pytest.raises(Unreachable, match=option):
        await resolver(tmp_path, program, f"Host *\n  {option} -*\n").node("worker-1")


async def test_patterns_are_expanded_without_ssh(tmp_path: Path) -> None:
    (target,) = (await resolver(tmp_path, "", "HostKeyAlgorithms rsa-sha2-???\n").node("worker-1")).targets
    assert set(target.host_key_types) == {"rsa-sha2-256", "rsa-sha2-512"}


async def test_a_configured_legacy_host_key_algorithm_is_used(tmp_path: Path) -> None:
    server = ssh_host(host_key=rsa_key("host"), signature_algs=["ssh-rsa"], server_host_key_algs=["ssh-rsa"])
    async with server as host, open_pool() as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path, host_key_types=("ssh-rsa",))) as link:
            await link.connect()
        assert host.connections
