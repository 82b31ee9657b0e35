"""Engine API paths requested at startup. Imports nothing, so that the requests can start before the slow imports."""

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
