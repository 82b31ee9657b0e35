"""One changed setting of a service, in the form that events, recordings and spec comparisons all report."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from backends.change.plan_summary import ChangedValue
from backends.change.service.changes import IMAGE, REPLICA_COUNTS, REPLICAS
from backends.change.service.parts import CONTAINER, Path
from backends.model import Service
from backends.util.wording import image_change

#: The fields of ``Service`` for which a recording shows only that they changed, with their label and spec path.
_RECORDED: dict[str, tuple[str, Path]] = {
    "env": ("env", (*CONTAINER, "Env")),
    "user": ("user", (*CONTAINER, "User")),
    "workdir": ("workdir", (*CONTAINER, "Dir")),
    "resources": ("resources", ("TaskTemplate", "Resources")),
    "labels": ("label", ("Labels",)),
    "networks": ("network", ("TaskTemplate", "Networks")),
    "mounts": ("mount", (*CONTAINER, "Mounts")),
    "configs": ("config", (*CONTAINER, "Configs")),
    "secrets": ("secret", (*CONTAINER, "Secrets")),
    "constraints": ("constraint", ("TaskTemplate", "Placement", "Constraints")),
    "command": ("entrypoint", (*CONTAINER, "Command")),
    "args": ("command", (*CONTAINER, "Args")),
    "restart": ("restart policy", ("TaskTemplate", "RestartPolicy")),
    "healthcheck": ("health check", (*CONTAINER, "Healthcheck")),
    "container_labels": ("container label", (*CONTAINER, "Labels")),
}


@dataclass(frozen=True, slots=True)
class PastChange:
    setting: Path
    """The part of the spec that changed, such as the whole environment. All sources agree on it."""
    text: str
    before: str = field(default="", compare=False)
    after: str = field(default="", compare=False)
    is_vague: bool = False
    """True if the values are unknown or secret."""

    @property
    def is_scale_down(self) -> bool:
        # The counts are untrusted text, and may not be numbers.
        return self.setting == REPLICAS and (len(self.before), self.before) > (len(self.after), self.after) > (0, "")


def of_image(before: str, after: str) -> PastChange:
    return PastChange(IMAGE, f"image {image_change(before, after)}", before, after)


def of_replicas(before: str, after: str) -> PastChange:
    return PastChange(REPLICAS, f"replicas {before} → {after}", before, after)


def of_value(value: ChangedValue) -> PastChange:
    path = REPLICAS if value.path in REPLICA_COUNTS else value.path
    if path == IMAGE and value.before and value.after:
        return of_image(value.before, value.after)
    setting = next((prefix for _, prefix in _RECORDED.values() if path[: len(prefix)] == prefix), path[:3])
    if value.before and value.before == value.after:  # a secret
        return PastChange(setting, f"{value.label} changed", is_vague=True)
    return PastChange(setting, f"{value.label} {value.phrase}", value.before, value.after)


def of_recorded(old: Service, new: Service) -> Iterator[PastChange]:
    if old.image != new.image:
        yield of_image(old.image, new.image)
    if old.replicas != new.replicas:
        yield of_replicas(str(old.replicas), str(new.replicas))
    for name, (label, path) in _RECORDED.items():
        if getattr(old, name) != getattr(new, name):
            yield PastChange(path, f"{label} changed", is_vague=True)


def settings_of(changes: Iterable[PastChange]) -> set[Path]:
    return {change.setting for change in changes}


def text_of(changes: Iterable[PastChange]) -> str:
    return ", ".join(change.text for change in changes)
