"""A script that dnet-tui runs on a remote machine to test TCP and UDP ports.

It needs neither root nor Docker, so it also works on a machine that has not joined the swarm yet.
"""

import contextlib
import errno
import select
import socket
import time
from collections.abc import Callable
from typing import Any

from backends.on_node.server import in_parallel, reason, serve, write_part

#: Seconds without a request before exiting.
SILENCE = 120
_RESULTS = {errno.ECONNREFUSED: "refused", errno.ETIMEDOUT: "timed out"}
#: Seconds to wait for the acknowledgement of a FIN, and the TCP states that wait for it.
_CLOSE_TIMEOUT, _UNACKNOWLEDGED = 1.0, (4, 9, 11)
#: Asks for the name servers of the root, without recursion. DNS servers ignore empty datagrams.
_DNS_QUERY = b"dn\0\0\0\1\0\0\0\0\0\0\0\0\2\0\1"
#: Seconds to wait for a server that rejects the client to close the connection.
_GREETING_TIMEOUT = 0.05
_listeners = []  # type: list[socket.socket]


def connect(request: "dict[str, Any]") -> "dict[str, Any]":
    """Tests each (host, port) in ``request["to"]``. Returns the fields of ``responses.ConnectResults``.

    A UDP port is ``open`` if a datagram gets a reply. A timeout is normal for UDP and is inconclusive.
    """
    kind = socket.SOCK_DGRAM if request.get("protocol") == "udp" else socket.SOCK_STREAM

    def attempt(to: "tuple[str, int]") -> "dict[str, Any]":
        response = {"host": to[0], "port": to[1]}  # type: dict[str, Any]
        try:
            addresses = socket.getaddrinfo(to[0], to[1], 0, kind)
        except OSError as error:
            return dict(response, result=reason(error))
        for family, _kind, _protocol, _name, address in addresses:
            response.update(
                connect_once(family, kind, address, request["limit"], confirm=request.get("confirm", False))
            )
            if response["result"] == "open":
                break
        return response

    return {"connected": in_parallel(attempt, request["to"])}


def connect_once(
    family: int, kind: int, address: Any, limit: float, source_port: int = 0, *, confirm: bool = False
) -> "dict[str, Any]":
    """Makes one TCP or UDP connection attempt. Returns a dict with the ``result``, such as ``open``, and the time in
    ``ms``.

    ``limit`` is the timeout in seconds. With ``confirm=True``, also tests whether TCP packets still get through after
    the handshake.
    """
    started, response = time.monotonic(), {"result": "open"}  # type: float, dict[str, Any]
    try:
        with socket.socket(family, kind) as sock:
            sock.settimeout(limit)
            if source_port:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, kind == socket.SOCK_STREAM)
                sock.bind(("", source_port))
            sock.connect(address)
            if kind == socket.SOCK_DGRAM:
                sock.send(_DNS_QUERY if address[1] == 53 else b"")
                sock.recv(1)
            elif confirm:
                response["ms"] = round((time.monotonic() - started) * 1000, 2)
                response.update(size=_packet_size(sock), closed=_is_closed(sock), stalled=_stalls(sock))
    except socket.timeout:
        response["result"] = "timed out"
    except OSError as error:
        response["result"] = _RESULTS.get(error.errno or 0) or reason(error)
    return dict({"ms": round((time.monotonic() - started) * 1000, 2)}, **response)


def _is_closed(sock: socket.socket) -> bool:
    """Returns whether the server closes a new connection immediately, before any data has been exchanged."""
    try:
        return bool(select.select([sock], [], [], _GREETING_TIMEOUT)[0]) and not sock.recv(1, socket.MSG_PEEK)
    except OSError:
        return True


def _stalls(sock: socket.socket) -> bool:
    """Sends a FIN, and returns True if the peer does not acknowledge it in time.

    This tests whether packets get through after the handshake, without sending any data to the application.
    """
    with contextlib.suppress(OSError):  # the peer may have reset it
        sock.shutdown(socket.SHUT_WR)
    end = time.monotonic() + _CLOSE_TIMEOUT
    while sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0] in _UNACKNOWLEDGED:
        if time.monotonic() > end:
            return True
        time.sleep(0.01)
    return False


