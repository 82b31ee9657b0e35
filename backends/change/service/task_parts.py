"""Parts of a service's spec that say how many tasks run, where, and how they log."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from backends.change.cli.flag_error import BadCommand, BadValue, refuse
from backends.change.cli.numbers import parse_int
from backends.change.service.parts import Build, FlagTexts, Given, last, same
from backends.change.spec import Spec, assign, nested, sub

#: Names of modes in a spec, by the value of ``--mode``.
_MODES = {
    "replicated": "Replicated",
    "global": "Global",
    "replicated-job": "ReplicatedJob",
    "global-job": "GlobalJob",
}
#: Modes that a flag needs.
_NEEDED_MODES = {
    "replicas": ("replicated", "replicated-job"),
    "replicas-max-per-node": ("replicated", "replicated-job"),
    "max-concurrent": ("replicated-job",),
}


class ModePart:
    """``--mode`` with the flags that only some modes take."""

    def create(self, build: Build, given: Given) -> None:
        mode = last(given, "mode", "replicated")
        if mode not in _MODES:
            sentence = f"unknown mode: {mode}, only replicated and global supported"
            raise refuse(sentence, "mode", "replicated, global, replicated-job or global-job")
        replicas, concurrent = last(given, "replicas"), last(given, "max-concurrent")
        most = last(given, "replicas-max-per-node", 0)
        for flag, modes in _NEEDED_MODES.items():
            if mode not in modes and flag in given and (most or flag != "replicas-max-per-node"):
                sentence = f"{flag} can only be used with {' or '.join(modes)} mode"
                raise refuse(sentence, flag, f"leave it out, or use --mode {modes[0]}")
        if mode == "replicated-job":
            counts = {"MaxConcurrent": replicas if concurrent is None else concurrent, "TotalCompletions": replicas}
        else:
            counts = {"Replicas": replicas}
        build.spec["Mode"] = {_MODES[mode]: {key: count for key, count in counts.items() if count is not None}}
        assign(sub(build.task, "Placement"), "MaxReplicas", most)

    def update(self, build: Build, given: Given) -> None:
        """Changes the numbers; a service keeps its mode."""
        if "replicas" in given:
            mode = nested(build.spec, "Mode", "Replicated")
            if mode is None:
                sentence = "replicas can only be used with replicated mode"
                raise refuse(sentence, "replicas", "leave it out: a service keeps its mode")
            mode["Replicas"] = given["replicas"][-1]
        if "replicas-max-per-node" in given:
            assign(sub(build.task, "Placement"), "MaxReplicas", given["replicas-max-per-node"][-1])
        if "max-concurrent" in given:
            build.warnings.append("--max-concurrent has no effect: docker service update ignores it.")

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        mode = spec.get("Mode") or {}
        replicated, job = mode.get("Replicated") or {}, mode.get("ReplicatedJob") or {}
        count, concurrent = replicated.get("Replicas", job.get("TotalCompletions")), job.get("MaxConcurrent")
        most = nested(spec, "TaskTemplate", "Placement", "MaxReplicas")
        return {
            "mode": [word for word, key in _MODES.items() if mode.get(key) is not None and word != "replicated"],
            "replicas": [] if count is None else [str(count)],
            "max-concurrent": [] if concurrent in (None, count) else [str(concurrent)],
            "replicas-max-per-node": [str(most)] if most else [],
        }


MODE = ModePart()


class LogPart:
    """``--log-driver`` with ``--log-opt``, which counts only beside it."""

    def create(self, build: Build, given: Given) -> None:
        name = last(given, "log-driver")
        if name:
            options = (text.partition("=") for text in given.get("log-opt", ()))
            # A name alone takes its value from the environment, as with --env.
            environ = build.around.environ
            build.task["LogDriver"] = {"Name": name}
            assign(build.task["LogDriver"], "Options", {k: v if eq else environ.get(k, "") for k, eq, v in options})
        elif "log-opt" in given:
            build.warnings.append("--log-opt has no effect without --log-driver.")

    update = create

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        driver = nested(spec, "TaskTemplate", "LogDriver") or {}
        if not driver.get("Name"):
            return {}
        return {
            "log-driver": (driver["Name"],),
            "log-opt": [f"{k}={v}" for k, v in (driver.get("Options") or {}).items()],
        }


LOG = LogPart()


class PreferencePart:
    """``--placement-pref``: a list in which the order counts."""

    _path = ("TaskTemplate", "Placement", "Preferences")

    def create(self, build: Build, given: Given) -> None:
        build.parent(self._path)["Preferences"] = _spread(given["placement-pref"])

    def update(self, build: Build, given: Given) -> None:
        """Takes out, then adds at the end."""
        placement = build.parent(self._path)
        gone = given.get("placement-pref-rm", ())
        kept = [p for p in placement.get("Preferences") or () if nested(p, "Spread", "SpreadDescriptor") not in gone]
        assign(placement, "Preferences", kept + _spread(given.get("placement-pref-add", ())))

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        found = [nested(p, "Spread", "SpreadDescriptor") for p in nested(spec, *self._path) or ()]
        return {"placement-pref": [f"spread={descriptor}" for descriptor in found if descriptor]}


def _spread(descriptors: Sequence[str]) -> list[Spec]:
    return [{"Spread": {"SpreadDescriptor": descriptor}} for descriptor in descriptors]


PREFERENCES = PreferencePart()


class GenericResourcePart:
    """``--generic-resource``: reserved resources that a node declares itself, such as GPUs."""

    _path = ("TaskTemplate", "Resources", "Reservations", "GenericResources")

    def create(self, build: Build, given: Given) -> None:
        assign(build.parent(self._path), "GenericResources", _resources(given["generic-resource"]))

    def update(self, build: Build, given: Given) -> None:
        """Adds, then takes out."""
        reservations = build.parent(self._path)
        before = reservations.get("GenericResources") or []
        added, gone = given.get("generic-resource-add", ()), given.get("generic-resource-rm", ())
        there = {*map(_kind, before), *(text.partition("=")[0] for text in added)}
        for kind in gone:
            # The CLI looks for a kind that it has just taken out, too.
            if kind not in there or gone.count(kind) > 1:
                sentence = f"could not find generic-resource `{kind}` to remove it"
                raise refuse(sentence, "generic-resource-rm", "one that the service has")
        by_kind = {_kind(resource): resource for resource in [*before, *_resources(added)]}
        after = [resource for kind, resource in by_kind.items() if kind not in gone]
        if not same(before, after):
            assign(reservations, "GenericResources", after)

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        found = nested(spec, *self._path) or ()
        return {"generic-resource": [f"{_kind(r)}={nested(r, 'DiscreteResourceSpec', 'Value') or 0}" for r in found]}


def _kind(resource: Spec) -> str:
    return str(nested(resource, "DiscreteResourceSpec", "Kind") or nested(resource, "NamedResourceSpec", "Kind") or "")


def _resources(texts: Sequence[str]) -> list[Spec]:
    found: dict[str, Spec] = {}
    for text in texts:
        kind, number = (side.strip() for side in text.split("=", 1))
        try:
            count = parse_int(number, based=False)
        except BadValue:
            if "=" not in number:
                sentence = (
                    f"invalid generic-resource request `{kind}={number}`, Named Generic Resources is not supported"
                )
                raise _bad_resource(f"{sentence} for service create or update") from None
            count = -1
        invalid = "invalid generic resource specification: could not parse GenericResource:"
        if count < 0:
            raise _bad_resource(f"{invalid} {text}")
        if kind in found:
            both = f"{kind}=[{nested(found[kind], 'DiscreteResourceSpec', 'Value')} {number}]"
            sentence = f"{invalid} mixed discrete and named resources in expression '{both}'"
            raise _bad_resource(sentence, "each kind once")
        resource: Spec = {}
        assign(resource, "Kind", kind)
        assign(resource, "Value", count)
        found[kind] = {"DiscreteResourceSpec": resource}
    return list(found.values())


def _bad_resource(sentence: str, instead: str = "KIND=NUMBER, such as gpu=2") -> BadCommand:
    return refuse(sentence, "generic-resource", instead)


GENERIC_RESOURCES = GenericResourcePart()
