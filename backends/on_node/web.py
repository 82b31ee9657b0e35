"""Sends one HTTP request from a network namespace, and watches where a reverse proxy forwards it."""

import calendar
import re
import select
import socket
import struct
import threading
import time
from collections.abc import Callable
from typing import Any

from backends.on_node.files import read, read_in_container
from backends.on_node.namespaces import PROCESSES
from backends.on_node.procfs import socket_rows
from backends.on_node.server import reason, write_part
from backends.on_node.tables import parse_endpoint

#: Maximum bytes read from a response's headers and from its body.
_MAX_HEAD, _MAX_BODY = 64 << 10, 256 << 10
#: Maximum seconds spent reading a body that keeps arriving, and seconds without data after which it counts as stalled.
_BODY_SECONDS, _STALL_SECONDS = 0.5, 2.0
_CA_BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
)
_PEM = re.compile(r"-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----")
_STATUS = re.compile(rb"HTTP/1\.[01] ([1-9][0-9][0-9])\b")
_COMMON_NAME, _ORGANIZATION, _ALT_NAMES = b"\x55\x04\x03", b"\x55\x04\x0a", b"\x55\x1d\x11"
_ETH_P_ALL, _IPV4, _IPV6 = 3, 0x0800, 0x86DD
_SOL_PACKET, _PACKET_STATISTICS = 263, 6
_SYN, _RST, _ACK = 2, 4, 16
#: Events that stop the running ``watch`` calls, by marker and container.
_WATCHES = {}  # type: dict[tuple[str, str], threading.Event]


def get(request: "dict[str, Any]") -> "dict[str, Any]":
    """Sends one HTTP GET request, with a timeout of ``request["limit"]`` seconds. Returns ``web.WebResponse`` fields.

    If the server's certificate is invalid, the request is sent only if ``request["insecure"]`` is set. If
    ``request["handshake_only"]`` is set, only the TLS handshake is performed.
    """
    if not re.fullmatch("[!-~]+", request["target"] + request["authority"] + request["marker"]):
        raise ValueError("the request has a space or control character")
    started = time.monotonic()
    end, result = started + request["limit"], {"failed": "connect"}  # type: float, dict[str, Any]
    sockets = []  # type: list[socket.socket]

    def connect() -> socket.socket:
        sockets.append(socket.socket(socket.AF_INET6 if ":" in request["address"] else socket.AF_INET))
        sockets[-1].settimeout(max(0.01, end - time.monotonic()))
        sockets[-1].connect((request["address"], request["port"]))
        sockets[-1].settimeout(max(0.01, end - time.monotonic()))
        result["failed"] = "tls" if request["tls"] else "response"
        return sockets[-1]

    try:
        if request["tls"]:
            sockets.append(_handshake(connect, request, result))
            certificate = result["certificate"]
            is_valid = certificate["chain"] == "trusted" and certificate["covers"]
            if request.get("handshake_only") or not (is_valid or request["insecure"]):
                return dict(result, failed="certificate")
            result["failed"] = "response"
        else:
            connect()
        head = "GET %(target)s HTTP/1.1\r\nHost: %(authority)s\r\nUser-Agent: dnet-tui (%(marker)s)\r\n" % request
        sockets[-1].sendall((head + "Accept: */*\r\nConnection: close\r\n\r\n").encode())
        headers, body = _read_head(sockets[-1], end, result)
        result.update(failed="body", ms=round((time.monotonic() - started) * 1000, 2))
        _read_body(sockets[-1], headers, body, result)
        result["failed"] = ""
    except socket.timeout:
        result["error"] = "timed out"
    except OSError as error:
        tls_reason = getattr(error, "reason", None)
        result["error"] = tls_reason.lower().replace("_", " ") if tls_reason else reason(error).lower()
    finally:
        for sock in sockets:
            sock.close()
    return result


