"""A transport that reports why there is no engine."""

from __future__ import annotations

from backends.errors import BackendError


class FailingTransport:
    """A transport for an invalid endpoint; its error is shown in place of an engine."""

    shared = None

    def __init__(self, endpoint: str, error: BackendError) -> None:
        self._endpoint = endpoint
        self._error = error

    @property
    def endpoint(self) -> str:
        """The requested endpoint."""
        return self._endpoint

    async def open(self) -> str:
        """Raises the stored error."""
        raise self._error

    async def close(self) -> None:
        """Does nothing."""
