"""Connects to a Docker engine over TCP, with or without TLS."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import ssl

from backends.engine.contexts import EndpointSpec, TlsMaterial
from backends.engine.pipes import SocketStream, TlsPipe
from backends.engine.request_defaults import defaults_for
from backends.model.api import EngineStream, NodeLink, StreamUse
from backends.util.errors import BackendError, PermissionRefused, TimedOut, Unreachable, last_address

_CONNECT_TIMEOUT = 10.0


class TcpNodeLink(NodeLink):
    """A connection to the Docker API at a ``tcp://`` endpoint, with or without TLS. It cannot run host commands."""

    def __init__(self, spec: EndpointSpec) -> None:
        self.spec, self.endpoint = spec, spec.url
        self._context: ssl.SSLContext | None = None

    async def open(self) -> None:
        if self.spec.tls is not None:
            self._context = ssl_context(self.spec.tls, self.spec.url)
        await self._probe()

    async def dial(self, use: StreamUse = StreamUse.SHORT) -> EngineStream:
        if self.spec.tls is not None and self._context is None:
            raise ConnectionError("the certificates are not loaded")
        async with asyncio.timeout(_CONNECT_TIMEOUT):
            return await self._connect()

    async def _connect(self) -> EngineStream:
        stream = SocketStream(await _connect_tcp(self.spec.host, self.spec.port))
        if self._context is None:
            return stream
        pipe = TlsPipe(stream, self._context, self.spec.host)
        try:
            await pipe.handshake()
        except BaseException:
            pipe.close()
            raise
        return pipe

    async def _probe(self) -> None:
        """Checks that the engine accepts our connection, by sending ``GET /_ping``.

        A handshake alone is not enough: with TLS 1.3, a server rejects the client certificate only after the handshake.
        """
        connected = False
        try:
            async with asyncio.timeout(_CONNECT_TIMEOUT):
                pipe = await self._connect()
                connected = True
                try:
                    await pipe.write(defaults_for(self.spec.url).request("GET", "/_ping", {"Connection": "close"}))
                    response = await pipe.read()
                finally:
                    pipe.close()
        except (OSError, ssl.SSLError, TimeoutError) as error:
            if connected and self._context is not None and isinstance(error, ConnectionError):
                # The TLS alert with the reason may be lost, since the server closes without reading our request.
                raise refused_certificate(self.spec, "it closed the connection after the handshake") from error
            raise explain(self.spec, error) from error
        if b"HTTP request to an HTTPS server" in response:
            raise Unreachable(
                f"The engine at {self.spec.url} requires TLS.",
                hint="Set DOCKER_TLS_VERIFY=1 and DOCKER_CERT_PATH, or use a context with certificates.",
            )
        if not response.startswith(b"HTTP/"):
            raise Unreachable(
                f"The server at {self.spec.url} is not a Docker engine."
                if response
                else f"{self.spec.url} accepts connections and closes them without a response.",
                hint="Check host and port, and whether the engine there requires TLS.",
                original=response[:200].decode(errors="replace"),
            )


async def _connect_tcp(host: str, port: int | None) -> socket.socket:
    """Tries each IP address of ``host``, and returns the first socket that connects. If all fail, raises the last
    ``OSError``.
    """
    loop, failure = asyncio.get_running_loop(), OSError(f"{host} has no address")
    for family, kind, protocol, _, address in await loop.getaddrinfo(host, port, type=socket.SOCK_STREAM):
        try:
            with contextlib.ExitStack() as stack:
                connection = stack.enter_context(socket.socket(family, kind, protocol))
                connection.setblocking(False)
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                # Keepalives, since a machine that vanished would leave an event stream waiting for ever.
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
                for option, seconds in (("TCP_KEEPIDLE", 5), ("TCP_KEEPINTVL", 3), ("TCP_KEEPCNT", 3)):
                    if hasattr(socket, option):
                        connection.setsockopt(socket.IPPROTO_TCP, getattr(socket, option), seconds)
                await loop.sock_connect(connection, address)
                stack.pop_all()
                return connection
        except OSError as error:
            failure = error
    raise failure


