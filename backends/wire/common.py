"""Types shared by many Engine objects."""

from __future__ import annotations

from backends.wire.lenient import StrMap, Wire


class Version(Wire):
    """``Version`` of a swarm object, which an update must specify."""

    Index: int = 0


class NameOnly(Wire):
    """Object of which only the name matters here."""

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
        """Returns the first string equal to ``value`` that this pool has seen."""
        return self._known.setdefault(value, value)

    def map(self, value: StrMap) -> dict[str, str]:
        """Returns a map with shared keys and values."""
        if not value:
            return {}
        share = self._known.setdefault
        return {share(k, k): share(v, v) for k, v in value.items()}
