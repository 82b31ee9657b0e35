"""What tests and benchmarks add to the simulated engine of ``backends.demo``: scenes, faults and counters.

Importing this package registers its scenes for ``--scene`` and ``DemoTransport`` in this process. For another process,
start ``python -m tests.fake`` and pass its socket with ``-H``.
"""

from tests.fake.server import FakeServer, ThreadedFakeServer

__all__ = ["FakeServer", "ThreadedFakeServer"]
