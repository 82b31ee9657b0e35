"""Decodes volumes, images, configs and secrets from the Engine API."""

import base64
from typing import TYPE_CHECKING

from backends.model import Config, Image, Secret, Volume
from backends.model.relay import HELPER
from backends.model.wire import rfc3339
from backends.model.wire.common import NameOnly, ObjectVersion
from backends.model.wire.lenient import ListDecoder, ObjectDecoder, StrList, StrMap, Wire

if TYPE_CHECKING:
    from backends.model.api import Json


class _UsageWire(Wire):
    Size: int = -1


class _VolumeWire(Wire):
    Name: str = ""
    Driver: str = "local"
    Mountpoint: str = ""
    CreatedAt: str = ""
    Scope: str = "local"
    Labels: StrMap = None
    Options: StrMap = None
    UsageData: _UsageWire | None = None


class _VolumesWire(Wire):
    Volumes: list[_VolumeWire] | None = None


class _ImageWire(Wire):
    Id: str = ""
    ParentId: str = ""
    RepoTags: StrList = None
    RepoDigests: StrList = None
    Created: int = 0
    Size: int = 0
    Labels: StrMap = None


class _StoredSpecWire(Wire):
    Name: str = ""
    Labels: StrMap = None
    Data: str = ""
    Driver: NameOnly | None = None
    Templating: NameOnly | None = None


class _StoredWire(Wire):
    ID: str = ""
    Version: ObjectVersion | None = None
    CreatedAt: str = ""
    UpdatedAt: str = ""
    Spec: _StoredSpecWire | None = None


_VOLUMES = ObjectDecoder(_VolumesWire)
_IMAGES = ListDecoder(_ImageWire)
_STORED = ListDecoder(_StoredWire)


def volumes(data: bytes, node_id: str) -> list[Volume]:
    """Decodes the volumes of one node (``GET /volumes``); raises ``BadResponse`` if malformed."""
    return [
        Volume(
            name=v.Name,
            node_id=node_id,
            driver=v.Driver,
            mountpoint=v.Mountpoint,
            scope=v.Scope,
            labels=v.Labels or {},
            options=v.Options or {},
            size=v.UsageData.Size if v.UsageData else -1,
            created=rfc3339.parse(v.CreatedAt),
        )
        for v in _VOLUMES.decode(data).Volumes or ()
        if v.Name
    ]


def images(data: bytes, node_id: str) -> list[Image]:
    """Decodes the images of one node (``GET /images/json?all=true``); raises ``BadResponse`` if malformed.

    Intermediate images are left out, as in ``docker images``. Their IDs still appear in ``Image.ancestors``. The helper
    images that dnet-tui creates for its own temporary containers are left out too.
    """
    listed = [i for i in _IMAGES.decode(data) if i.Id and not _is_helper(i)]
    parents = {i.Id: i.ParentId for i in listed}
    with_children = set(parents.values())
    decoded = (
        Image(
            image_id=i.Id,
            node_id=node_id,
            tags=tuple(t for t in i.RepoTags or () if t != "<none>:<none>"),
            digests=tuple(d for d in i.RepoDigests or () if d != "<none>@<none>"),
            ancestors=(ancestors := _ancestors(i.Id, parents)),
            ancestor_missing=bool(parents[ancestors[-1]] if ancestors else i.ParentId),
            size=i.Size,
            labels=i.Labels or {},
            created=float(i.Created) if i.Created else None,
        )
        for i in listed
    )
    return [image for image in decoded if image.tags or image.digests or image.image_id not in with_children]


def _is_helper(image: _ImageWire) -> bool:
    return HELPER in (image.Labels or ()) and all(t.startswith(("dnet-tui/", "<none>")) for t in image.RepoTags or ())


def _ancestors(image_id: str, parents: dict[str, str]) -> tuple[str, ...]:
    chain = {image_id: None}
    while (image_id := parents[image_id]) in parents and image_id not in chain:
        chain[image_id] = None
    return tuple(chain)[1:]


def _size(data: str) -> int:
    """Returns the decoded size in bytes of the base64 text ``data``."""
    return len(data) * 3 // 4 - data.count("=", -2)


def configs(data: bytes) -> list[Config]:
    """Decodes configs without their content (``GET /configs``); raises ``BadResponse`` if malformed."""
    return [
        Config(
            id=c.ID,
            version=c.Version.Index if c.Version else 0,
            name=spec.Name,
            labels=spec.Labels or {},
            size=_size(spec.Data),
            templating=spec.Templating.Name if spec.Templating else "",
            created=rfc3339.parse(c.CreatedAt),
            updated=rfc3339.parse(c.UpdatedAt),
        )
        for c in _STORED.decode(data)
        if c.ID and (spec := c.Spec or _StoredSpecWire())
    ]


def config_content(json: Json) -> bytes:
    """Decodes the content of an inspected config; empty for a secret, whose data the engine never returns."""
    spec = json.get("Spec") if isinstance(json, dict) else None
    return base64.b64decode(str(spec.get("Data") or "")) if isinstance(spec, dict) else b""


def secrets(data: bytes) -> list[Secret]:
    """Decodes secrets (``GET /secrets``); raises ``BadResponse`` if malformed."""
    return [
        Secret(
            id=s.ID,
            version=s.Version.Index if s.Version else 0,
            name=spec.Name,
            labels=spec.Labels or {},
            driver=spec.Driver.Name if spec.Driver else "",
            templating=spec.Templating.Name if spec.Templating else "",
            created=rfc3339.parse(s.CreatedAt),
            updated=rfc3339.parse(s.UpdatedAt),
        )
        for s in _STORED.decode(data)
        if s.ID and (spec := s.Spec or _StoredSpecWire())
    ]
