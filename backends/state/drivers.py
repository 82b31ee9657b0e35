"""Network drivers and their purpose; log drivers and whether their logs can be read back."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType

from backends.versions import is_older

#: Purpose by driver name, short enough for a row of a narrow list. The driver of the network ``none`` is ``null``.
DRIVERS: Mapping[str, str] = MappingProxyType(
    {
        "bridge": "containers of one node talk together, behind its address",
        "overlay": "services and containers of all nodes talk together",
        "macvlan": "containers are on the LAN, each with a MAC of its own",
        "ipvlan": "containers are on the LAN with the MAC of their node",
        "host": "containers have the interfaces and ports of the node",
        "null": "containers have loopback and nothing else",
    }
)
_PLUGIN = "a plugin: what it does is in its own manual"


def purpose(driver: str) -> str:
    """Returns a short description of a network driver."""
    return DRIVERS.get("null" if driver == "none" else driver, _PLUGIN)


#: Drivers that keep the log on the node, where the engine can read it.
LOCAL_LOG_DRIVERS = ("json-file", "local", "journald")
#: First version (20.10) in which an engine caches the log of all other drivers but ``none``.
_DUAL_LOGGING_SINCE = (20, 10)


def readable(driver: str, options: Mapping[str, str] | None = None, version: str = "") -> bool:
    """Returns whether a log written with ``driver`` can be read.

    An engine of unknown version is assumed to be recent.
    """
    if driver in ("", *LOCAL_LOG_DRIVERS):
        return True
    old = is_older(version, _DUAL_LOGGING_SINCE)
    # Go's strconv.ParseBool accepts the same values.
    disabled = (options or {}).get("cache-disabled", "") in ("1", "t", "T", "true", "TRUE", "True")
    return driver != "none" and not old and not disabled
