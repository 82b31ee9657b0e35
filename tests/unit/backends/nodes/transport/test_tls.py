"""The TCP and TLS link, and the private unix socket that the docker CLI gets for it."""

from __future__ import annotations

import asyncio
import contextlib
import datetime
import ipaddress
import os
import shutil
import socket
import ssl
import subprocess
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from backends.engine.contexts import EndpointSpec, TlsMaterial
from backends.model.api import NodeLink
from backends.nodes.transport import tls
from backends.nodes.transport.base import local_socket, transport_for
from backends.util.errors import PermissionRefused, TimedOut, Unreachable

PONG = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nOK"


class Authority:
    """A certificate authority in a folder: ``ca.pem``, and ``<name>.pem`` with ``<name>-key.pem``."""

    def __init__(self, folder: Path, name: str) -> None:
        self.folder = folder
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
        builder = self._builder(self._name, self._key.public_key()).add_extension(x509.BasicConstraints(True, 0), True)
        self.ca = folder / f"{name}.pem"
        self.ca.write_bytes(builder.sign(self._key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM))

    def issue(self, name: str, address: str = "127.0.0.1") -> tuple[Path, Path]:
        key = ec.generate_private_key(ec.SECP256R1())
        subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
        alternative = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address(address))])
        certificate = self._builder(subject, key.public_key()).add_extension(alternative, False)
        cert_path, key_path = self.folder / f"{name}.pem", self.folder / f"{name}-key.pem"
        cert_path.write_bytes(certificate.sign(self._key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM))
        key_path.write_bytes(
            key.private_bytes(
                serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
            )
        )
        return cert_path, key_path

    def _builder(self, subject: x509.Name, key: ec.EllipticCurvePublicKey) -> x509.CertificateBuilder:
        now = datetime.datetime.now(datetime.UTC)
        return (
            x509.CertificateBuilder()
            .subject_name(subject)
            .issuer_name(self._name)
            .public_key(key)
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - datetime.timedelta(days=1))
            .not_valid_after(now + datetime.timedelta(days=1))
        )


class TcpDouble:
    """Accepts on a port and serves each connection on a thread: blocking sockets can close one direction of TLS."""

    def __init__(self, serve: Callable[[socket.socket], None], context: ssl.SSLContext | None = None) -> None:
        self._serve, self._context = serve, context
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                connection, _ = self._listener.accept()
                threading.Thread(target=self._handle, args=(connection,), daemon=True).start()

    def _handle(self, connection: socket.socket) -> None:
        with contextlib.suppress(OSError):
            if self._context is not None:
                connection = self._context.wrap_socket(connection, server_side=True)
            with connection:
                self._serve(connection)


def engine(connection: socket.socket) -> None:
    """Responds to a ping; echoes anything else after EOF, followed by ``|bye``."""
    data = connection.recv(65536)
    if data.startswith(b"GET /_ping"):
        connection.sendall(PONG)
        if isinstance(connection, ssl.SSLSocket):
            connection.unwrap()
        return
    while more := connection.recv(65536):
        data += more
    connection.sendall(data + b"|bye")
    if isinstance(connection, ssl.SSLSocket):
        connection.unwrap()


@pytest.fixture(scope="module")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    ca = Authority(tmp_path_factory.mktemp("ca"), "ca")
    ca.issue("server")
    ca.issue("client")
    return ca


@pytest.fixture
def servers() -> Iterator[list[TcpDouble]]:
    started: list[TcpDouble] = []
    yield started
    for server in started:
        server.close()


def server_context(authority: Authority, *, client_needed: bool = True) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(authority.folder / "server.pem", authority.folder / "server-key.pem")
    if client_needed:
        context.load_verify_locations(authority.ca)
        context.verify_mode = ssl.CERT_REQUIRED
    return context


def material(authority: Authority, *, client: bool = True) -> TlsMaterial:
    folder = authority.folder
    cert, key = (folder / "client.pem", folder / "client-key.pem") if client else (None, None)
    return TlsMaterial(authority.ca, cert, key)


@contextlib.asynccontextmanager
async def opened(port: int, tls_material: TlsMaterial | None) -> AsyncIterator[tuple[NodeLink, str]]:
    transport = transport_for(EndpointSpec(f"tcp://127.0.0.1:{port}", tls=tls_material))
    try:
        await transport.open()
        async with local_socket(transport) as path:
            yield transport, path
    finally:
        await transport.close()


@pytest.mark.parametrize("encrypted", [False, True])
async def test_half_close_works_in_both_directions(
    authority: Authority, servers: list[TcpDouble], encrypted: bool
) -> None:
    # GIVEN an engine that responds only after EOF
    servers.append(TcpDouble(engine, server_context(authority) if encrypted else None))
    async with opened(servers[0].port, material(authority) if encrypted else None) as (_, path):
        # WHEN a client sends a lot and closes its direction
        reader, writer = await asyncio.open_unix_connection(path)
        sent = b"x" * 300_000
        writer.write(sent)
        writer.write_eof()
        # THEN it gets everything back, and then the end
        async with asyncio.timeout(60):
            assert await reader.read() == sent + b"|bye"
        writer.close()


