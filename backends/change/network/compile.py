"""Converts ``docker network`` commands into the API calls that the docker CLI would send.

Follows ``cli/command/network`` in the docker/cli repository.
"""

from __future__ import annotations

import contextlib
import ipaddress
from collections.abc import Sequence
from typing import Any

from backends.change.cli.environment import CommandEnvironment, requires_newer_api
from backends.change.cli.flag_error import Example, refuse
from backends.change.network.requests import (
    NetworkConnect,
    NetworkCreate,
    NetworkDisconnect,
    NetworkRemove,
)
from backends.change.network.subnets import read as read_subnet
from backends.change.steps import ApiCall, Lookup, Recorder, WriteResult, name_segment, segment
from backends.model.spec import Spec, as_object, assign, mapping, nested
from backends.util.errors import ApiError, NotFound


def new_network(request: NetworkCreate, api_version: str = "") -> Spec:
    """Returns the body of ``POST /networks/create``. Raises ``BadCommand``."""
    options = request.options
    body: Spec = {
        "Driver": options.text("driver", "bridge"),
        "Scope": options.text("scope"),
        "IPAM": {
            "Driver": options.text("ipam-driver", "default"),
            "Options": mapping(options.values("ipam-opt")),
            "Config": _ipam_configs(request),
        },
        "Internal": options.flag("internal"),
        "Attachable": options.flag("attachable"),
        "Ingress": options.flag("ingress"),
        "ConfigOnly": options.flag("config-only"),
        "ConfigFrom": {"Network": options.text("config-from")} if options.text("config-from") else None,
        "Options": mapping(options.values("opt")),
        "Labels": mapping(options.values("label")),
        "Name": request.name,
    }
    for flag, key in (("ipv4", "EnableIPv4"), ("ipv6", "EnableIPv6")):
        if flag in options:
            body[key] = options.flag(flag)
    if requires_newer_api("1.44", api_version):
        body["CheckDuplicate"] = True
    return body


def _ipam_configs(request: NetworkCreate) -> list[Spec]:
    """Returns one IPAM config per subnet, with its range, gateway and auxiliary addresses. Raises ``BadCommand``."""
    subnets, ranges, gateways = (request.list_values(flag) for flag in ("subnet", "ip-range", "gateway"))
    if len(subnets) < len(ranges) or len(subnets) < len(gateways):
        flag = "ip-range" if len(subnets) < len(ranges) else "gateway"
        raise refuse("every ip-range or gateway must have a corresponding subnet", flag, "add --subnet")
    configs: dict[str, Spec] = {}
    for subnet in subnets:
        if any(_within(subnet, other) or _within(other, subnet) for other in configs):
            raise refuse(
                "multiple overlapping subnet configuration is not supported",
                "subnet",
                "use subnets that do not overlap",
            )
        configs[subnet] = {"Subnet": subnet}
    _assign_to_subnets(configs, ranges, "IPRange", "ip-range", "range")
    _assign_to_subnets(configs, gateways, "Gateway", "gateway", "gateway")
    for text in request.options.values("aux-address"):
        name, _, address = text.partition("=")
        if not address:
            raise refuse(f"no matching subnet for aux-address {text}: it has no address", "aux-address", "NAME=ADDRESS")
        matching = [subnet for subnet in configs if _within(address, subnet)]
        if not matching:
            raise refuse(f"no matching subnet for aux-address {address}", "aux-address", "use an address in a --subnet")
        for subnet in matching:
            configs[subnet].setdefault("AuxiliaryAddresses", {})[name] = address
    return list(configs.values())


def _assign_to_subnets(configs: dict[str, Spec], values: Sequence[str], key: str, flag: str, noun: str) -> None:
    for value in values:
        matching = [subnet for subnet in configs if _within(value, subnet)]
        if not matching:
            raise refuse(f"no matching subnet for {noun} {value}", flag, "use one within a --subnet")
        for subnet in matching:
            present = configs[subnet].get(key)
            if present:
                where = f"on the same subnet ({subnet})" if flag == "ip-range" else f"for the same subnet ({subnet})"
                raise refuse(f"cannot configure multiple {noun}s ({value}, {present}) {where}", flag)
            assign(configs[subnet], key, value)


