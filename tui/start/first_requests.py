"""The requests for the first picture, sent before anything heavy is imported."""

from __future__ import annotations

import os
from pathlib import Path

from backends import folders
from backends.contexts import EndpointSpec, resolve
from backends.engine.listings import INFO, LISTINGS, SWARM, VERSION
from backends.engine.prefetch import Prefetch, prefetch
from backends.errors import BackendError
from tui.cli import StartOptions

#: An engine, and its answers on their way.
FirstRequests = tuple[EndpointSpec, Prefetch]
#: Kinds that views are made of beside those that all need, where it is not the one they are named after; a test holds
#: them together with the lists.
_EXTRA_KINDS = {
    "": {"container"},
    "overview": {"container"},
    "nodes": {"task"},
    "endpoints": {"container"},
    "names": {"task", "container"},
    "ports": {"container"},
    "top": {"container"},
    "volumes": {"volume", "container"},
    "images": {"image", "container"},
    "stacks": {"config", "secret"},
    "tree": {"task", "config", "secret", "volume"},
    "grid": {"task"},
    "disk": {"image", "volume", "container"},
}


def first_kinds(view: str) -> set[str]:
    """Kinds that the first frame of a view is made of, as ``backends.engine.listings`` names them."""
    return {"node", "service", "network"} | (_EXTRA_KINDS.get(view, {view.removesuffix("s")}) & LISTINGS.keys())


def send_first_requests(options: StartOptions, kinds: set[str] | None = None) -> FirstRequests | None:
    """Asks the engine for ``kinds``, by default those of the start view; ``None`` unless it is on a unix socket."""
    if options.demo or options.scene:
        return None
    try:
        spec = resolve(options.host or None, options.context or None, os.environ, Path(folders.home()))
    except BackendError:
        return None  # the session says why
    listings = [LISTINGS[kind] for kind in sorted(kinds or first_kinds(options.view))]
    return (spec, prefetch(spec.path, [VERSION, INFO, SWARM, *listings])) if spec.scheme == "unix" else None
