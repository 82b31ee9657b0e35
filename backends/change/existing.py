"""Compares an existing network or volume with the settings that a stack or service specifies for it.

If a network or volume with that name already exists, Docker reuses it and silently ignores the specified settings, so
dnet-tui reports the differences.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from backends.change.differences import json_changes
from backends.change.network import subnets
from backends.change.network.driver_options import VXLAN
from backends.model import STACK_LABEL
from backends.model.spec import Spec, as_object, nested
from backends.util.redaction import NO_SECRETS, SecretValues, redacted_value, secrets_of
from backends.util.redaction.values import FINGERPRINTS_LABEL
from backends.util.wording import truncate_at_difference

_VALUE_WIDTH = 40


def network_differences(existing: Spec, wanted: Spec) -> list[str]:
    """Describes how an existing network differs from ``wanted``, the body of a request to create the network.

    Values that the engine fills in itself, such as an automatically assigned subnet, do not count as differences.
    """
    known = secrets_of(existing, wanted)
    differences = [
        f"{key.lower()} {str(not wanted.get(key)).lower()} instead of {str(bool(wanted.get(key))).lower()}"
        for key in ("Internal", "Attachable")
        if bool(existing.get(key)) != bool(wanted.get(key))
    ]
    # The swarm shows no drivers for a network that it could not allocate.
    if driver := existing.get("Driver"):
        differences += _driver("driver", driver, wanted.get("Driver") or "overlay")
        ipam_drivers = (nested(spec, "IPAM", "Driver") or "default" for spec in (existing, wanted))
        differences += _driver("IPAM driver", *ipam_drivers)
        options, wanted_options = as_object(existing.get("Options")), as_object(wanted.get("Options"))
        # The overlay driver adds only the VXLAN IDs; other drivers may add any option.
        removable = options.keys() - {VXLAN} if driver == "overlay" else set()
        differences += _entries("option", options, wanted_options, removable, known)
    own_subnets, wanted_subnets = _subnets(existing), _subnets(wanted)
    if wanted_subnets and own_subnets != wanted_subnets:
        differences.append(f"subnet {' '.join(own_subnets) or 'none'} instead of {' '.join(wanted_subnets)}")
    labels, wanted_labels = as_object(existing.get("Labels")), as_object(wanted.get("Labels"))
    return [*differences, *_entries("label", labels, wanted_labels, labels.keys() - {STACK_LABEL}, known)]


def volume_differences(existing: Spec, wanted: Spec, known: SecretValues = NO_SECRETS) -> list[str]:
    """Describes how an existing volume differs from the settings that a mount specifies for it.

    ``existing`` is the output of ``docker volume inspect``. ``wanted`` is the mount's ``VolumeOptions``.
    """
    known |= secrets_of(existing, wanted)
    labels = {key: value for key, value in as_object(wanted.get("Labels")).items() if key != STACK_LABEL}
    differences: list[str] = []
    # A mount that names no driver accepts any volume of that name. For a volume that a stack declares, no driver means
    # the local driver without options.
    if wanted.get("DriverConfig") or STACK_LABEL in as_object(wanted.get("Labels")):
        driver = nested(wanted, "DriverConfig", "Name") or "local"
        differences += _driver("driver", existing.get("Driver") or "local", driver)
        options = as_object(existing.get("Options"))
        # Only the node that created a volume of a cluster-wide driver knows its options.
        if options or existing.get("Scope") != "global":
            wanted_options = as_object(nested(wanted, "DriverConfig", "Options"))
            differences += _entries("option", options, wanted_options, {*options}, known)
    return [*differences, *_entries("label", as_object(existing.get("Labels")), labels, set(), known)]


def _driver(noun: str, name: str, wanted: str) -> list[str]:
    same = name.removesuffix(":latest") == wanted.removesuffix(":latest")
    return [] if same else [f"{noun} {name} instead of {wanted}"]


def _entries(noun: str, existing: Spec, wanted: Spec, removable: set[str], known: SecretValues) -> Iterator[str]:
    """Compares two dicts of labels or options. Yields a phrase for each difference, such as ``no label env``.

    ``noun`` is ``label`` or ``option``. Extra keys in ``existing`` are ignored, except those listed in ``removable``.
    If either value has a ``known`` secret, both are hidden: the other is probably a secret too.
    """
    compared = (wanted.keys() | removable) - {FINGERPRINTS_LABEL}
    for change in sorted(json_changes(existing, wanted), key=lambda change: change.path):
        if (key := change.path[0]) not in compared:
            continue
        if change.before is None:
            yield f"no {noun} {key}"
        elif change.after is None:
            yield f"the extra {noun} {key}"
        else:
            old, new = (redacted_value(key, str(value)) for value in (change.before, change.after))
            has_secret = any(known.text(value) != value for value in (old, new))
            old, new = truncate_at_difference(old, new, _VALUE_WIDTH)
            yield (
                f'{noun} {key} "{old}" instead of "{new}"'
                if old != new and not has_secret
                else f"a different value (hidden) for {noun} {key}"
            )


def _subnets(network: Spec) -> Sequence[str]:
    texts = (pool["Subnet"] for pool in nested(network, "IPAM", "Config") or () if pool.get("Subnet"))
    return sorted(str(subnets.read(text) or text) for text in texts)
