"""What the plan of an image copy has decided."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass

from backends.change.procedure_state import ProcedureState
from backends.change.service.images import image_content
from backends.model.spec import Spec


@dataclass(frozen=True, slots=True, kw_only=True)
class ImageCopyState(ProcedureState):
    phase: str = "copying the image"
    reference: str
    service: str = ""
    """The ID of the service whose image it is, if the command names one."""
    running: tuple[str, ...] = ()
    """IDs of the service's tasks that ran before the copy."""
    source: str
    image_id: str
    """On the source. The copy is made from this ID, so that a rebuild cannot change what is copied."""
    build: str
    size: int
    targets: dict[str, str]
    """By node ID, the build that has the tag there; empty if none has."""
    checked: tuple[str, ...] = ()
    """IDs of the targets that are done."""


def build_of(image: Spec | None) -> str:
    """Identifies an inspected image across nodes, without revealing its variables. Empty for a missing one."""
    return hashlib.sha256(image_content(image).encode()).hexdigest() if image else ""
