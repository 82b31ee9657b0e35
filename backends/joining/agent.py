"""Script that tests whether the swarm's TCP and UDP ports are reachable, before a machine joins.

This file is sent to the machine as is, so it may use only the standard library of Python 3.6. Each input line is a JSON
request. Each output line is a response with the same ``id``. The script exits at end of input or when idle.
"""

import json
import os
import select
import socket
import sys
import threading
import time
from typing import Any, Dict, List, Set, Tuple

#: Seconds without a request before the agent exits.
IDLE = 120.0
_lock = threading.Lock()


class Agent:
    """Handles port test requests: listens on ports, connects to other hosts and records incoming test datagrams."""

    def __init__(self) -> None:
        self.datagrams: Set[Tuple[int, str]] = set()
        self.nonce = b""
        self.listening: List[socket.socket] = []

    def listen(self, request: Dict[str, Any]) -> Dict[str, Any]:
        """Listens on the requested TCP and UDP ports; returns ``ok`` or an error message for each."""
        self.nonce = str(request["nonce"]).encode()
        tcp = {str(port): self._tcp(int(port)) for port in request.get("tcp", [])}
        udp = self._udp([int(port) for port in request.get("udp", [])])
        return {"tcp": tcp, "udp": udp}

    def _tcp(self, port: int) -> str:
        sock = None
        try:
            try:
                sock = socket.socket(socket.AF_INET6, socket.SOCK_STREAM)
                sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
            except OSError:
                sock = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            sock.bind(("", port))
            sock.listen(16)
        except OSError as error:
            if sock is not None:
                sock.close()
            return error.strerror or str(error)
        self.listening.append(sock)
        _spawn(self._accept, sock)
        return "ok"

    def _accept(self, server: socket.socket) -> None:
        while True:
            client, _source = server.accept()
            try:
                client.settimeout(3)
                client.sendall(self.nonce)
            except OSError:
                pass
            client.close()

    def _udp(self, ports: List[int]) -> Dict[str, str]:
        """Listens for datagrams on UDP ``ports``. Returns ``ok`` or an error message for each port.

        Uses a raw socket if permitted, because that works even if Docker has already bound a port. Otherwise it binds
        each port, which fails if the port is in use.
        """
        raw = False
        for family in (socket.AF_INET, socket.AF_INET6):
            try:
                sock = socket.socket(family, socket.SOCK_RAW, socket.IPPROTO_UDP)
            except OSError:
                continue
            _spawn(self._receive_raw, sock, family, set(ports))
            raw = raw or family == socket.AF_INET
        if raw:
            return {str(port): "ok" for port in ports}
        return {str(port): self._bind_udp(port) for port in ports}

    def _bind_udp(self, port: int) -> str:
        sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        try:
            sock.bind(("", port))
        except OSError as error:
            sock.close()
            return error.strerror or str(error)
        self.listening.append(sock)
        _spawn(self._receive, sock, port)
        return "ok"

    def _receive_raw(self, sock: socket.socket, family: int, ports: Set[int]) -> None:
        while True:
            data = sock.recv(2048)
            if family == socket.AF_INET:
                data = data[(data[0] & 15) * 4 :]
            if len(data) < 8:
                continue
            port = data[2] * 256 + data[3]
            if port in ports:
                self._record(port, data[8:])

    def _receive(self, sock: socket.socket, port: int) -> None:
        while True:
            self._record(port, sock.recv(2048))

    def _record(self, port: int, data: bytes) -> None:
        if self.nonce and data.startswith(self.nonce):
            self.datagrams.add((port, data[:200].decode("ascii", "replace")))

    def connect(self, request: Dict[str, Any]) -> Dict[str, Any]:
        """Tests whether each (host, port) in ``request["to"]`` accepts a TCP connection.

        Returns ``{"results": [[host, port, result], ...]}``. A result is ``open``, ``ours``, ``refused``, ``timed out``
        or an error message. ``ours`` means that the port is open, and that the listener is the copy of this script on
        that host.
        """
        results: List[List[Any]] = []

        def attempt(host: str, port: int) -> None:
            results.append([host, port, self._connect(host, port, float(request.get("limit", 3)))])

        _run_parallel(attempt, request["to"])
        return {"results": results}

    def _connect(self, host: str, port: int, limit: float) -> str:
        try:
            sock = socket.create_connection((host, port), limit)
        except socket.timeout:
            return "timed out"
        except ConnectionRefusedError:
            return "refused"
        except OSError as error:
            return error.strerror or str(error)
        try:
            sock.settimeout(0.7)
            return "ours" if self.nonce and self.nonce in sock.recv(256) else "open"
        except OSError:
            return "open"
        finally:
            sock.close()

    def send(self, request: Dict[str, Any]) -> Dict[str, Any]:
        """Sends ``request["text"]`` by UDP to each (host, port) in ``request["to"]``.

        Sends it three times, because packets can get lost. Reports ``[host, port, result]`` for each destination. The
        result is an error message, or ``ok`` if the text was sent. ``ok`` does not mean that it arrived.
        """
        text = str(request["text"]).encode()
        results: List[List[Any]] = []
        for host, port in request["to"]:
            result = "ok"
            for _ in range(3):
                try:
                    family, kind, proto, _name, address = socket.getaddrinfo(host, port, 0, socket.SOCK_DGRAM)[0]
                    sock = socket.socket(family, kind, proto)
                    sock.sendto(text, address)
                    sock.close()
                except OSError as error:
                    result = error.strerror or str(error)
            results.append([host, port, result])
        return {"results": results}

    def received(self, request: Dict[str, Any]) -> Dict[str, Any]:
        """Returns the UDP test packets received so far, as ``{"datagrams": [(port, text), ...]}``.

        Only packets that start with the nonce passed to ``listen`` are included.
        """
        return {"datagrams": sorted(self.datagrams)}

    def stop(self, request: Dict[str, Any]) -> Dict[str, Any]:
        """Stops listening on the ports under test, because Docker needs them when the host joins the swarm."""
        for sock in self.listening:
            try:
                sock.shutdown(socket.SHUT_RDWR)  # otherwise a thread blocked in accept keeps the port
            except OSError:
                pass
            sock.close()
        self.listening = []
        return {}

    def handle(self, line: str) -> None:
        """Handles one JSON request and writes the JSON response to stdout.

        The request's ``do`` field names the method to call, such as ``listen`` or ``connect``.
        """
        request = json.loads(line)
        handler = {
            "listen": self.listen,
            "connect": self.connect,
            "send": self.send,
            "received": self.received,
            "stop": self.stop,
        }[request["do"]]
        try:
            response = handler(request)
        except Exception as error:
            response = {"problem": "%s: %s" % (type(error).__name__, error)}
        response["id"] = request["id"]
        with _lock:
            sys.stdout.write(json.dumps(response) + "\n")
            sys.stdout.flush()


def _spawn(function: Any, *arguments: Any) -> None:
    def run() -> None:
        try:
            function(*arguments)
        except OSError:
            pass

    thread = threading.Thread(target=run)
    thread.daemon = True
    thread.start()


def _run_parallel(function: Any, pairs: Any) -> None:
    threads = [threading.Thread(target=function, args=tuple(pair)) for pair in pairs]
    for thread in threads:
        thread.daemon = True
        thread.start()
    for thread in threads:
        thread.join()


def main() -> None:
    """Handles requests from stdin until EOF, or until none has arrived for ``IDLE`` seconds."""
    agent, rest, last = Agent(), b"", time.time()
    while time.time() - last < IDLE:
        ready, _, _ = select.select([0], [], [], 5)
        if not ready:
            continue
        data = os.read(0, 65536)
        if not data:
            break
        last = time.time()
        lines = (rest + data).split(b"\n")
        rest = lines.pop()
        for line in lines:
            if line.strip():
                _spawn(agent.handle, line.decode())
    os._exit(0)


if __name__ == "__main__":
    main()
