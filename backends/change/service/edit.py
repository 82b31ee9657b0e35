"""Converts between a service spec and the form in which the user edits or duplicates a service.

The spec is converted to ``docker service create`` flags, which fill the form. The user's edits are then converted to a
``docker service update`` command.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FlagError
from backends.change.cli.flags import Flag, OptionSet
from backends.change.service.changes import fields
from backends.change.service.compile import new_spec
from backends.change.service.flags import CREATE, LISTED, UPDATE
from backends.change.service.parts import CONTAINER, Path, TextMap
from backends.change.service.ports import parse_ports, show_port
from backends.change.service.references import CONFIG, SECRET
from backends.change.service.requests import ServiceCreate, ServiceUpdate
from backends.model import Snapshot
from backends.model.spec import nested

#: Flags that control how the command runs and are not stored in the service. They are copied to the update as they are.
SENDING = ("detach", "quiet", "with-registry-auth", "no-resolve-image")
#: Flags of ``service create`` whose values ``service update`` cannot change, each with its error message.
FIXED = {
    "name": "A service cannot be renamed.",
    "mode": "A service's mode cannot be changed.",
    "max-concurrent": "docker service update ignores --max-concurrent.",
    "health-start-interval": "docker service update ignores --health-start-interval.",
    "env-file": "Env files are only read when a service is created.",
}
#: The value that clears a flag, for types where an empty string does not.
_EMPTY = {"bool": "false", "uint": "0", "int": "0", "decimal": "0", "bytes": "0", "duration": "0s", "float": "0"}
#: Fields that the engine adds to a spec, or that are specific to one image or service.
_ENGINE_MANAGED = frozenset(
    {
        ("TaskTemplate", "Runtime"),
        ("TaskTemplate", "ForceUpdate"),
        ("TaskTemplate", "Placement", "Platforms"),
        (*CONTAINER, "Isolation"),
        (*CONTAINER, "Image"),
    }
)


def network_names(snapshot: Snapshot) -> dict[str, str]:
    return {id: network.name for id, network in snapshot.networks.items()}


def as_create(spec: Mapping[str, Any], networks: Mapping[str, str] | None = None) -> ServiceCreate:
    """Returns the ``docker service create`` command that reproduces a service spec.

    The command names the image by its tag only, so running it looks up the digest again. ``networks`` maps network IDs
    to names.
    """
    source = dict(spec)
    flag_values: dict[str, list[str]] = {}
    for part in dict.fromkeys(flag.part for flag in CREATE.values() if flag.part is not None):
        for flag, texts in part.read(source, networks or {}).items():
            flag_values.setdefault(flag, []).extend(texts)
    # Values that the engine adds, or that create sends by default.
    for flag, text in (("init", "false"), ("endpoint-mode", "vip"), ("isolation", "default")):
        if flag_values.get(flag) == [text]:
            del flag_values[flag]
    container = nested(source, *CONTAINER) or {}
    image = str(container.get("Image", ""))
    command = tuple(str(argument) for argument in container.get("Args") or ())
    return ServiceCreate(
        image=image.partition("@")[0] or image, command=command, options=OptionSet.of(CREATE, flag_values)
    )


def unreproduced_fields(spec: Mapping[str, Any], networks: Mapping[str, str] | None = None) -> tuple[Path, ...]:
    """Returns the fields of a service spec that no ``service create`` flag can set.

    A copy of the service would lack these fields. Fields with a zero value, such as 0 or ``""``, count as unset.
    """
    request = as_create(spec, networks)
    try:
        build = new_spec(request, CommandEnvironment(environ={}))
    except BadCommand:
        return ()
    rebuilt, original = build.spec, dict(spec)
    if build.networks:
        rebuilt["TaskTemplate"]["Networks"] = nested(original, "TaskTemplate", "Networks") or spec.get("Networks")
    for key in ("Secrets", "Configs"):
        if nested(original, *CONTAINER, key):
            build.container[key] = nested(original, *CONTAINER, key)
    rebuilt_fields = fields(rebuilt)
    return tuple(
        path
        for path, value in fields(original).items()
        if value and rebuilt_fields.get(path) != value and path not in _ENGINE_MANAGED and path[:1] != ("Networks",)
    )


def update_of(
    name: str, before: Mapping[str, Any], edited: ServiceCreate, networks: Mapping[str, str] | None = None
) -> ServiceUpdate | tuple[FlagError, ...]:
    """Converts the edits made in a service form to a ``docker service update`` command.

    ``before`` is the service's spec as fetched from the engine. ``edited`` is the form's content, expressed as a
    ``docker service create`` command. Returns errors instead if ``docker service update`` cannot make some of the
    edits.
    """
    original = as_create(before, networks)
    flag_values: dict[str, list[str]] = {}
    errors: list[FlagError] = []
    for flag in CREATE.values():
        old, new = original.options.values(flag.name), edited.options.values(flag.name)
        if flag.name in SENDING:
            flag_values[flag.name] = list(new)
        elif old == new or flag.name in _PAIRS:
            continue
        elif flag.name in FIXED:
            errors.append(FlagError(FIXED[flag.name], flag.name, suggestion="leave it unchanged"))
        elif flag.name == "publish":
            errors += _ports(old, new, flag_values)
        elif flag.name in LISTED:
            flag_values[f"{flag.name}-rm"], flag_values[f"{flag.name}-add"] = _list_diff(flag.name, old, new)
        elif flag.name == "memory-swap" and not new:  # 0 would mean no swap at all
            message = "docker service update cannot unset the swap limit."
            errors.append(FlagError(message, flag.name, suggestion="set a size, or -1 for unlimited"))
        else:
            flag_values[flag.name] = [new[-1] if new else _unset(flag)]
    _health(original, edited, flag_values)
    errors += _log(original, edited, flag_values)
    _capabilities(original, edited, flag_values)
    if edited.image != original.image:
        flag_values["image"] = [edited.image]
    if edited.command != original.command:
        flag_values["args"] = [UPDATE["args"].type.show(list(edited.command))]
    if errors:
        return tuple(errors)
    return ServiceUpdate(name=name, options=OptionSet.of(UPDATE, flag_values))


def _unset(flag: Flag) -> str:
    """Returns the value that resets a ``docker service update`` flag to its default, such as ``0`` or ``0s``."""
    return flag.default.partition(",")[0] or _EMPTY.get(flag.type.name, "")


def before_equals(text: str) -> str:
    return text.partition("=")[0]


#: Repeatable flags for which ``--NAME-add`` replaces the value with the same key, so no ``--NAME-rm`` is needed first.
_MAPS = (
    *(name for name in LISTED if isinstance(CREATE[name].part, TextMap)),
    *("env", "ulimit", "generic-resource"),
)
#: Functions that return the ``-rm`` key of a list value, by flag; other flags use the value itself. They raise
#: ``BadValue`` or ``KeyError`` for an invalid value.
KEYS: Mapping[str, Callable[[str], str]] = {
    **dict.fromkeys(_MAPS, before_equals),
    "mount": lambda text: str(CREATE["mount"].type.parse(text)["Target"]),
    "network": lambda text: str(CREATE["network"].type.parse(text)["Target"]),
    "secret": lambda text: str(SECRET.parse(text)["SecretName"]),
    "config": lambda text: str(CONFIG.parse(text)["ConfigName"]),
}


def _list_diff(name: str, old: tuple[str, ...], new: tuple[str, ...]) -> tuple[list[str], list[str]]:
    """Returns the values to remove and to add so that a repeatable flag changes from ``old`` to ``new``.

    For example, if ``name`` is ``env``, these are the values for ``--env-rm`` and ``--env-add`` of ``docker service
    update``.
    """
    if name == "placement-pref":
        # Order matters, so all are rewritten.
        return list(old), list(new)
    key = KEYS.get(name, str)
    added = [text for text in new if text not in old]
    if name in _MAPS or name == "mount":
        new_keys = {key(text) for text in new}
        removed = [key(text) for text in old if key(text) not in new_keys]
    else:
        # Changed values are removed first. Removing a name removes all of its values: the others are added again.
        added_keys = {key(text) for text in added}
        removed = [key(text) for text in old if text not in new or key(text) in added_keys]
        if name in KEYS:
            added += [text for text in new if text in old and key(text) in removed]
    return list(dict.fromkeys(removed)), added


def _ports(old: Iterable[str], new: Iterable[str], flag_values: dict[str, list[str]]) -> list[FlagError]:
    before, after = ([port for text in texts for port in parse_ports(text)] for texts in (old, new))
    removed = [port for port in before if port not in after]
    for port in removed:
        for other in before:
            if other in after and _removal(other) == _removal(port):
                message = (
                    "docker service update removes ports by target port, "
                    f"so removing {show_port(port)} would also remove {show_port(other)}."
                )
                return [FlagError(message, "publish", suggestion="change one at a time")]
    flag_values["publish-rm"] = [_removal(port) for port in removed]
    flag_values["publish-add"] = [show_port(port) for port in after if port not in before]
    return []


def _removal(port: Mapping[str, Any]) -> str:
    """Formats a port for ``--publish-rm``, which matches by target port, protocol and mode."""
    return show_port({key: value for key, value in port.items() if key != "PublishedPort"})


#: Flags that depend on each other in pairs. If one flag of a pair is edited, both are sent with all their values.
_PAIRS = ("cap-add", "cap-drop", "log-driver", "log-opt")


def _health(original: ServiceCreate, edited: ServiceCreate, flag_values: dict[str, list[str]]) -> None:
    """Corrects the ``docker service update`` flags in ``flag_values`` if the user turned the health check off or on.

    Turning it off drops all ``--health-*`` flags. Turning it on replaces ``--no-healthcheck`` with ``--health-cmd``.
    """
    if edited.options.flag("no-healthcheck"):
        for name in [n for n in flag_values if n.startswith("health-")]:
            del flag_values[name]
    elif original.options.flag("no-healthcheck"):
        flag_values.pop("no-healthcheck", None)
        flag_values["health-cmd"] = [edited.options.text("health-cmd")]


def _log(original: ServiceCreate, edited: ServiceCreate, flag_values: dict[str, list[str]]) -> list[FlagError]:
    old, new = ([request.options.values(flag) for flag in ("log-driver", "log-opt")] for request in (original, edited))
    if old == new:
        return []
    if not edited.options.text("log-driver"):
        flag = "log-driver" if old[0] else "log-opt"
        message = "docker service update cannot remove the log driver." if old[0] else "--log-opt needs --log-driver."
        return [FlagError(message, flag, suggestion="name the driver to use, such as json-file")]
    flag_values["log-driver"], flag_values["log-opt"] = map(list, new)
    return []


def _capabilities(original: ServiceCreate, edited: ServiceCreate, flag_values: dict[str, list[str]]) -> None:
    """If the user edited the capabilities, sets ``--cap-add`` and ``--cap-drop`` in ``flag_values``.

    Each flag gets Docker's special value ``RESET``, followed by its complete new list. Without ``RESET``, a capability
    moved from one list to the other would end up in neither.
    """
    flags = ("cap-add", "cap-drop")
    if any(original.options.values(flag) != edited.options.values(flag) for flag in flags):
        for flag in flags:
            flag_values[flag] = ["RESET", *edited.options.values(flag)]