def _handshake(connect: "Callable[[], socket.socket]", request: "dict[str, Any]", result: "dict[str, Any]") -> Any:
    """Opens a TLS connection and returns the socket. Stores details of the server's certificate in ``result``.

    If verification fails, connects again without verification, so that the certificate can still be read.
    """
    import ssl  # some builds of Python lack it

    def shake(authorities: str) -> Any:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        if request.get("watched") and ssl.HAS_ALPN:
            context.set_alpn_protocols(["http/1.1", _hello_marker(request)])
        if authorities:
            context.load_verify_locations(cadata=authorities)
        else:
            context.verify_mode = ssl.CERT_NONE
        is_address = re.fullmatch(r"[0-9.]+|.*:.*", request["host"])
        return context.wrap_socket(connect(), server_hostname=None if is_address else request["host"])

    authorities = _authorities(request["at"])
    chain = "trusted" if authorities else ""
    try:
        sock = shake(authorities)
    except ssl.SSLError as error:
        if error.reason != "CERTIFICATE_VERIFY_FAILED":
            raise
        chain, sock = getattr(error, "verify_message", "") or "not trusted", shake("")
    try:
        certificate = parse_certificate(sock.getpeercert(True))
    except (ValueError, IndexError, TypeError):
        sock.close()
        raise OSError("its certificate cannot be decoded") from None
    host = request["host"]
    covers = host in certificate["names"] or "*." + host.partition(".")[2] in certificate["names"]
    result["certificate"] = dict(
        certificate, names=certificate["names"][:20], chain=chain, covers=covers, now=time.time()
    )
    return sock


def _hello_marker(request: "dict[str, Any]") -> str:
    """Returns a made-up ALPN protocol name, by which a packet capture can recognize our TLS handshake.

    The capture recognizes our plain HTTP request by the unique string ``request["marker"]``. The ALPN name contains
    that string reversed, so that the handshake is not mistaken for the HTTP request.
    """
    return "dnet-tui/" + str(request["marker"])[::-1]


def _authorities(container: str) -> str:
    """Returns the trusted CA certificates (PEM) of a container, or of the node if ``container`` is empty.

    Returns an empty string if there is no CA bundle.
    """
    root = "/proc/%d/root" % (PROCESSES.of(container)[0] if container else 1)
    bundles = ("\n".join(_PEM.findall(read_in_container(root, path, 4 << 20)[0])) for path in _CA_BUNDLES)
    return next(filter(None, bundles), "")


def _elements(data: bytes) -> "list[tuple[int, bytes]]":
    """Splits DER into (tag, content) pairs."""
    elements, at = [], 0
    while at < len(data):
        tag, size, at = data[at], data[at + 1], at + 2
        if size > 127:
            size, at = int.from_bytes(data[at : at + size - 128], "big"), at + size - 128
        elements.append((tag, data[at : at + size]))
        at += size
    return elements


def parse_certificate(der: bytes) -> "dict[str, Any]":
    """Returns the subject, issuer, alternative names and validity period of an X.509 certificate.

    It is parsed by hand because the ``ssl`` module decodes only certificates that it has verified.
    """
    fields = _elements(_elements(_elements(der)[0][1])[0][1])
    issuer, validity, subject = [content for tag, content in fields if tag == 0x30][1:4]
    dates = []
    for tag, text in _elements(validity):
        digits = ("" if tag == 0x18 else "20" if text < b"50" else "19") + text.decode()
        dates.append(calendar.timegm((int(digits[:4]),) + tuple(int(digits[at : at + 2]) for at in range(4, 14, 2))))
    names = []
    for extensions in [content for tag, content in fields if tag == 0xA3]:
        for parts in [_elements(one) for _, one in _elements(_elements(extensions)[0][1])]:
            for tag, name in _elements(_elements(parts[-1][1])[0][1]) if parts[0][1] == _ALT_NAMES else ():
                if tag == 0x82:
                    names.append(name.decode("ascii", "replace").lower()[:255])
                elif tag == 0x87:
                    names.append(socket.inet_ntop(socket.AF_INET if len(name) == 4 else socket.AF_INET6, name))
    return {"subject": _name(subject), "issuer": _name(issuer), "names": names, "starts": dates[0], "ends": dates[1]}


