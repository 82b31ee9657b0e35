"""Placeholder connection for an invalid Docker engine address.

Opening it raises the error about the address, so that the UI displays it like any connection error.
"""

from __future__ import annotations

from backends.errors import BackendError


class FailingTransport:
    """Placeholder connection for an invalid engine address. Opening it raises ``error`` for the UI to display."""

    shared = None

    def __init__(self, endpoint: str, error: BackendError) -> None:
        self._endpoint = endpoint
        self._error = error

    @property
    def endpoint(self) -> str:
        return self._endpoint

    async def open(self) -> str:
        raise self._error

    async def close(self) -> None:
        """Does nothing, since this transport never opens a connection."""
