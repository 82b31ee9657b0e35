"""Sends the Engine API requests for the first screen early, before the slow imports at start-up."""

from __future__ import annotations

import os
from pathlib import Path

from backends.engine.contexts import EndpointSpec, resolve
from backends.engine.listings import INFO, LISTINGS, SWARM, VERSION
from backends.engine.prefetch import Prefetch, prefetch
from backends.util import folders
from backends.util.errors import BackendError
from tui.config.options import StartOptions
from tui.views.catalog import VIEWS

#: An engine's address, and the requests that were sent to it.
FirstRequests = tuple[EndpointSpec, Prefetch]


def first_kinds(view: str) -> set[str]:
    """Returns the kinds of Docker object, such as ``service``, needed to draw ``view`` at start-up."""
    return {"node", "service", "network", *VIEWS[view or "overview"].loads}


def send_first_requests(options: StartOptions, kinds: set[str] | None = None) -> FirstRequests | None:
    """Starts fetching the first screen's data without waiting for it. Works only over a Unix socket."""
    if options.demo or options.scene or options.replay:
        return None
    try:
        spec = resolve(options.host or None, options.context or None, os.environ, Path(folders.home()))
    except BackendError:
        return None  # the session reports the error
    listings = [LISTINGS[kind] for kind in sorted(kinds or first_kinds(options.view))]
    return (spec, prefetch(spec.path, [VERSION, INFO, SWARM, *listings])) if spec.scheme == "unix" else None
