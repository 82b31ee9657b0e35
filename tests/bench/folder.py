"""Key latency in the file browser, in a simulated container with many files."""

from __future__ import annotations

import io
import tarfile
import time

from tests.bench import measure
from tests.bench.client import DNET, listed
from tests.bench.engine import BenchEngine
from tests.bench.terminal import visible

#: Files per upload: the simulated engine is blocked while it unpacks them.
_PART = 5000


def keys(files: int, presses: int = 60) -> tuple[float, list[float]]:
    """(ms until the folder is listed, ms from each key to its repaint)."""
    with BenchEngine(10) as engine, DNET.start(engine) as app:
        (name,) = measure.first_containers(engine, 1)
        for first in range(0, files, _PART):
            engine.request(
                "PUT", f"/containers/{name}/archive?path=/", _packed(range(first, min(first + _PART, files)))
            )
        app.when(listed)
        time.sleep(2)
        offset = app.written
        sent = app.send(b"f")
        shown = app.when(lambda data: b"file-0000" in visible(data), offset=offset, timeout=90)
        time.sleep(3)
        return measure.ms(sent, shown), measure.press(app, DNET, presses)


def _packed(numbers: range) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for number in numbers:
            tar.addfile(tarfile.TarInfo(f"file-{number:06}"))
    return packed.getvalue()