async def test_socket_is_private_and_removed_on_close(servers: list[TcpDouble]) -> None:
    servers.append(TcpDouble(engine))
    async with opened(servers[0].port, None) as (transport, path):
        assert os.stat(os.path.dirname(path)).st_mode & 0o777 == 0o700
        assert len(path) <= 107
        await transport.open()
        assert os.path.exists(path)
    assert not os.path.exists(os.path.dirname(path))


async def test_a_refused_port(servers: list[TcpDouble]) -> None:
    servers.append(TcpDouble(engine))
    servers[0].close()
    with pytest.raises(Unreachable, match="refuses connections"):
        async with opened(servers[0].port, None):
            pass


async def test_unresponsive_port_times_out(servers: list[TcpDouble], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tls, "_CONNECT_TIMEOUT", 0.2)

    def silent(connection: socket.socket) -> None:
        while connection.recv(1024):
            pass

    servers.append(TcpDouble(silent))
    with pytest.raises(TimedOut, match="does not respond"):
        async with opened(servers[0].port, None):
            pass


async def test_certificate_from_another_ca_is_rejected(
    authority: Authority, servers: list[TcpDouble], tmp_path: Path
) -> None:
    other = Authority(tmp_path, "other")
    servers.append(TcpDouble(engine, server_context(authority)))
    with pytest.raises(Unreachable, match="is not trusted") as caught:
        async with opened(servers[0].port, TlsMaterial(other.ca)):
            pass
    assert str(other.ca) in caught.value.hint


async def test_verification_may_be_skipped(authority: Authority, servers: list[TcpDouble]) -> None:
    servers.append(TcpDouble(engine, server_context(authority, client_needed=False)))
    async with opened(servers[0].port, TlsMaterial(skip_verify=True)) as (_, path):
        assert path


async def test_missing_client_certificate_is_reported(authority: Authority, servers: list[TcpDouble]) -> None:
    servers.append(TcpDouble(engine, server_context(authority)))
    with pytest.raises(PermissionRefused, match="requires a client certificate"):
        async with opened(servers[0].port, material(authority, client=False)):
            pass


async def test_tls_to_a_plain_port(authority: Authority, servers: list[TcpDouble]) -> None:
    servers.append(TcpDouble(lambda c: c.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")))
    with pytest.raises(Unreachable, match="not with TLS"):
        async with opened(servers[0].port, material(authority)):
            pass


async def test_plain_http_to_a_tls_port(servers: list[TcpDouble]) -> None:
    def go_tls(connection: socket.socket) -> None:
        connection.recv(1024)
        connection.sendall(b"HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n")

    servers.append(TcpDouble(go_tls))
    with pytest.raises(Unreachable, match="requires TLS") as caught:
        async with opened(servers[0].port, None):
            pass
    assert "DOCKER_TLS_VERIFY" in caught.value.hint


async def test_non_docker_server_is_reported(servers: list[TcpDouble]) -> None:
    servers.append(TcpDouble(lambda c: c.sendall(b"SSH-2.0-OpenSSH_9.2\r\n")))
    with pytest.raises(Unreachable, match="not a Docker engine"):
        async with opened(servers[0].port, None):
            pass


@pytest.mark.skipif(not shutil.which("openssl"), reason="needs openssl")
@pytest.mark.parametrize("has_own_folder", [False, True])
async def test_the_systems_authorities_count_unless_the_user_names_others(
    authority: Authority, servers: list[TcpDouble], tmp_path: Path, monkeypatch, has_own_folder: bool
) -> None:
    # GIVEN an authority in the system's folder, which OpenSSL itself does not know
    shutil.copy(authority.ca, tmp_path)
    await asyncio.to_thread(subprocess.check_call, ["openssl", "rehash", tmp_path])
    monkeypatch.setattr(tls, "_DEBIAN_ROOTS", str(tmp_path))
    monkeypatch.delenv("SSL_CERT_DIR", raising=False)
    if has_own_folder:
        monkeypatch.setenv("SSL_CERT_DIR", str(tmp_path / "own"))
    servers.append(TcpDouble(engine, server_context(authority, client_needed=False)))
    # WHEN no CA file is given, THEN the server is trusted, unless SSL_CERT_DIR replaces that folder
    with pytest.raises(Unreachable, match="is not trusted") if has_own_folder else contextlib.nullcontext():
        async with opened(servers[0].port, TlsMaterial()) as (_, path):
            assert path


def test_broken_certificate_files(tmp_path: Path) -> None:
    (tmp_path / "ca.pem").write_text("rubbish")
    with pytest.raises(Unreachable, match="certificates for tcp://h cannot be used"):
        tls.ssl_context(TlsMaterial(tmp_path / "ca.pem"), "tcp://h")


def test_unresolvable_host_name_is_reported() -> None:
    error = tls.explain(EndpointSpec("tcp://nowhere:2375"), socket.gaierror(-2, "Name or service not known"))
    assert str(error) == "The host name nowhere cannot be resolved."


def test_refusal_by_all_addresses_is_reported_once() -> None:
    # GIVEN asyncio's error when both addresses of localhost refuse the connection
    message = (
        "Multiple exceptions: [Errno 111] Connect call failed ('::1', 2375), [Errno 111] Connect call failed ('x', 1)"
    )
    # WHEN it is explained THEN the message is the same as for one address
    assert str(tls.explain(EndpointSpec("tcp://localhost:2375"), OSError(message))) == (
        "tcp://localhost:2375 refuses connections."
    )
