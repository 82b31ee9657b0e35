"""Stand-in transport for an invalid engine address. Opening it raises the error for the UI to display."""

from __future__ import annotations

from backends.errors import BackendError


class FailingTransport:
    """Transport for an invalid endpoint. Opening it raises the stored error, which the UI then displays."""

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
