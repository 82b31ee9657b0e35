"""Simulates the program of ``backends.nodes.volumes.copier`` on ``FakeHost.data``."""

from __future__ import annotations

from collections.abc import Sequence

from backends.demo import container_ops
from backends.demo.engine_json import Obj
from backends.demo.http import HttpError
from backends.demo.world import FakeHost, World
from backends.nodes.volumes.copier import SOURCES

DISK_SIZE = 50 << 30


class CopierProgram:
    """``folder`` is the host path of its anonymous volume."""

    def __init__(self, world: World, host: FakeHost, mounts: Sequence[Obj], ids: Sequence[str], folder: str) -> None:
        self._world = world
        self._host = host
        self._ids = ids
        self._is_pausing = False
        self._remembered: list[dict[str, bytes]] = []
        data_mounts = (mount for mount in mounts if mount["Target"].startswith(f"{SOURCES}/"))
        self._sources = {folder + mount["Target"].removeprefix(SOURCES): mount["Source"] for mount in data_mounts}

    def answer(self, request: str) -> str:
        match request:
            case "start":
                return f"{DISK_SIZE} {self._host.free_bytes} 1 0 0{' 0' * len(self._sources)}"
            case "p" | "U":
                before = self._world.now()
                self._is_pausing = True
                if errors := self._set_paused(on=request == "p"):
                    raise ValueError(errors[0])
                self._is_pausing = request == "p"
                return f"{before - 1e-6:.9f}\n{self._world.now():.9f}"
            case "F":
                self._remembered = self._files()
            case "C":
                self._host.data.update(zip(self._sources, self._files(), strict=True))
            case "V" if self._files() != self._remembered:
                return "changed"
        return ""

    def end(self) -> None:
        if self._is_pausing:
            self._set_paused(on=False)
        for path in self._sources:
            self._host.data.pop(path, None)

    def _files(self) -> list[dict[str, bytes]]:
        return [dict(self._host.data.get(source, {})) for source in self._sources.values()]

    def _set_paused(self, *, on: bool) -> list[str]:
        errors = []
        for id in self._ids:
            try:
                container_ops.pause(self._world, self._host, self._world.find_container(self._host, id), on=on)
            except HttpError as error:
                errors.append(str(error))
        return errors
