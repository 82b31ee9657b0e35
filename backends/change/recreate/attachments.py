"""Edits the networks in a service's spec. A replacement keeps the aliases, options and position of the original."""

from __future__ import annotations

import copy

from backends.model import Network
from backends.model.spec import Spec, nested


def is_on(spec: Spec, network: Network) -> bool:
    return any(_refers_to(attachment, network) for attachment in _attachments(spec))


def joined(spec: Spec, source: Network, target: Network) -> Spec:
    """Adds ``target`` beside ``source``."""
    if is_on(spec, target) or not is_on(spec, source):
        return spec
    attachments = []
    for attachment in _attachments(spec):
        attachments.append(attachment)
        if _refers_to(attachment, source):
            attachments.append({**attachment, "Target": target.id})
    return _with_attachments(spec, attachments)


def moved(spec: Spec, source: Network, target: Network) -> Spec:
    """Replaces ``source`` with ``target``."""
    if not is_on(spec, source):
        return spec
    both = _attachments(joined(spec, source, target))
    return _with_attachments(spec, [attachment for attachment in both if not _refers_to(attachment, source)])


def _attachments(spec: Spec) -> list[Spec]:
    """Clients before API 1.29 put them at the top level."""
    return list(nested(spec, "TaskTemplate", "Networks") or spec.get("Networks") or ())


def _with_attachments(spec: Spec, attachments: list[Spec]) -> Spec:
    result = copy.deepcopy(spec)
    result.pop("Networks", None)
    result["TaskTemplate"]["Networks"] = copy.deepcopy(attachments)
    return result


def _refers_to(attachment: Spec, network: Network) -> bool:
    return attachment.get("Target") in (network.id, network.name)
