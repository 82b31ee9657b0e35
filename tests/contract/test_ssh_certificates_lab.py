"""User and host certificates, signed with ssh-keygen and checked against a real sshd."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from backends.model.access.target import SshTarget
from backends.nodes.ssh import dial
from backends.nodes.ssh.pool import SshPool
from backends.nodes.ssh.shell import run_on
from backends.util.errors import AuthRefused, HostKeyRefused, HostKeyUnknown
from tests.lab.lab import Lab
from tests.lab.node import LabNode
from tests.lab.ssh import login, sockets_in, ssh_lab

__all__ = ["ssh_lab"]
pytestmark = pytest.mark.lab

NODE = "notcp"


@dataclass
class Authority:
    """A certificate authority that generates and signs keys in one folder."""

    folder: Path

    def make(self, name: str) -> Path:
        path = self.folder / name
        _keygen("-q", "-t", "ed25519", "-N", "", "-C", name, "-f", str(path))
        return path

    def sign(self, public: Path, *principals: str, options: tuple[str, ...] = ()) -> Path:
        """The certificate of a public key, beside it."""
        if not (self.folder / "ca").exists():
            self.make("ca")
        names = ",".join(principals)
        _keygen("-q", "-s", str(self.folder / "ca"), "-I", "lab", "-n", names, *options, str(public))
        return public.with_name(f"{public.stem}-cert.pub")

    def line(self, pattern: str) -> str:
        return f"@cert-authority {pattern} {(self.folder / 'ca.pub').read_text()}"


def _keygen(*args: str) -> None:
    subprocess.run(["ssh-keygen", *args], check=True, stdin=subprocess.DEVNULL)


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    folder = tmp_path / "keys"
    folder.mkdir()
    return Authority(folder)


@pytest.fixture
def machine(ssh_lab: Lab) -> Iterator[LabNode]:
    """A machine whose sshd configuration is restored afterwards."""
    node = ssh_lab.nodes[NODE]
    node.run("cp", "-a", "/etc/ssh/sshd_config", "/etc/ssh/sshd_config.kept")
    try:
        yield node
    finally:
        node.run("mv", "/etc/ssh/sshd_config.kept", "/etc/ssh/sshd_config")
        restart(node)


def configure(node: LabNode, option: str, path: str, content: str) -> None:
    """Gives sshd a file and an option that names it; the first value of an option counts."""
    node.run("sh", "-c", f"cat > {path}", stdin=content)
    node.run("sh", "-c", f"sed -i '1i {option} {path}' /etc/ssh/sshd_config")
    restart(node)


def restart(node: LabNode) -> None:
    node.stop_sshd()
    node.start_sshd()
    node.run("sh", "-c", "until ss -Hltn 'sport = :22' | grep -q LISTEN; do sleep 0.05; done")


@pytest.fixture
async def ssh_target(ssh_lab: Lab, monkeypatch: pytest.MonkeyPatch) -> SshTarget:
    """Logs in there with the lab's own key, from the first machine; known_hosts has the host key."""
    monkeypatch.setattr(dial, "make_socket", sockets_in(ssh_lab.manager.pid))
    return await login(ssh_lab, NODE)


async def login_method(ssh_target: SshTarget) -> str:
    """Logs in without prompts, and returns the method as it is displayed."""
    pool = SshPool()
    try:
        async with pool.lease(ssh_target) as link:
            assert (await run_on(pool, ssh_target, "hostname")).stdout == f"{NODE}\n".encode()
            return link.report.login
    finally:
        await pool.close()


async def test_user_certificate_logs_in_without_authorized_keys(
    machine: LabNode, ssh_target: SshTarget, authority: Authority
) -> None:
    # GIVEN a key that no authorized_keys has, and an sshd that trusts an authority
    key = authority.make("id")
    client = replace(ssh_target, keys=(str(key),), agent="", keys_only=True)
    certificate = authority.sign(key.with_suffix(".pub"), "root")
    configure(machine, "TrustedUserCAKeys", "/etc/ssh/user_ca.pub", (authority.folder / "ca.pub").read_text())
    # THEN the certificate next to the key is used
    assert await login_method(client) == "certificate"
    # AND so is one at a path given in ssh_config
    elsewhere = certificate.rename(authority.folder / "elsewhere-cert.pub")
    with pytest.raises(AuthRefused):
        await login_method(client)
    assert await login_method(replace(client, certificates=(str(elsewhere),))) == "certificate"


@pytest.mark.parametrize(
    ("principal", "options"),
    [("somebody", ()), ("root", ("-V", "20200101:20200102"))],
    ids=["of another user", "out of date"],
)
async def test_invalid_user_certificate_is_refused(
    machine: LabNode, ssh_target: SshTarget, authority: Authority, principal: str, options: tuple[str, ...]
) -> None:
    key = authority.make("id")
    authority.sign(key.with_suffix(".pub"), principal, options=options)
    configure(machine, "TrustedUserCAKeys", "/etc/ssh/user_ca.pub", (authority.folder / "ca.pub").read_text())
    with pytest.raises(AuthRefused) as caught:
        await login_method(replace(ssh_target, keys=(str(key),), agent="", keys_only=True))
    assert f"{key}" in str(caught.value)


async def test_host_certificate_is_trusted_through_cert_authority(
    machine: LabNode, ssh_target: SshTarget, authority: Authority, tmp_path: Path
) -> None:
    # GIVEN a host whose key no known_hosts has, with a certificate of an authority
    public = authority.folder / "host.pub"
    public.write_text(machine.run("ssh-keygen", "-y", "-f", "/etc/ssh/lab_host_key"))
    known_hosts = tmp_path / "known_hosts"
    client = replace(ssh_target, known_hosts=(str(known_hosts),), system_known_hosts=())
    certificate = authority.sign(public, machine.address, options=("-h",))
    configure(machine, "HostCertificate", "/etc/ssh/lab_host_key-cert.pub", certificate.read_text())
    # THEN it is unknown without the authority
    known_hosts.write_text("")
    with pytest.raises(HostKeyUnknown):
        await login_method(client)
    # AND known with it, for the hosts that its line names only
    known_hosts.write_text(authority.line(f"{machine.address.rpartition('.')[0]}.*"))
    assert (await login_method(client)).startswith("key ")
    known_hosts.write_text(authority.line("10.99.*"))
    with pytest.raises(HostKeyUnknown):
        await login_method(client)


@pytest.mark.parametrize(
    ("principal", "options"),
    [("another.example", ()), ("", ("-V", "20200101:20200102"))],
    ids=["of another host", "out of date"],
)
async def test_invalid_host_certificate_is_refused_with_a_hint(
    machine: LabNode,
    ssh_target: SshTarget,
    authority: Authority,
    tmp_path: Path,
    principal: str,
    options: tuple[str, ...],
) -> None:
    public = authority.folder / "host.pub"
    public.write_text(machine.run("ssh-keygen", "-y", "-f", "/etc/ssh/lab_host_key"))
    certificate = authority.sign(public, principal or machine.address, options=("-h", *options))
    configure(machine, "HostCertificate", "/etc/ssh/lab_host_key-cert.pub", certificate.read_text())
    known_hosts = tmp_path / "known_hosts"
    known_hosts.write_text(authority.line("*"))
    # THEN the login is refused, with no prompt to trust the host
    with pytest.raises(HostKeyRefused, match="host certificate") as caught:
        await login_method(replace(ssh_target, known_hosts=(str(known_hosts),), system_known_hosts=()))
    assert not isinstance(caught.value, HostKeyUnknown)
    assert "@cert-authority" in caught.value.hint
