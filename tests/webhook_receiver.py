"""An HTTP server on loopback that stands in for a webhook."""

from __future__ import annotations

import json
import threading
from dataclasses import dataclass
from email.message import Message
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Self

TOKEN = "s3cr3tT0kenOfTheWebhook"


@dataclass(frozen=True)
class Post:
    path: str
    headers: Message
    body: bytes

    @property
    def text(self) -> str:
        return json.loads(self.body)["text"]


class Receiver:
    """Accepts each request, once the ``responses`` (status, headers, body) are used up."""

    def __init__(self) -> None:
        self.accepted: list[Post] = []
        self.responses: list[tuple[int, dict[str, str], bytes]] = []
        self.requests = self.port = 0
        self._server: HTTPServer | None = None

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}/services/{TOKEN}"

    @property
    def titles(self) -> list[str]:
        """Such as ``CRITICAL: web``, for Slack's format."""
        return [post.text.partition(" (")[0].replace("`", "") for post in self.accepted]

    def start(self) -> None:
        receiver = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                post = Post(self.path, self.headers, self.rfile.read(int(self.headers["Content-Length"] or 0)))
                status, headers, body = receiver.responses.pop(0) if receiver.responses else (200, {}, b"ok")
                receiver.requests += 1
                receiver.accepted += [post] * (status == 200)
                self.send_response(status)
                for name, value in {**headers, "Content-Length": str(len(body))}.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(body)

            def do_GET(self) -> None:
                self.do_POST()

            def log_message(self, *_: object) -> None:
                pass

        self._server = HTTPServer(("127.0.0.1", self.port), Handler)
        self.port = self._server.server_port
        threading.Thread(target=self._server.serve_forever, args=(0.01,), daemon=True).start()

    def stop(self) -> None:
        if self._server is not None:
            self._server.shutdown()
            self._server.server_close()
            self._server = None

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
