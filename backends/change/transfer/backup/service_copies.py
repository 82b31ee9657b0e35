"""Rewrites a saved service's spec for a copy that gets none of the original's traffic, and writes none of its data."""

from __future__ import annotations

import copy
import posixpath
import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass

from backends.change.service.check import checked_service
from backends.model import STACK_LABEL, MountSpec, Service
from backends.model.base import PINNED_LABEL
from backends.model.spec import Spec, assign, ensure_dict, nested
from backends.state.data.mounts import expanded, store_name
from backends.util.redaction.values import FINGERPRINTS_LABEL

_ROUTE_LABEL = re.compile(r"com\.df\.|traefik\.|caddy|easyhaproxy\.", re.IGNORECASE)
_ROUTE_VARIABLES = ("VIRTUAL_HOST=", "VIRTUAL_HOST_MULTIPORTS=", "LETSENCRYPT_HOST=")
_KEPT_OWN_LABELS = (PINNED_LABEL, FINGERPRINTS_LABEL)
_SERVICE_NAME = re.compile(r"\{\{-?\s*\.Service\.Name\s*-?\}\}")
_TEMPLATE_OR_ILLEGAL = re.compile(r"(\{\{.*?\}\})|[^A-Za-z0-9_.-]")


@dataclass(frozen=True, slots=True)
class ServiceCopy:
    spec: Spec
    left_out: tuple[str, ...]
    """Phrases for a plan, such as ``port 8080``."""


@dataclass(frozen=True, slots=True)
class Renaming:
    """From the name of a backup's stack or service to that of its copy."""

    old: str
    new: str
    is_stack: bool = False
    """True if the copies form the stack ``new``."""

    def of(self, name: str) -> str:
        """Returns the name for the copy of a service, volume or host path. Swarm's templates stay."""
        if name == self.old or name.startswith(f"{self.old}_"):
            return self.new + name.removeprefix(self.old)
        text = f"path{posixpath.normpath(name)}" if name.startswith("/") else name
        legal = _TEMPLATE_OR_ILLEGAL.sub(lambda match: match[1] or "-", text)
        return f"{self.new}-{legal}"

    @property
    def network(self) -> str:
        return f"{self.new}_isolated"

    @property
    def labels(self) -> dict[str, str]:
        return {STACK_LABEL: self.new} if self.is_stack else {}


def network_body(renaming: Renaming) -> Spec:
    """Returns the one network of the copies, which has no route to the outside."""
    return {"Name": renaming.network, "Driver": "overlay", "Internal": True, "Labels": renaming.labels}


def copy_of(spec: Spec, renaming: Renaming, restored: Collection[str], files: Collection[str] = ()) -> ServiceCopy:
    """``restored`` names the volumes and host paths whose data the copy gets, in the volumes ``renaming.of(name)``.

    ``files`` names the host paths that are single files, which a volume cannot stand in for.
    """
    service = checked_service(spec).service
    result = copy.deepcopy(spec)
    result["Name"] = renaming.of(service.name)
    container = ensure_dict(result["TaskTemplate"], "ContainerSpec")
    left_out = [
        *_replace_mounts(container, service, renaming, restored, files),
        *_isolate(result, service.name, renaming.network),
        *_remove_routes(result, container, renaming),
    ]
    if (result["TaskTemplate"].get("Resources") or {}).pop("Reservations", None):
        left_out.append("reservations")
    # Otherwise, an engine before 26 passes queries on to a resolver that listens on the node's loopback address.
    container["DNSConfig"] = {"Nameservers": ["127.0.0.1"]}
    # A program may look for its data under its host name, as RabbitMQ does.
    assign(container, "Hostname", _SERVICE_NAME.sub(service.name, container.get("Hostname") or ""))
    assign(container, "Env", [_SERVICE_NAME.sub(service.name, text) for text in container.get("Env") or ()])
    return ServiceCopy(result, tuple(left_out))


