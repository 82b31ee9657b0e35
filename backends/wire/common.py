"""Types shared by the decoders of Engine API responses."""

from __future__ import annotations

from backends.wire.lenient import StrMap, Wire


class Version(Wire):
    """The Engine API's ``Version`` counter of a swarm object. An update request must send its current value."""

    Index: int = 0


class NameOnly(Wire):
    """An Engine API object of which only the name is decoded."""

    Name: str = ""


def seconds(nanoseconds: int | None) -> float:
    """Converts a Go duration, in nanoseconds, to seconds."""
    return (nanoseconds or 0) / 1e9


class StringPool:
    """Interns equal strings for the lifetime of one decoded response.

    Ten thousand rows repeat a few hundred images, nodes and label keys; sharing them saves memory.
    """

    __slots__ = ("_known",)

    def __init__(self) -> None:
        self._known: dict[str, str] = {}

    def text(self, value: str) -> str:
        return self._known.setdefault(value, value)

    def map(self, value: StrMap) -> dict[str, str]:
        """Returns a copy of ``value`` with interned keys and values."""
        if not value:
            return {}
        share = self._known.setdefault
        return {share(k, k): share(v, v) for k, v in value.items()}
