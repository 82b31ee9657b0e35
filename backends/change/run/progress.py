"""Pulls images, and summarizes the progress of pulls and data transfers."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Self

from backends.change.steps import ApiCall, image_segments
from backends.model.api import Engine, Json
from backends.model.spec import nested
from backends.util.errors import BackendError
from backends.util.wording import duration, size

#: Engine statuses that mean a layer is complete.
_COMPLETE = frozenset({"Pull complete", "Already exists"})


@dataclass(frozen=True, slots=True)
class Layers:
    """Download progress of the layers of an image that is being pulled."""

    loaded: Mapping[str, tuple[int, int]] = field(default_factory=dict)
    """(downloaded bytes, total bytes) of each layer."""
    complete: Mapping[str, bool] = field(default_factory=dict)

    def updated(self, event: Json) -> Layers:
        """Returns a copy that includes one more progress event from the pull's response stream."""
        layer, status = str(nested(event, "id") or ""), str(nested(event, "status") or "")
        if not layer or status.startswith("Pulling from"):
            return self
        loaded, total = dict(self.loaded), nested(event, "progressDetail", "total")
        if status == "Downloading" and isinstance(total, int) and total > 0:
            loaded[layer] = int(nested(event, "progressDetail", "current") or 0), total
        elif layer in loaded and status != "Downloading":
            loaded[layer] = loaded[layer][1], loaded[layer][1]
        return replace(self, loaded=loaded, complete={**self.complete, layer: status in _COMPLETE})

    @property
    def message(self) -> str:
        """Progress text such as ``34 MiB of 71 MiB, 3 of 7 layers``; empty before the first layer."""
        if not self.complete:
            return ""
        layers = f"{sum(self.complete.values())} of {len(self.complete)} layers"
        current, total = (sum(pair[n] for pair in self.loaded.values()) for n in (0, 1))
        return f"{size(current)} of {size(total)}, {layers}" if total else layers


async def pull(engine: Engine, step: ApiCall, on_progress: Callable[[str], None]) -> Json:
    """Pulls an image and waits until the pull ends. Returns ``{"Image": image ID}``, or ``None`` if the ID is unknown.

    The engine aborts the pull if the connection closes. Raises ``BackendError``.
    """
    layers, last_text, name = Layers(), "", ""
    async with engine.progress(step.path, step.headers) as batches:
        async for lines in batches:
            for line in lines:
                layers = layers.updated(line)
                # The stream ends with a line such as ``Status: Downloaded newer image for nginx:1.28``.
                name = str(nested(line, "status") or "").partition(" image for ")[2] or name
            if layers.message != last_text:
                last_text = layers.message
                on_progress(last_text)
    with contextlib.suppress(BackendError):
        return {"Image": nested(await engine.call("GET", f"/images/{image_segments(name)}/json"), "Id")}
    return None


class TransferProgress(str):
    """A progress message that also has the numbers for a bar: bytes, bytes per second, and seconds left if known."""

    label: str
    figures: str
    done: int
    total: int
    rate: float
    left: float | None

    def __new__(cls, label: str, done: int, total: int, seconds: float) -> Self:
        total, rate = total and max(total, done), done / seconds if seconds else 0.0
        left = (total - done) / rate if rate and total else None
        text = size(done) + f" of {size(total)}" * bool(total) + f", {size(rate)}/s" * bool(rate)
        text += f", {duration(max(1, round(left)))} left" if left else ""
        self = super().__new__(cls, f"{label}: {text}")
        self.figures = text
        self.label, self.done, self.total, self.rate, self.left = label, done, total, rate, left
        return self
