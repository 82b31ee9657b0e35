"""The Engine API paths that dnet-tui requests at startup.

This module has no imports, so that the requests can be sent while the rest of the program is still loading.
"""

from __future__ import annotations

INFO = "/info"
VERSION = "/version"
SWARM = "/swarm"
#: The request that lists all objects of each type. The keys are ``backends.model.Kind`` values.
LISTINGS = {
    "node": "/nodes",
    "service": "/services?status=true",
    "task": "/tasks",
    "container": "/containers/json?all=true",
    "network": "/networks",
    "volume": "/volumes",
    "image": "/images/json?all=true",
    "config": "/configs",
    "secret": "/secrets",
}
