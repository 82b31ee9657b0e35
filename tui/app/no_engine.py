"""Placeholder connection for an invalid Docker engine address.

Opening it raises the error about the address, so that the UI displays it like any connection error.
"""

from __future__ import annotations

from backends.model.api import EngineStream, NodeLink, StreamUse
from backends.util.errors import BackendError


class FailingTransport(NodeLink):
    """Placeholder connection for an invalid engine address.

    Opening it raises the exception that was passed to the constructor. The UI then displays that exception.
    """

    def __init__(self, endpoint: str, error: BackendError) -> None:
        self.endpoint = endpoint
        self._error = error

    async def open(self) -> None:
        raise self._error

    async def dial(self, use: StreamUse = StreamUse.SHORT) -> EngineStream:
        raise self._error
