"""``docker volume create`` flags for cluster volumes, which the swarm provisions through a CSI driver."""

from __future__ import annotations

from dataclasses import replace

from backends.change.cli import value_types as types
from backends.change.cli.flags import Flag, OptionSet, Section
from backends.model.spec import Spec, assign, mapping

_CHOICES = {
    "availability": ("active", "pause", "drain"),
    "scope": ("single", "multi"),
    "sharing": ("none", "readonly", "onewriter", "all"),
    "type": ("block", "mount"),
}
#: Any of these flags makes the volume a cluster volume. The other cluster flags have no effect on their own.
_TRIGGER_FLAGS = (*_CHOICES, "group", "limit-bytes", "required-bytes")


def _flag(name: str, type: types.ValueType, help: str, *, repeatable: bool = False) -> Flag:
    choices = _CHOICES.get(name, ())
    flag = Flag(name, type, help, Section.OPTIONS, repeatable=repeatable, since="1.42", default=(*choices, "")[0])
    return replace(flag, choices=choices) if choices else flag


CLUSTER = (
    _flag("availability", types.STRING, "Cluster Volume availability"),
    _flag("group", types.STRING, "Cluster Volume group (cluster volumes)"),
    _flag("limit-bytes", types.BYTES, "Maximum size of the Cluster Volume in bytes"),
    _flag("required-bytes", types.BYTES, "Minimum size of the Cluster Volume in bytes"),
    _flag("scope", types.STRING, "Cluster Volume access scope"),
    _flag("secret", types.MAP, "Cluster Volume secrets", repeatable=True),
    _flag("sharing", types.STRING, "Cluster Volume access sharing"),
    _flag(
        "topology-preferred", types.LIST, "A topology that the Cluster Volume would be preferred in", repeatable=True
    ),
    _flag(
        "topology-required", types.LIST, "A topology that the Cluster Volume must be accessible from", repeatable=True
    ),
    _flag("type", types.STRING, "Cluster Volume access type"),
)


def cluster_spec(options: OptionSet) -> Spec | None:
    """Builds the ``ClusterVolumeSpec`` from ``docker volume create`` flags; ``None`` for a node-local volume."""
    if not any(name in options for name in _TRIGGER_FLAGS):
        return None
    text = {name: options.text(name, choices[0]) for name, choices in _CHOICES.items()}
    mode: Spec = {}
    assign(mode, "Scope", text["scope"])
    assign(mode, "Sharing", text["sharing"])
    if text["type"] in _CHOICES["type"]:
        mode[f"{text['type'].capitalize()}Volume"] = {}
    topology: Spec = {}
    for key, flag in (("Requisite", "topology-required"), ("Preferred", "topology-preferred")):
        assign(topology, key, [{"Segments": mapping(value.split(","))} for value in options.values(flag)])
    sizes = {
        key: types.BYTES.parse(options.text(flag, "0"))
        for key, flag in (("RequiredBytes", "required-bytes"), ("LimitBytes", "limit-bytes"))
    }
    spec: Spec = {"AccessMode": mode, "AccessibilityRequirements": topology, "CapacityRange": sizes}
    assign(spec, "Group", options.text("group"))
    secrets = sorted(mapping(options.values("secret")).items())
    assign(spec, "Secrets", [{"Key": key, "Secret": secret} for key, secret in secrets])
    assign(spec, "Availability", text["availability"])
    return spec
