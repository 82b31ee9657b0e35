"""Simulated Docker Engine for ``--demo``, served by a real HTTP server on a unix socket.

``FakeServer`` runs in the caller's event loop, and ``ThreadedFakeServer`` in a thread of its own. ``tests.fake`` adds
more scenarios, injected failures and request counters.
"""

from __future__ import annotations

import logging

# Without a handler, logging would write to the user's screen.
logging.getLogger(__name__).addHandler(logging.NullHandler())
