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
        layer = str(nested(event, "id") or "")
        status = str(nested(event, "status") or "")
        if not layer or status.startswith("Pulling from"):
            return self
        loaded = dict(self.loaded)
        if status == "Downloading":
            total = nested(event, "progressDetail", "total")
            if isinstance(total, int) and total > 0:
                current = int(nested(event, "progressDetail", "current") or 0)
                loaded[layer] = (current, total)
        elif layer in loaded:
            _, total = loaded[layer]
            loaded[layer] = (total, total)
        return replace(self, loaded=loaded, complete={**self.complete, layer: status in _COMPLETE})

    @property
    def message(self) -> str:
        """Progress text such as ``34 MiB of 71 MiB, 3 of 7 layers``; empty before the first layer."""
        if not self.complete:
            return ""
        layers = f"{sum(self.complete.values())} of {len(self.complete)} layers"
        current = sum(layer_current for layer_current, _ in self.loaded.values())
        total = sum(layer_total for _, layer_total in self.loaded.values())
        return f"{size(current)} of {size(total)}, {layers}" if total else layers


async def pull(engine: Engine, step: ApiCall, on_progress: Callable[[str], None]) -> Json:
    """Pulls an image and waits until the pull ends. Returns ``{"Image": image ID}``, or ``None`` if the ID is unknown.

    The engine aborts the pull if the connection closes. Raises ``BackendError``.
    """
    layers = Layers()
    last_text = ""
    name = ""
    async with engine.progress(step.path, step.headers) as batches:
        async for lines in batches:
            for line in lines:
                layers = layers.updated(line)
                # The stream ends with a line such as ``Status: Downloaded newer image for nginx:1.28``.
                status = str(nested(line, "status") or "")
                _, _, named_image = status.partition(" image for ")
                if named_image:
                    name = named_image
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
        if total:
            total = max(total, done)
        rate = done / seconds if seconds else 0.0
        left = (total - done) / rate if rate and total else None
        figures = size(done)
        if total:
            figures += f" of {size(total)}"
        if rate:
            figures += f", {size(rate)}/s"
        if left:
            figures += f", {duration(max(1, round(left)))} left"
        self = super().__new__(cls, f"{label}: {figures}")
        self.label = label
        self.figures = figures
        self.done = done
        self.total = total
        self.rate = rate
        self.left = left
        return self
