"""Converts between ``docker service`` flags and the spec fields for mode, replicas, placement and logging."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from backends.change.cli.flag_error import BadCommand, BadValue, refuse
from backends.change.cli.numbers import parse_int
from backends.change.diagnostic import warning
from backends.change.service.parts import Build, FlagTexts, FlagValues, last, same_members
from backends.model.spec import Spec, assign, ensure_dict, nested

#: Names of modes in a spec, by the value of ``--mode``.
_MODES = {
    "replicated": "Replicated",
    "global": "Global",
    "replicated-job": "ReplicatedJob",
    "global-job": "GlobalJob",
}
#: The modes that each flag requires.
_NEEDED_MODES = {
    "replicas": ("replicated", "replicated-job"),
    "replicas-max-per-node": ("replicated", "replicated-job"),
    "max-concurrent": ("replicated-job",),
}


class ModePart:
    """Handles ``--mode``, ``--replicas``, ``--replicas-max-per-node`` and ``--max-concurrent``."""

    def create(self, build: Build, flag_values: FlagValues) -> None:
        mode = last(flag_values, "mode", "replicated")
        if mode not in _MODES:
            message = f"unknown mode: {mode}, only replicated and global supported"
            raise refuse(message, "mode", "replicated, global, replicated-job or global-job")
        replicas, concurrent = last(flag_values, "replicas"), last(flag_values, "max-concurrent")
        max_per_node = last(flag_values, "replicas-max-per-node", 0)
        for flag, modes in _NEEDED_MODES.items():
            if mode not in modes and flag in flag_values and (max_per_node or flag != "replicas-max-per-node"):
                message = f"{flag} can only be used with {' or '.join(modes)} mode"
                raise refuse(message, flag, f"omit it, or use --mode {modes[0]}")
        if mode == "replicated-job":
            counts = {"MaxConcurrent": replicas if concurrent is None else concurrent, "TotalCompletions": replicas}
        else:
            counts = {"Replicas": replicas}
        build.spec["Mode"] = {_MODES[mode]: {key: count for key, count in counts.items() if count is not None}}
        assign(ensure_dict(build.task, "Placement"), "MaxReplicas", max_per_node)

    def update(self, build: Build, flag_values: FlagValues) -> None:
        """Applies ``--replicas`` and ``--replicas-max-per-node`` to an existing service's spec. A service's mode cannot
        be changed.
        """
        if "replicas" in flag_values:
            mode = nested(build.spec, "Mode", "Replicated")
            if mode is None:
                message = "replicas can only be used with replicated mode"
                raise refuse(message, "replicas", "omit it: a service's mode cannot be changed")
            mode["Replicas"] = flag_values["replicas"][-1]
        if "replicas-max-per-node" in flag_values:
            assign(ensure_dict(build.task, "Placement"), "MaxReplicas", flag_values["replicas-max-per-node"][-1])
        if "max-concurrent" in flag_values:
            build.warnings.append(
                warning("--max-concurrent has no effect: docker service update ignores it.", "max-concurrent")
            )

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        mode = spec.get("Mode") or {}
        replicated, job = mode.get("Replicated") or {}, mode.get("ReplicatedJob") or {}
        count, concurrent = replicated.get("Replicas", job.get("TotalCompletions")), job.get("MaxConcurrent")
        max_per_node = nested(spec, "TaskTemplate", "Placement", "MaxReplicas")
        return {
            "mode": [name for name, key in _MODES.items() if mode.get(key) is not None and name != "replicated"],
            "replicas": [] if count is None else [str(count)],
            "max-concurrent": [] if concurrent in (None, count) else [str(concurrent)],
            "replicas-max-per-node": [str(max_per_node)] if max_per_node else [],
        }


class LogPart:
    """Handles ``--log-driver`` and ``--log-opt``. ``--log-opt`` has no effect without ``--log-driver``."""

    def create(self, build: Build, flag_values: FlagValues) -> None:
        name = last(flag_values, "log-driver")
        if name:
            options = (text.partition("=") for text in flag_values.get("log-opt", ()))
            # A bare name takes its value from the environment, as with --env.
            environ = build.env.environ
            build.task["LogDriver"] = {"Name": name}
            assign(build.task["LogDriver"], "Options", {k: v if eq else environ.get(k, "") for k, eq, v in options})
        elif "log-opt" in flag_values:
            build.warnings.append(warning("--log-opt has no effect without --log-driver.", "log-opt"))

    update = create

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        driver = nested(spec, "TaskTemplate", "LogDriver") or {}
        if not driver.get("Name"):
            return {}
        return {
            "log-driver": (driver["Name"],),
            "log-opt": [f"{k}={v}" for k, v in (driver.get("Options") or {}).items()],
        }


class PreferencePart:
    """Converts between a service spec and ``--placement-pref``. The order of the preferences matters, so it is
    preserved.
    """

    _path = ("TaskTemplate", "Placement", "Preferences")

    def create(self, build: Build, flag_values: FlagValues) -> None:
        build.parent(self._path)["Preferences"] = _spread(flag_values["placement-pref"])

    def update(self, build: Build, flag_values: FlagValues) -> None:
        """Applies ``--placement-pref-rm``, then appends the ``--placement-pref-add`` values."""
        placement = build.parent(self._path)
        removed = flag_values.get("placement-pref-rm", ())
        kept = [p for p in placement.get("Preferences") or () if nested(p, "Spread", "SpreadDescriptor") not in removed]
        assign(placement, "Preferences", kept + _spread(flag_values.get("placement-pref-add", ())))

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        descriptors = [nested(p, "Spread", "SpreadDescriptor") for p in nested(spec, *self._path) or ()]
        return {"placement-pref": [f"spread={descriptor}" for descriptor in descriptors if descriptor]}


def _spread(descriptors: Sequence[str]) -> list[Spec]:
    return [{"Spread": {"SpreadDescriptor": descriptor}} for descriptor in descriptors]


class GenericResourcePart:
    """Handles ``--generic-resource``, which reserves resources that nodes advertise, such as GPUs."""

    _path = ("TaskTemplate", "Resources", "Reservations", "GenericResources")

    def create(self, build: Build, flag_values: FlagValues) -> None:
        assign(build.parent(self._path), "GenericResources", _resources(flag_values["generic-resource"]))

    def update(self, build: Build, flag_values: FlagValues) -> None:
        """Applies ``--generic-resource-add``, then ``--generic-resource-rm``."""
        reservations = build.parent(self._path)
        before = reservations.get("GenericResources") or []
        added, removed = flag_values.get("generic-resource-add", ()), flag_values.get("generic-resource-rm", ())
        present = {*map(resource_kind, before), *(text.partition("=")[0] for text in added)}
        for kind in removed:
            # The docker CLI also fails if the same kind is removed twice.
            if kind not in present or removed.count(kind) > 1:
                message = f"could not find generic-resource `{kind}` to remove it"
                raise refuse(message, "generic-resource-rm", "use a resource that the service has")
        by_kind = {resource_kind(resource): resource for resource in [*before, *_resources(added)]}
        after = [resource for kind, resource in by_kind.items() if kind not in removed]
        if not same_members(before, after):
            assign(reservations, "GenericResources", after)

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        resources = nested(spec, *self._path) or ()
        return {
            "generic-resource": [
                f"{resource_kind(r)}={nested(r, 'DiscreteResourceSpec', 'Value') or 0}" for r in resources
            ]
        }


def resource_kind(resource: Spec) -> str:
    return str(nested(resource, "DiscreteResourceSpec", "Kind") or nested(resource, "NamedResourceSpec", "Kind") or "")


def _resources(texts: Sequence[str]) -> list[Spec]:
    by_kind: dict[str, Spec] = {}
    for text in texts:
        kind, number = (side.strip() for side in text.split("=", 1))
        try:
            count = parse_int(number, based=False)
        except BadValue:
            if "=" not in number:
                message = (
                    f"invalid generic-resource request `{kind}={number}`, Named Generic Resources is not supported"
                )
                raise _bad_resource(f"{message} for service create or update") from None
            count = -1
        invalid = "invalid generic resource specification: could not parse GenericResource:"
        if count < 0:
            raise _bad_resource(f"{invalid} {text}")
        if kind in by_kind:
            both = f"{kind}=[{nested(by_kind[kind], 'DiscreteResourceSpec', 'Value')} {number}]"
            message = f"{invalid} mixed discrete and named resources in expression '{both}'"
            raise _bad_resource(message, "list each kind once")
        resource: Spec = {}
        assign(resource, "Kind", kind)
        assign(resource, "Value", count)
        by_kind[kind] = {"DiscreteResourceSpec": resource}
    return list(by_kind.values())


def _bad_resource(message: str, suggestion: str = "KIND=NUMBER, such as gpu=2") -> BadCommand:
    return refuse(message, "generic-resource", suggestion)
