"""Main program of a temporary swarm task that diagnoses a node to which dnet-tui cannot connect.

The program starts a privileged container on the node, and prints the container's output. dnet-tui then reads that
output from the task's log.

The command-line arguments describe the container to run. Joined together, they are compressed JSON in Base64.

Each printed line has a serial number and up to ``_CHUNK`` bytes of output in Base64. The limit is needed because Docker
splits longer log lines.
"""

import base64
import contextlib
import itertools
import json
import signal
import socket
import sys
import zlib
from typing import Any

_CHUNK = 8192
_ENDINGS = (signal.SIGTERM, signal.SIGALRM)


class DockerSocket:
    """A minimal client for the node's Docker API. It uses HTTP/1.0, so a response ends when the connection closes."""

    def __init__(self, path: str) -> None:
        self._path = path

    def open(self, method: str, url: str, body: bytes = b"", kind: str = "json") -> Any:
        """Sends an HTTP request, and returns the connection as a file from which to read the response body.

        ``kind`` completes the request's content type, as in ``application/json``. Raises ``OSError`` if the request
        fails or the status is not 2xx.
        """
        with socket.socket(socket.AF_UNIX) as sock:
            sock.settimeout(60)
            sock.connect(self._path)
            file = sock.makefile("rwb")
        head = "%s %s HTTP/1.0\r\nContent-Type: application/%s\r\nContent-Length: %d\r\n\r\n"
        file.write((head % (method, url, kind, len(body))).encode() + body)
        file.flush()
        status = file.readline()
        while file.readline().strip():
            pass
        if status[9:10] != b"2":
            with file:
                raise OSError("the engine responded: %s" % " ".join(file.read(300).decode("ascii", "replace").split()))
        return file

    def call(self, method: str, url: str, body: bytes = b"", kind: str = "json") -> Any:
        """Sends a Docker API request, and returns the last line of the response, parsed as JSON.

        Raises ``OSError`` if the request fails.
        """
        with self.open(method, url, body, kind) as file:
            return json.loads((file.read().decode().strip() or "{}").splitlines()[-1])

    def remove(self, url: str) -> None:
        with contextlib.suppress(OSError):
            self.call("DELETE", url + "?force=1")


def _start(engine: DockerSocket, job: "dict[str, Any]") -> Any:
    """Imports an image and starts a container from it. Returns a file attached to the container's stdin and output.

    ``job`` holds the image as a Base64 tar archive, and the container's name and settings. The steps are the same as in
    ``backends.nodes.probe.helper.run``.
    """
    url = "/images/create?fromSrc=-&changes=LABEL+%s%%3D1" % job["label"]
    imported = engine.call("POST", url, base64.b64decode(job["image"]), "x-tar")
    image = imported.get("status", "")
    if not image.startswith("sha256:"):
        raise OSError("the engine did not import the helper container's image: %s" % imported.get("error"))
    try:
        spec = json.dumps(dict(job["spec"], Image=image)).encode()
        engine.call("POST", "/containers/create?name=" + job["name"], spec)
    finally:
        engine.remove("/images/" + image)
    streams = engine.open("POST", "/containers/%s/attach?stream=1&stdin=1&stdout=1&stderr=1" % job["name"])
    engine.call("POST", "/containers/%s/start" % job["name"])
    return streams


def _copy(streams: Any) -> None:
    numbers = itertools.count()
    for header in iter(lambda: streams.read(8), b""):
        data = streams.read(int.from_bytes(header[4:], "big"))
        for at in range(0, len(data), _CHUNK):
            print(next(numbers), base64.b64encode(data[at : at + _CHUNK]).decode(), flush=True)


def main() -> None:
    # A running container exits when this process does, but one that was only created would stay behind. So signals
    # are blocked until the container has started.
    signal.pthread_sigmask(signal.SIG_BLOCK, _ENDINGS)
    for number in _ENDINGS:
        signal.signal(number, lambda *_: sys.exit("time limit reached"))
    job = json.loads(zlib.decompress(base64.b64decode("".join(sys.argv[1:]))).decode())
    signal.alarm(job["seconds"])
    engine = DockerSocket(job["socket"])
    try:
        streams = _start(engine, job)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, _ENDINGS)
        streams.write(job["input"].encode())
        streams.flush()
        _copy(streams)
    except OSError as error:
        sys.exit(str(error))
    finally:
        signal.pthread_sigmask(signal.SIG_BLOCK, _ENDINGS)
        engine.remove("/containers/" + job["name"])


if __name__ == "__main__":
    main()