#: Where systems keep their CA certificates. The OpenSSL in dnet-tui's self-contained build knows neither place.
_DEBIAN_ROOTS = "/etc/ssl/certs"
_RED_HAT_ROOTS = "/etc/pki/tls/certs/ca-bundle.crt"


def ssl_context(material: TlsMaterial, url: str) -> ssl.SSLContext:
    """Builds the SSL context for an endpoint. Raises ``Unreachable`` if a certificate or key file is unusable."""
    try:
        if material.skip_verify:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
        else:
            context = ssl.create_default_context(cafile=material.ca)
            if material.ca is None:
                trust_system_roots(context)
            # By default, Python requires extensions that certificates made by Docker's own guide lack.
            context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        if material.cert is not None and material.key is not None:
            # Pass an empty password. Otherwise, for an encrypted key, OpenSSL would prompt on top of the UI.
            context.load_cert_chain(material.cert, material.key, password=lambda: b"")
    except (OSError, ssl.SSLError) as error:
        names = ", ".join(str(p) for p in (material.ca, material.cert, material.key) if p is not None)
        raise Unreachable(
            f"The certificates for {url} cannot be used: {_reason(error)}.",
            hint=f"Files: {names}.",
            original=str(error),
        ) from error
    return context


def trust_system_roots(context: ssl.SSLContext) -> None:
    if "SSL_CERT_DIR" not in os.environ and os.path.isdir(_DEBIAN_ROOTS):
        context.load_verify_locations(capath=_DEBIAN_ROOTS)
    if os.path.exists(_RED_HAT_ROOTS):
        context.load_verify_locations(_RED_HAT_ROOTS)


def _reason(error: BaseException) -> str:
    if isinstance(error, ssl.SSLError) and error.reason:
        return error.reason.replace("_", " ").lower()
    if isinstance(error, OSError) and error.strerror:
        return error.strerror.lower()
    return str(error) or type(error).__name__


def refused_certificate(spec: EndpointSpec, reason: str, original: str = "") -> PermissionRefused:
    """Returns the error for an engine that rejects the client certificate, or requires one."""
    has_certificate = spec.tls is not None and spec.tls.cert is not None
    verdict = "rejects the client certificate" if has_certificate else "requires a client certificate"
    return PermissionRefused(
        f"The engine at {spec.url} {verdict}: {reason}.",
        hint="Provide a client certificate (cert.pem and key.pem) issued by the CA that the engine trusts.",
        original=original,
    )


def explain(spec: EndpointSpec, error: BaseException) -> BackendError:
    """Translates a connection failure into an error with a one-sentence message."""
    url, original = spec.url, str(error)
    error = last_address(error)
    if isinstance(error, ssl.SSLCertVerificationError):
        return Unreachable(
            f"The certificate of {url} is not trusted: {error.verify_message or _reason(error)}.",
            hint=f"It must be signed by {spec.tls.ca}." if spec.tls and spec.tls.ca else "No ca.pem was found.",
            original=original,
        )
    if isinstance(error, ssl.SSLError):
        reason = error.reason or ""
        if reason in ("WRONG_VERSION_NUMBER", "HTTP_REQUEST", "RECORD_LAYER_FAILURE", "UNEXPECTED_MESSAGE"):
            return Unreachable(
                f"{url} responds, but not with TLS.",
                hint="Unset DOCKER_TLS_VERIFY, or use the TLS port (2376).",
                original=original,
            )
        if "CERTIFICATE" in reason or "UNKNOWN_CA" in reason:
            return refused_certificate(spec, _reason(error), original)
        return Unreachable(f"TLS with {url} failed: {_reason(error)}.", original=original)
    if isinstance(error, TimeoutError):
        return TimedOut(
            f"{url} does not respond.", hint="Check the address, and any firewalls in between.", original=original
        )
    if isinstance(error, socket.gaierror):
        return Unreachable(f"The host name {spec.host} cannot be resolved.", original=original)
    if isinstance(error, ConnectionRefusedError):
        return Unreachable(
            f"{url} refuses connections.", hint="Does the engine listen there (dockerd -H tcp://…)?", original=original
        )
    if isinstance(error, ConnectionResetError):
        return Unreachable(f"{url} closes the connection immediately.", original=original)
    return Unreachable(f"{url} cannot be reached: {_reason(error)}.", original=original)
