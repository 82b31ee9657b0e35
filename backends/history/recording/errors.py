"""Exceptions raised when reading or writing a recording of a cluster's history."""

from __future__ import annotations

from backends.util.errors import BackendError


class RecordingError(BackendError):
    """A recording cannot be read or written."""


class DamagedRecording(RecordingError):
    """The file is not a recording, or its content is invalid."""


class NewerRecording(RecordingError):
    """The file has a format that only a later release understands."""


class RecordingFull(RecordingError):
    """The disk is full, or the file has reached its size limit."""


class RecordingLocked(RecordingError):
    """Another process is recording this cluster."""


class InvalidContent(ValueError):
    """Data in a recording file violates the file format.

    ``Database.transaction`` converts this exception into ``DamagedRecording``.
    """