def _name(der: bytes) -> str:
    pairs = [_elements(pair) for _, group in _elements(der) for _, pair in _elements(group)]
    values = {pair[0][1]: pair[1][1] for pair in pairs}
    return values.get(_COMMON_NAME, values.get(_ORGANIZATION, b"")).decode("utf-8", "replace")[:100]


def _receive(sock: socket.socket, end: float) -> bytes:
    if time.monotonic() >= end:
        raise socket.timeout
    sock.settimeout(max(0.001, end - time.monotonic()))
    return sock.recv(1 << 16)


def _read_head(sock: socket.socket, end: float, result: "dict[str, Any]") -> "tuple[dict[str, str], bytes]":
    """Reads an HTTP response's headers, skipping any 1xx responses. Returns them and the body bytes received so far."""
    data = b""
    while True:
        status, parts = _STATUS.match(data), re.split(rb"\r?\n\r?\n", data, maxsplit=1)
        if status and len(parts) == 2:
            if int(status.group(1)) >= 200:
                break
            data = parts[1]
            continue
        if len(data) > _MAX_HEAD or not (status or b"HTTP/1.".startswith(data[:7])):
            raise OSError("the response is not HTTP")
        more = _receive(sock, end)
        if not more:
            raise OSError("the connection was closed without a response")
        data += more
    lines = [line.partition(":") for line in parts[0].decode("latin-1").split("\n")[1:]]
    headers = {name.lower(): value.strip() for name, _, value in lines}
    result.update(status=int(status.group(1)), location=headers.get("location", "")[:2000])
    result["sets_cookie"] = "set-cookie" in headers
    return headers, parts[1]


def _read_body(sock: socket.socket, headers: "dict[str, str]", body: bytes, result: "dict[str, Any]") -> None:
    """Reads enough of an HTTP response's body to show that large packets arrive.

    The number of bytes read is stored in ``result``. The content is discarded.
    """
    length, chunked = headers.get("content-length", ""), "chunked" in headers.get("transfer-encoding", "")
    size = min(int(length), _MAX_BODY) if re.fullmatch("[0-9]{1,18}", length) else None
    if result["status"] in (204, 304) or "event-stream" in headers.get("content-type", ""):
        size = 0
    enough = time.monotonic() + _BODY_SECONDS
    while True:
        result.update(received=len(body), go_not_found=body == b"404 page not found\n")
        complete = len(body) >= (_MAX_BODY if size is None else size) or (chunked and body.endswith(b"0\r\n\r\n"))
        if complete or time.monotonic() > enough:
            return
        more = _receive(sock, time.monotonic() + _STALL_SECONDS)
        if not more and size is not None:
            raise OSError("the connection was closed")
        if not more:
            return
        body += more