def _replace_mounts(
    container: Spec, service: Service, renaming: Renaming, restored: Collection[str], files: Collection[str]
) -> Iterator[str]:
    mounts = []
    for raw, mount in zip(container.get("Mounts") or (), service.mounts, strict=True):
        name = store_name(mount, service)
        has_data = bool(mounted_among(restored, mount, service)) and name not in files
        if mount.type in ("tmpfs", "image"):
            mounts.append(raw)
        elif mount.type == "volume" and not mount.source:
            mounts.append({"Type": "volume", "Target": mount.target})
        elif mount.type == "bind" and name and mount.read_only and not has_data:
            mounts.append({**raw, "Source": expanded(mount.source, service)})
        elif mount.type in ("bind", "npipe") and not has_data and (not name or name in files):
            yield f"the mount of {mount.source}"
        else:
            mounts.append(_local_mount(raw, renaming.of(_source(mount, service)), renaming))
            if not has_data:
                yield f"the data in {mount.source}"
    assign(container, "Mounts", mounts)


def _source(mount: MountSpec, service: Service) -> str:
    """Fills in the templates that depend on the service, but not those that differ between its tasks."""
    return re.sub(
        r"\{\{[^}]*\.Service\.(Name|Labels)[^}]*\}\}", lambda match: expanded(match[0], service), mount.source
    )


def mounted_among(names: Collection[str], mount: MountSpec, service: Service) -> list[str]:
    """Returns the volumes or host paths that a mount stands for in any of the service's tasks."""
    source = posixpath.normpath(_source(mount, service))
    pattern = "[^/]+".join(map(re.escape, re.split(r"\{\{.*?\}\}", source)))
    return [name for name in names if re.fullmatch(pattern, name)]


def _local_mount(raw: Spec, source: str, renaming: Renaming) -> Spec:
    """The engine fills an empty volume from the image, which it does not do for a host path."""
    options: Spec = {"Labels": renaming.labels}
    assign(options, "NoCopy", raw.get("Type") != "volume" or nested(raw, "VolumeOptions", "NoCopy"))
    assign(options, "Subpath", nested(raw, "VolumeOptions", "Subpath"))
    mount = {"Type": "volume", "Source": source, "Target": raw["Target"], "VolumeOptions": options}
    assign(mount, "ReadOnly", raw.get("ReadOnly"))
    return mount


def _isolate(spec: Spec, original: str, network: str) -> Iterator[str]:
    """On their own network, the copies find each other under the names of the originals."""
    attachments = [*(spec["TaskTemplate"].get("Networks") or ()), *(spec.pop("Networks", None) or ())]
    aliases = {original, *(alias for attachment in attachments for alias in attachment.get("Aliases") or ())}
    spec["TaskTemplate"]["Networks"] = [{"Target": network, "Aliases": sorted(aliases)}]
    for attachment in attachments:
        yield f"network {attachment['Target']}"
    for port in (spec.get("EndpointSpec") or {}).pop("Ports", None) or ():
        yield f"port {port.get('PublishedPort') or port.get('TargetPort')}"


def _remove_routes(spec: Spec, container: Spec, renaming: Renaming) -> Iterator[str]:
    variables = container.get("Env") or ()
    assign(container, "Env", [text for text in variables if not text.startswith(_ROUTE_VARIABLES)])
    has_routes = any(text.startswith(_ROUTE_VARIABLES) for text in variables)
    for owner in (spec, container):
        labels = owner.get("Labels") or {}
        has_routes = has_routes or any(map(_ROUTE_LABEL.match, labels))
        kept = {key: text for key, text in labels.items() if _is_kept(key)}
        # Traefik can be set to route to every service, and it also reads the labels of the image.
        owner["Labels"] = {**kept, **renaming.labels, "traefik.enable": "false"}
    if has_routes:
        yield "proxy routes"


def _is_kept(key: str) -> bool:
    is_own = key.startswith("dnet-tui.") and key not in _KEPT_OWN_LABELS
    return not (is_own or key == STACK_LABEL or _ROUTE_LABEL.match(key))