def _packet_size(sock: socket.socket) -> int:
    """Returns the size of a full IP packet on a TCP connection: the negotiated MSS plus the IP and TCP headers."""
    timestamps = sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 8)[5] & 1
    headers = (40 if sock.family == socket.AF_INET else 60) + 12 * timestamps
    return sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG) + headers


def mark(request: "dict[str, Any]") -> "dict[str, Any]":
    """Sends one test packet for each (host, port, text) in ``request["to"]``.

    The text is the payload, and must start with ``dnet``. The packet is UDP, or ESP (IPsec) if the port is 0.

    Returns ``{"problems": [...]}`` with one error message per packet. The message is empty if the packet was sent.
    """
    problems = []
    for host, port, text in request["to"]:
        esp = None if port else socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ESP)
        try:
            family, kind, _protocol, _name, address = socket.getaddrinfo(host, port, 0, socket.SOCK_DGRAM)[0]
            with esp or socket.socket(family, kind) as sock:
                sock.sendto(text.encode(), address)
            problems.append("")
        except OSError as error:
            problems.append(reason(error))
    return {"problems": problems}


def _bind(sockets: "list[socket.socket]", kind: int, ports: "list[int]") -> "dict[int, str]":
    """Opens a listening socket on each port, and appends the new sockets to the list ``sockets``.

    Returns an error message for each port that could not be bound.
    """
    problems = {}
    for port in ports:
        try:
            sock = socket.socket(socket.AF_INET6, kind)
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        except OSError:
            sock = socket.socket(socket.AF_INET, kind)
        try:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, kind == socket.SOCK_STREAM)
            sock.bind(("", port))
            if kind == socket.SOCK_STREAM:
                sock.listen(128)  # the kernel completes the handshakes; nothing has to accept them
            sockets.append(sock)
        except OSError as error:
            sock.close()
            problems[port] = reason(error)
    return problems


def listen(request: "dict[str, Any]") -> "dict[str, Any]":
    """Listens on the TCP ports in ``request["ports"]``, after closing the listeners from the previous call."""
    while _listeners:
        _listeners.pop().close()
    return {"problems": _bind(_listeners, socket.SOCK_STREAM, request["ports"])}


def receive(request: "dict[str, Any]") -> "dict[str, Any]":
    """Waits for the UDP test packets that another node sends with ``mark()``. Returns ``responses.SniffResult`` fields.

    Uses a raw socket if permitted, because that works even if Docker has already bound a port. Otherwise it binds each
    port, which fails if the port is in use.
    """
    sockets, problems, texts = [], {}, set()  # type: list[socket.socket], dict[int, str], set[str]
    try:
        sockets.append(socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_UDP))
        with contextlib.suppress(OSError):
            sockets.append(socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_UDP))
    except OSError:
        problems = _bind(sockets, socket.SOCK_DGRAM, request["ports"])
    try:
        write_part(request)
        end = time.monotonic() + request["limit"]
        while sockets and len(texts) < request["marks"] and time.monotonic() < end:
            for sock in select.select(sockets, [], [], max(0.0, end - time.monotonic()))[0]:
                data = sock.recv(2048)
                if sock.type == socket.SOCK_RAW:
                    udp = data[(data[0] & 15) * 4 :] if sock.family == socket.AF_INET else data
                    data = udp[8:] if int.from_bytes(udp[2:4], "big") in request["ports"] else b""
                if data.startswith(request["marker"].encode()):
                    texts.add(data[:200].decode("ascii", "replace"))
    finally:
        for sock in sockets:
            sock.close()
    return {"packets": [["passed", "", "", text, 1] for text in texts], "problems": problems}


HANDLERS: "dict[str, Callable[[dict[str, Any]], dict[str, Any]]]" = {
    "connect": connect,
    "mark": mark,
    "listen": listen,
    "sniff": receive,
}


def main() -> None:
    serve(lambda request: HANDLERS[request["do"]](request), SILENCE)
