"""Facts about Docker drivers: what each network driver does, and which log drivers support ``docker logs``."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType

from backends.util.versions import is_older

#: What each network driver does, short enough for a narrow list. The driver of the network ``none`` is ``null``.
DRIVERS: Mapping[str, str] = MappingProxyType(
    {
        "bridge": "connects containers on one node, behind NAT",
        "overlay": "connects services and containers across all nodes",
        "macvlan": "containers are on the LAN, each with its own MAC",
        "ipvlan": "containers are on the LAN and share the node's MAC",
        "host": "containers use the node's interfaces and ports",
        "null": "containers have only loopback",
    }
)
_PLUGIN = "a plugin: see its documentation"


def purpose(driver: str) -> str:
    """Returns a short description of a network driver."""
    return DRIVERS.get("null" if driver == "none" else driver, _PLUGIN)


#: Drivers that keep the log on the node, where the engine can read it.
LOCAL_LOG_DRIVERS = ("json-file", "local", "journald")
#: Since this version, the engine keeps a local copy of the log for every other driver except ``none`` (dual logging).
_DUAL_LOGGING_SINCE = (20, 10)


def readable(driver: str, options: Mapping[str, str] | None = None, version: str = "") -> bool:
    """Returns whether ``docker logs`` works for a container that uses the log driver ``driver``.

    ``options`` holds the container's ``--log-opt`` values. ``version`` is the Docker Engine version; if it is empty, a
    recent engine is assumed.
    """
    if driver in ("", *LOCAL_LOG_DRIVERS):
        return True
    old = is_older(version, _DUAL_LOGGING_SINCE)
    # Go's strconv.ParseBool accepts the same values.
    disabled = (options or {}).get("cache-disabled", "") in ("1", "t", "T", "true", "TRUE", "True")
    return driver != "none" and not old and not disabled