def watch(request: "dict[str, Any]") -> "dict[str, Any]":
    """Captures a reverse proxy's TCP traffic, to see whether a test request arrives and where it is forwarded to.

    The request is recognized by a unique string in its ``User-Agent`` header. This works even if the proxy reuses a
    connection.

    The capture runs until the backend responds, ``_unwatch`` is called or time runs out. Returns the fields of
    ``web.Forwarding``.
    """
    marker, end = request["marker"].encode(), time.monotonic() + request["limit"]
    result, dials = {}, {}  # type: dict[str, Any], dict[tuple[str, int, int], str]
    flow = None  # type: tuple[str, int, int] | None
    client = None  # type: tuple[str, int, int] | None
    hello = _hello_marker(request).encode()
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(_ETH_P_ALL)) as sock:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 << 20)
        stop = _WATCHES[request["marker"], request["at"]] = threading.Event()
        try:
            earlier = _connecting()
            write_part(request)
            while time.monotonic() < end and "status" not in result:
                is_stopped = stop.is_set()
                if is_stopped:
                    end = min(end, time.monotonic() + 0.2)  # for the packets that are queued
                if not select.select([sock], [], [], 0 if is_stopped else 0.02)[0]:
                    if is_stopped:
                        _, dropped = struct.unpack("II", sock.getsockopt(_SOL_PACKET, _PACKET_STATISTICS, 8))
                        result["missed"] = not (dropped or "received" in result)
                        break
                    continue
                data, sender = sock.recvfrom(4096)
                outgoing = sender[2] == socket.PACKET_OUTGOING
                peer, flags, payload = _segment(data, sender[1], outgoing)
                if marker in payload or hello in payload:
                    result["received"] = True
                if outgoing and flags & (_SYN | _ACK) == _SYN and len(dials) < 1000:
                    dials.setdefault(peer, "timed out")
                elif not outgoing and flags & (_SYN | _RST) and dials.get(peer) == "timed out":
                    dials[peer] = "refused" if flags & _RST else "open"
                elif not outgoing and flow is None and marker in payload:
                    client = peer  # a response may quote the request
                elif outgoing and marker in payload and peer != client:
                    flow = peer
                    result.update(address=peer[0], port=peer[1])
                elif not outgoing and peer == flow:
                    status = _STATUS.match(payload)
                    if status and int(status.group(1)) >= 200:
                        result["status"] = int(status.group(1))
        finally:
            del _WATCHES[request["marker"], request["at"]]
    # No packet is seen if ARP fails, or if the container's own firewall drops it.
    for peer in _connecting() - earlier:
        dials.setdefault(peer, "timed out")
    distinct = sorted({(peer[0], peer[1], outcome) for peer, outcome in dials.items()})
    return dict(result, dials=[{"host": host, "port": port, "result": outcome} for host, port, outcome in distinct])


def _connecting() -> "set[tuple[str, int, int]]":
    """Returns (remote address, remote port, local port) for each socket that waits for the reply to its SYN."""
    rows = (row for table in ("tcp", "tcp6") for row in socket_rows(read("/proc/thread-self/net/" + table)))
    return {
        parse_endpoint(remote) + parse_endpoint(local)[1:] for local, remote, state, _ in rows if int(state, 16) == 2
    }


def _segment(data: bytes, protocol: int, outgoing: bool) -> "tuple[tuple[str, int, int], int, bytes]":
    """Parses a TCP packet into (connection, TCP flags, payload).

    The connection is given as (remote address, remote port, local port).
    """
    if protocol == _IPV4 and len(data) >= 40 and data[9] == socket.IPPROTO_TCP:
        address, tcp = socket.inet_ntoa(data[16:20] if outgoing else data[12:16]), data[(data[0] & 15) * 4 :]
    elif protocol == _IPV6 and len(data) >= 60 and data[6] == socket.IPPROTO_TCP:
        address, tcp = socket.inet_ntop(socket.AF_INET6, data[24:40] if outgoing else data[8:24]), data[40:]
    else:
        address, tcp = "", b""
    if len(tcp) < 20:
        return ("", 0, 0), 0, b""
    source, target = struct.unpack_from("!HH", tcp)
    return (address, target, source) if outgoing else (address, source, target), tcp[13], tcp[(tcp[12] >> 4) * 4 :]


def _unwatch(request: "dict[str, Any]") -> "dict[str, Any]":
    for (marker, _), stop in list(_WATCHES.items()):
        if marker == request["marker"]:
            stop.set()
    return {}


HANDLERS: "dict[str, Callable[[dict[str, Any]], dict[str, Any]]]" = {
    "http_get": get,
    "http_watch": watch,
    "http_unwatch": _unwatch,
}
