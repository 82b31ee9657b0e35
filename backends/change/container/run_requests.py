"""Classes that hold a parsed ``docker run`` or ``docker create`` command: image, command and flags."""

from __future__ import annotations

from typing import Self

from backends.change.cli.flags import OptionSet
from backends.change.container.run_flags import CREATE, RUN
from backends.change.request import FromImage


class ContainerCreate(FromImage):
    """``docker create IMAGE [COMMAND…]``."""

    flags = CREATE


class ContainerRun(ContainerCreate):
    """``docker run IMAGE [COMMAND…]``. The container always runs in the background, as with ``--detach``."""

    flags = RUN

    @classmethod
    def read(cls, arguments: tuple[str, ...], options: OptionSet) -> Self:
        return cls(image=arguments[0], command=arguments[1:], options=options.with_values(RUN, "detach", ("true",)))
