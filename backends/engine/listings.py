"""Engine API paths requested at startup. Imports nothing, so that the requests can start before the slow imports."""

from __future__ import annotations

INFO = "/info"
VERSION = "/version"
SWARM = "/swarm"
#: Paths of the listings by kind (``backends.model.Kind`` values), with the arguments that make them complete.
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
