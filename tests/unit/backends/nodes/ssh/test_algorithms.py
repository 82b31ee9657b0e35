"""A list of algorithms that leaves nothing usable is an error, not a reason to use the defaults."""

from __future__ import annotations

import contextlib
import shutil
from pathlib import Path

import pytest

from backends.util.errors import AuthRefused, HostKeyRefused, Unreachable
from tests.unit.backends.nodes.ssh.ssh_double import Rules, key, rsa_key, ssh_host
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


@pytest.mark.parametrize("program", ["", *filter(shutil.which, ["ssh"])])
async def test_legacy_signatures_can_be_added(tmp_path: Path, program: str) -> None:
    text = "PubkeyAcceptedAlgorithms +ssh-rsa\nCASignatureAlgorithms +ssh-rsa\n"
    (target,) = (await resolver(tmp_path, program, text).node("worker-1")).targets
    assert {"ssh-rsa", "ssh-ed25519"} <= set(target.user_key_types) & set(target.ca_signature_types)


@pytest.mark.parametrize("allowed", [(), ("ssh-rsa",)])
async def test_a_sha1_user_signature_needs_the_setting(tmp_path: Path, allowed: tuple[str, ...]) -> None:
    path = tmp_path / "rsa"
    path.touch(0o600)
    path.write_bytes(rsa_key("id").export_private_key("openssh"))
    async with ssh_host(Rules(keys=[rsa_key("id")]), signature_algs=["ssh-rsa"]) as host, open_pool() as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path, keys=(str(path),), user_key_types=allowed)) as link:
            with contextlib.nullcontext() if allowed else pytest.raises(AuthRefused):
                await link.connect()


@pytest.mark.parametrize("allowed", [(), ("ssh-rsa",)])
async def test_a_sha1_certificate_needs_the_setting(tmp_path: Path, allowed: tuple[str, ...]) -> None:
    authority = rsa_key("ca")
    certificate = authority.generate_host_certificate(key("host"), "host", principals=["127.0.0.1"], sig_alg="ssh-rsa")
    (tmp_path / "known_hosts").write_bytes(b"@cert-authority * " + authority.export_public_key("openssh"))
    async with (
        ssh_host(server_host_certs=[certificate]) as host,
        open_pool() as pool,
        pool.lease(host.target(tmp_path, ca_signature_types=allowed)) as link,
    ):
        with contextlib.nullcontext() if allowed else pytest.raises(HostKeyRefused):
            await link.connect()
