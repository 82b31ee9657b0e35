"""Converts between ``docker service`` flags and the ``ContainerSpec`` fields of a service spec."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from backends.change.check_values import capability
from backends.change.cli import numbers
from backends.change.cli.flag_error import refuse
from backends.change.cli.value_types import CREDENTIAL, ULIMIT
from backends.change.diagnostic import warning
from backends.change.service.parts import CONTAINER, Build, FlagTexts, FlagValues, last, same_members
from backends.model.spec import Spec, assign, ensure_dict, nested
from backends.util import quoting

#: ``ALL`` means every capability; ``RESET`` clears the list (``update`` only).
_ALL, _RESET = "ALL", "RESET"


class EnvPart:
    """Handles a service's environment variables: the flags ``--env`` and ``--env-file``.

    A variable given without ``=`` takes its value from dnet-tui's own environment.
    """

    def create(self, build: Build, flag_values: FlagValues) -> None:
        """Sets ``Env`` from ``--env-file`` and then ``--env``. If a variable is set twice, the later value wins."""
        variables: list[str] = []
        for path in flag_values.get("env-file", ()):
            variables += env_file(build.env.text(path, "env-file"), path, build.env.environ)
        kept: list[str] = []
        for variable in [*variables, *resolve_env(flag_values.get("env", ()), build.env.environ)]:
            name = _name(variable)
            kept = [v for v in kept if v == variable or not v.startswith(f"{name}=")]
            kept.append(variable)
        assign(build.container, "Env", kept)

    def update(self, build: Build, flag_values: FlagValues) -> None:
        """Applies ``--env-rm`` and ``--env-add``. A variable that already exists keeps its position."""
        removed = flag_values.get("env-rm", ())
        variables = [v for v in build.container.get("Env") or () if _name(v) not in removed]
        if "env-add" in flag_values:
            variables += resolve_env(flag_values["env-add"], build.env.environ)
            variables = list({_name(v): v for v in variables}.values())
        assign(build.container, "Env", variables)

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        return {"env": [str(variable) for variable in nested(spec, *CONTAINER, "Env") or ()]}


def _name(variable: str) -> str:
    return variable.partition("=")[0]


def resolve_env(texts: Iterable[str], environ: Mapping[str, str]) -> list[str]:
    """Fills in the values of environment variables that were given without one, as in ``--env NAME``.

    ``NAME`` becomes ``NAME=value`` if the variable is set in ``environ``. All other entries are returned unchanged.
    """
    return [f"{text}={environ[text]}" if "=" not in text and text in environ else text for text in texts]


def env_file(text: str, path: str, environ: Mapping[str, str], flag: str = "env-file") -> list[str]:
    """Parses the content of an ``--env-file`` into ``NAME=value`` strings, by the docker CLI's rules (``pkg/kvfile``).
    Raises ``BadCommand``.
    """
    variables: list[str] = []
    for line in text.split("\n"):
        line = line.removesuffix("\r").lstrip()
        if not line or line.startswith("#"):
            continue
        name, assigned, _ = line.partition("=")
        if not name:
            raise refuse(f"invalid env file ({path}): no variable name on line '{line}'", flag)
        if " " in name or "\t" in name:
            raise refuse(f"invalid env file ({path}): variable '{name}' contains whitespaces", flag)
        if assigned:
            variables.append(line)
        elif line in environ:
            variables.append(f"{line}={environ[line]}")
    return variables


ENV = EnvPart()


class HealthPart:
    """Handles ``--health-*`` and ``--no-healthcheck``."""

    _fields: Mapping[str, str] = {
        "health-cmd": "Test",
        "health-interval": "Interval",
        "health-timeout": "Timeout",
        "health-start-period": "StartPeriod",
        "health-start-interval": "StartInterval",
        "health-retries": "Retries",
    }

    def create(self, build: Build, flag_values: FlagValues) -> None:
        """Sets the spec's ``Healthcheck`` from the ``--health-*`` flags, if any is given.

        An empty ``--health-cmd`` and ``--health-retries 0`` are ignored, so the image's own values apply.
        """
        inherited = [flag for flag in ("health-cmd", "health-retries") if not last(flag_values, flag)]
        self._write(
            build, flag_values, [flag for flag in self._fields if flag in flag_values and flag not in inherited]
        )

    def update(self, build: Build, flag_values: FlagValues) -> None:
        if "health-start-interval" in flag_values:
            build.warnings.append(
                warning(
                    "--health-start-interval has no effect: docker service update ignores it.", "health-start-interval"
                )
            )
        flags = [flag for flag in self._fields if flag in flag_values and flag != "health-start-interval"]
        if flags or "no-healthcheck" in flag_values:
            self._write(build, flag_values, flags)

    def _write(self, build: Build, flag_values: FlagValues, flags: Sequence[str]) -> None:
        if last(flag_values, "no-healthcheck"):
            if flags:
                raise refuse(
                    "--no-healthcheck conflicts with --health-* options", "no-healthcheck", "use one or the other"
                )
            build.container["Healthcheck"] = {"Test": ["NONE"]}
        elif flags or build.updating:
            check = ensure_dict(build.container, "Healthcheck")
            if (check.get("Test") or [""])[0] == "NONE":
                check.pop("Test")
            for flag in flags:
                value = flag_values[flag][-1]
                assign(check, self._fields[flag], ["CMD-SHELL", value] if value and flag == "health-cmd" else value)

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        """Returns the ``--health-*`` flags that reproduce the health check in the service spec ``spec``.

        ``--health-cmd`` accepts only a shell command, so an exec-form test (``["CMD", …]``) is shell-quoted and joined
        into one string.
        """
        check = nested(spec, *CONTAINER, "Healthcheck")
        if not isinstance(check, dict):
            return {}
        test = check.get("Test") or []
        if test[:1] == ["NONE"]:
            return {"no-healthcheck": ("true",)}
        join = quoting.join if test[:1] == ["CMD"] else " ".join
        texts = {"health-cmd": (join(test[1:]),)} if test else {}
        for flag, field in self._fields.items():
            if flag != "health-cmd" and check.get(field):
                show = str if flag == "health-retries" else numbers.show_duration
                texts[flag] = (show(check[field]),)
        return texts


HEALTH = HealthPart()


class CredentialPart:
    """Applies ``--credential-spec`` to a service spec.

    The value ``config://NAME`` also attaches the swarm config ``NAME`` to the service. The config's ID is filled in
    later.
    """

    def create(self, build: Build, flag_values: FlagValues) -> None:
        """Applies ``--credential-spec`` to a service spec. An empty value removes the credential spec.

        A config that was attached for an earlier ``config://NAME`` value is detached once it is no longer needed.
        """
        credential = dict(flag_values["credential-spec"][-1])
        configs = build.container.get("Configs") or ()
        remaining_configs = [
            c for c in configs if c.get("Runtime") is None or c.get("ConfigName") == credential.get("Config")
        ]
        assign(build.container, "Configs", remaining_configs)
        privileges = build.container.get("Privileges")
        if not credential:
            if isinstance(privileges, dict):
                privileges["CredentialSpec"] = None
            return
        if not isinstance(privileges, dict):
            privileges = {"CredentialSpec": None, "SELinuxContext": None, "NoNewPrivileges": False}
            build.container["Privileges"] = privileges
        privileges["CredentialSpec"] = credential
        if credential["Config"]:
            build.references["config"].append({"Runtime": {}, "ConfigName": credential["Config"]})

    update = create

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        container = nested(spec, *CONTAINER) or {}
        credential = nested(container, "Privileges", "CredentialSpec")
        if not isinstance(credential, dict):
            return {}
        by_id = {c.get("ConfigID"): c.get("ConfigName") for c in container.get("Configs") or ()}
        shown = {**credential, "Config": by_id.get(credential.get("Config"), credential.get("Config"))}
        text = CREDENTIAL.show(shown)
        return {"credential-spec": (text,)} if text else {}


class HostPart:
    """Handles ``--host``: entries of ``/etc/hosts``, stored in the spec as ``ADDRESS NAME [ALIAS…]``."""

    def create(self, build: Build, flag_values: FlagValues) -> None:
        build.container["Hosts"] = _entries(flag_values["host"])

    def update(self, build: Build, flag_values: FlagValues) -> None:
        """Applies ``--host-rm`` and ``--host-add``.

        ``--host-rm db`` removes the name ``db`` from every entry. ``--host-rm db:10.0.0.5`` removes it only from
        entries for 10.0.0.5.
        """
        removed = [text.partition(":") for text in flag_values.get("host-rm", ())]
        entries: list[str] = []
        for line in build.container.get("Hosts") or ():
            address, *names = line.split()
            names = [n for n in names if not any(n == name and ip in ("", address) for name, _, ip in removed)]
            if names:
                entries.append(" ".join((address, *names)))
        assign(build.container, "Hosts", list(dict.fromkeys(entries + _entries(flag_values.get("host-add", ())))))

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        """Returns the ``--host`` values that reproduce the spec's ``Hosts``.

        For example, the entry ``10.0.0.5 db cache`` becomes ``db:10.0.0.5`` and ``cache:10.0.0.5``.
        """
        lines = [line.split() for line in nested(spec, *CONTAINER, "Hosts") or ()]
        return {"host": [f"{host}:{line[0]}" for line in lines for host in line[1:]]}


def _entries(texts: Iterable[str]) -> list[str]:
    return [f"{address} {name}" for name, _, address in (text.partition(":") for text in texts)]


class UlimitPart:
    """Handles ``--ulimit``. The spec lists the limits sorted by name."""

    def create(self, build: Build, flag_values: FlagValues) -> None:
        assign(build.container, "Ulimits", _by_name(flag_values["ulimit"]))

    def update(self, build: Build, flag_values: FlagValues) -> None:
        removed = [text.partition("=")[0] for text in flag_values.get("ulimit-rm", ())]
        before = build.container.get("Ulimits") or []
        after = _by_name([*(u for u in before if u.get("Name", "") not in removed), *flag_values.get("ulimit-add", ())])
        if not same_members(before, after):
            assign(build.container, "Ulimits", after)

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        return {"ulimit": [ULIMIT.show(limit) for limit in nested(spec, *CONTAINER, "Ulimits") or ()]}


def _by_name(limits: Iterable[Spec]) -> list[Spec]:
    by_name = {str(limit["Name"]): dict(limit) for limit in limits}
    return [by_name[name] for name in sorted(by_name)]


ULIMITS = UlimitPart()


class CapabilityPart:
    """Handles ``--cap-add`` and ``--cap-drop``. A capability given in both is added."""

    _fields: Mapping[str, str] = {"cap-add": "CapabilityAdd", "cap-drop": "CapabilityDrop"}

    def create(self, build: Build, flag_values: FlagValues) -> None:
        """Sets the spec's ``CapabilityAdd`` and ``CapabilityDrop`` lists from ``--cap-add`` and ``--cap-drop``.

        Each list is sorted. A list that contains ``ALL`` is reduced to just ``ALL``.
        """
        add, drop = ({capability(text) for text in flag_values.get(flag, ())} for flag in self._fields)
        add = {_ALL} if _ALL in add else add
        drop = {_ALL} if _ALL in drop else drop
        assign(build.container, "CapabilityAdd", sorted(add - {_RESET}))
        assign(build.container, "CapabilityDrop", sorted(drop - add - {_RESET}))

    def update(self, build: Build, flag_values: FlagValues) -> None:
        """Applies ``--cap-add`` and ``--cap-drop`` to a service spec, as the docker CLI does.

        A flag that reverses an earlier setting only cancels that setting. For example, if the service drops
        ``NET_RAW``, then ``--cap-add NET_RAW`` removes the entry from ``CapabilityDrop`` and leaves ``CapabilityAdd``
        unchanged.
        """
        before = [build.container.get(field) or () for field in self._fields.values()]
        add, drop = ({capability(text) for text in texts} for texts in before)
        to_add, to_drop = ({capability(text) for text in flag_values.get(flag, ())} for flag in self._fields)
        add, drop = (set() if _RESET in to_add else add), (set() if _RESET in to_drop else drop)
        to_add, to_drop = to_add - {_RESET}, to_drop - {_RESET}
        for name in to_drop - to_add:
            (add.discard if name in add else drop.add)(name)
        for name in to_add:
            (drop.discard if name in drop else add.add)(name)
        for field, names, texts in zip(self._fields.values(), (add, drop), before, strict=True):
            after = [_ALL] if _ALL in names else sorted(names)
            if not same_members(texts, after):
                assign(build.container, field, after)

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        return {flag: list(nested(spec, *CONTAINER, field) or ()) for flag, field in self._fields.items()}
