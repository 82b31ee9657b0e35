"""Types shared by the decoders of Engine API responses."""

from backends.model.wire.lenient import Wire


class ObjectVersion(Wire):
    """The Engine API's ``Version`` counter of a swarm object. An update request must send its current value."""

    Index: int = 0


class NameOnly(Wire):
    """An Engine API object of which only the name is decoded."""

    Name: str = ""


def seconds(nanoseconds: int | None) -> float:
    return (nanoseconds or 0) / 1e9
