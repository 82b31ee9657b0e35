"""Sends TLS handshakes and HTTP requests from a network namespace."""

from collections.abc import Callable
from typing import Any

HANDLERS: "dict[str, Callable[[dict[str, Any]], dict[str, Any]]]" = {}