def _within(inner: str, subnet: str) -> bool:
    """Returns whether an IP address is in ``subnet``. Raises ``BadCommand`` for invalid CIDR notation.

    ``inner`` is the address. It may have a prefix length, which is ignored.
    """
    network = read_subnet(subnet) if subnet == subnet.strip() else None
    if network is None:
        raise refuse(
            f"invalid subnet: invalid CIDR address: {subnet}".strip(), "subnet", Example("such as 10.20.0.0/24")
        )
    try:
        return ipaddress.ip_interface(inner).ip in network
    except ValueError:
        if "/" in inner:
            raise refuse(f"invalid CIDR address: {inner}", "ip-range", Example("such as 10.20.0.128/25")) from None
        return False


async def create(request: NetworkCreate, recorder: Recorder, env: CommandEnvironment) -> None:
    recorder.write("POST", "/networks/create", new_network(request, recorder.api_version))


async def connect(request: NetworkConnect, recorder: Recorder, env: CommandEnvironment) -> None:
    """Queues the API request for ``docker network connect`` in ``recorder``, without sending it.

    Like the docker CLI, it includes all endpoint fields in the request, even empty ones.
    """
    options = request.options
    addresses: Spec = {}
    assign(addresses, "IPv4Address", options.text("ip"))
    assign(addresses, "IPv6Address", options.text("ip6"))
    assign(addresses, "LinkLocalIPs", request.list_values("link-local-ip"))
    endpoint = new_endpoint(
        IPAMConfig=addresses,
        Links=list(options.values("link")) or None,
        Aliases=request.list_values("alias"),
        DriverOpts=driver_options(request.list_values("driver-opt")),
        GwPriority=request.value("gw-priority", 0),
    )
    body: Spec = {"Container": request.container, "EndpointConfig": endpoint}
    _membership(request, recorder, "connect", body)


def new_endpoint(**fields: Any) -> Spec:
    """Returns an Engine API ``EndpointSettings`` object with ``fields`` set.

    All other fields are present but empty, as in the docker CLI's requests.
    """
    return {
        **dict.fromkeys(("IPAMConfig", "Links", "Aliases", "DriverOpts")),
        "MacAddress": "",
        "GwPriority": 0,
        "NetworkID": "",
        "EndpointID": "",
        "Gateway": "",
        "IPAddress": "",
        "IPPrefixLen": 0,
        "IPv6Gateway": "",
        "GlobalIPv6Address": "",
        "GlobalIPv6PrefixLen": 0,
        "DNSNames": None,
        **fields,
    }


def _membership(request: NetworkConnect | NetworkDisconnect, recorder: Recorder, action: str, body: Spec) -> None:
    network = name_segment("network", request.network)
    name_segment("container", request.container)
    recorder.write("POST", f"/networks/{network}/{action}", body)


async def verify_write(step: ApiCall, engine: Lookup) -> WriteResult:
    """Finds out whether a network connect or disconnect request took effect, by inspecting the container.

    Used when the request was sent but no response arrived.
    """
    network, action = step.parsed.name, step.parsed.action
    try:
        inspected = await engine.call("GET", f"/containers/{segment(str(nested(step.body, 'Container')))}/json")
    except ApiError:
        return WriteResult.UNSURE
    networks = as_object(nested(inspected, "NetworkSettings", "Networks"))
    ids = (str(nested(endpoint, "NetworkID") or "") for endpoint in networks.values())
    connected = network in networks or any(id.startswith(network) for id in ids if id)
    return WriteResult.DONE if connected is (action == "connect") else WriteResult.NOT_YET


def driver_options(texts: Sequence[str]) -> dict[str, str]:
    """Parses the ``KEY=VALUE`` strings of ``--driver-opt``. Raises ``BadCommand``."""
    options: dict[str, str] = {}
    for text in texts:
        key, separator, value = text.partition("=")
        if not separator or not key.strip():
            raise refuse("invalid key/value pair format in driver options", "driver-opt", "KEY=VALUE")
        options[key.strip()] = value.strip()
    return options


async def disconnect(request: NetworkDisconnect, recorder: Recorder, env: CommandEnvironment) -> None:
    body: Spec = {"Container": request.container, "Force": request.options.flag("force")}
    _membership(request, recorder, "disconnect", body)


async def remove(request: NetworkRemove, recorder: Recorder, env: CommandEnvironment) -> None:
    """Queues the API requests for ``docker network rm`` in ``recorder``, without sending the deletions.

    Each network is inspected first, only so that the requests match the docker CLI's. (The CLI inspects a network so
    that it can warn before removing the ingress network.)
    """
    for name in request.names:
        path = f"/networks/{name_segment('network', name)}"
        with contextlib.suppress(NotFound):
            await recorder.get(path)
        recorder.write("DELETE", path, missing_ok=request.options.flag("force"))
