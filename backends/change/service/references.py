"""Handles the flags for a service's networks, secrets and configs.

The flags use names, but the spec needs IDs. The IDs are looked up when the API calls are built. Follows docker/cli
``opts/network.go`` and ``opts/swarmopts``.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from backends.change.cli import numbers
from backends.change.cli.flag_error import BadValue, part_of_value, refuse
from backends.change.cli.value_types import ValueType, read_record, write_record
from backends.change.service.parts import CONTAINER, Build, FlagTexts, FlagValues
from backends.model.spec import Spec, assign, nested

_LONG = re.compile(r"[0-9A-Za-z_]+=[0-9A-Za-z_]+(,[0-9A-Za-z_]+=[0-9A-Za-z_]+)*")


_SERVICE_KEYS = ("Target", "Aliases", "DriverOpts")
#: Container-only keys, mapped to their fields in the engine's JSON.
_ADDRESSES = {"ip": "IPv4Address", "ip6": "IPv6Address", "mac-address": "MacAddress"}


def parse_attachment(value: str, for_container: bool = False) -> Spec:
    """Parses a ``--network`` value, such as ``name=front,alias=web``, into the Engine API's format. Raises
    ``BadValue``.

    The network's name is not converted to its ID. Options that services do not support, such as ``ip``, are dropped
    unless ``for_container`` is true.
    """
    if not _LONG.search(value):
        return {"Target": value}
    attachment: Spec = {"Target": ""}
    for field in read_record(value):
        with part_of_value(field):
            _attach(attachment, field)
    if not attachment["Target"]:
        raise BadValue("network name/id is not specified")
    return attachment if for_container else {key: attachment[key] for key in _SERVICE_KEYS if key in attachment}


def _attach(attachment: Spec, field: str) -> None:
    key, separator, text = field.partition("=")
    if not separator:
        raise BadValue(f"invalid field {field}")
    key, text = key.lower().strip(), text.lower().strip()
    if key == "name":
        attachment["Target"] = text
    elif key == "alias":
        attachment.setdefault("Aliases", []).append(text)
    elif key == "driver-opt":
        name, separator, option = text.partition("=")
        if not separator:
            raise BadValue("invalid key value pair format in driver options")
        attachment.setdefault("DriverOpts", {})[name.strip()] = option.strip()
    elif key == "gw-priority":
        attachment["GwPriority"] = _priority(text)
    elif key == "link-local-ip":
        attachment.setdefault("LinkLocalIPs", []).append(text)
    elif key in _ADDRESSES:
        attachment[_ADDRESSES[key]] = text
    else:
        raise BadValue(f"invalid field key {key}")


def _priority(text: str) -> int:
    try:
        return numbers.parse_int(text, based=False)
    except BadValue:
        raise BadValue(f"invalid gw-priority ({text}): invalid syntax") from None


def show_attachment(attachment: Any) -> str:
    """Formats a network attachment as a ``--network`` value, such as ``front`` or ``name=front,alias=web``."""
    fields = [f"alias={alias}" for alias in attachment.get("Aliases") or ()]
    fields += [f"driver-opt={k}={v}" for k, v in (attachment.get("DriverOpts") or {}).items()]
    fields += [f"{key}={attachment[name]}" for key, name in _ADDRESSES.items() if attachment.get(name)]
    target = str(attachment.get("Target", ""))
    return write_record([f"name={target}", *fields]) if fields else target


NETWORK = ValueType("network", parse_attachment, show_attachment, "NAME or name=NAME,alias=ALIAS")


class NetworkPart:
    """Handles ``--network``, ``--network-add`` and ``--network-rm``."""

    def create(self, build: Build, flag_values: FlagValues) -> None:
        build.networks += map(dict, flag_values["network"])

    def update(self, build: Build, flag_values: FlagValues) -> None:
        build.networks_removed += dict.fromkeys(flag_values.get("network-rm", ()))
        build.networks += map(dict, flag_values.get("network-add", ()))

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        """Returns the ``--network`` values that describe a service spec, with network names instead of IDs.

        Older specs have ``Networks`` at the top level instead of in ``TaskTemplate``.
        """
        attachments = nested(spec, "TaskTemplate", "Networks") or spec.get("Networks") or ()
        return {
            "network": [show_attachment({**n, "Target": networks.get(n["Target"], n["Target"])}) for n in attachments]
        }


@dataclass(frozen=True)
class ReferencePart:
    """Converts ``--secret`` or ``--config`` values to the fields of a service spec, and back.

    Each instance handles one of the two flags: ``flag`` is ``"secret"`` or ``"config"``.
    """

    flag: str

    @property
    def name(self) -> str:
        """The field that holds a secret's or config's name in a service spec: ``SecretName`` or ``ConfigName``."""
        return f"{self.flag.capitalize()}Name"

    @property
    def _field(self) -> str:
        return f"{self.flag.capitalize()}s"

    def parse(self, value: str) -> Spec:
        """Parses a ``--secret`` or ``--config`` value into the API's ``SecretReference`` or ``ConfigReference``.

        The result has the secret's or config's name, but not yet its ID. Raises ``BadValue``.
        """
        file: Spec = {"Name": "", "UID": "0", "GID": "0", "Mode": 0o444}
        fields = read_record(value)
        if len(fields) == 1 and "=" not in fields[0]:
            return {"File": {**file, "Name": fields[0]}, self.name: fields[0]}
        name = ""
        for field in fields:
            with part_of_value(field):
                key, separator, text = field.partition("=")
                if not separator or not key:
                    raise BadValue(f"invalid field '{field}' must be a key=value pair")
                if key.lower() in ("source", "src"):
                    name = text
                else:
                    self._read_file(file, key, text)
        if not name:
            raise BadValue("source is required")
        return {"File": {**file, "Name": file["Name"] or name}, self.name: name}

    def _read_file(self, file: Spec, key: str, text: str) -> None:
        lower = key.lower()
        if lower in ("target", "uid", "gid"):
            file["Name" if lower == "target" else lower.upper()] = text
        elif lower == "mode":
            try:
                file["Mode"] = numbers.parse_uint(text, 32)
            except BadValue as error:
                raise BadValue(f"invalid mode specified: {error}") from None
        else:
            raise BadValue(f"invalid field in {self.flag} request: {key}")

    def show(self, reference: Any) -> str:
        """Formats a secret or config reference as the shortest equivalent value for ``--secret`` or ``--config``."""
        name = str(reference.get(self.name, ""))
        file = reference.get("File") or {}
        fields = [f"source={name}"]
        if file.get("Name", name) != name:
            fields.append(f"target={file['Name']}")
        fields += [f"{key.lower()}={file[key]}" for key in ("UID", "GID") if file.get(key, "0") != "0"]
        if file.get("Mode", 0o444) != 0o444:
            fields.append(f"mode=0{file['Mode']:o}")
        return write_record(fields) if len(fields) > 1 or "=" in name or "," in name else name

    def create(self, build: Build, flag_values: FlagValues) -> None:
        self._add(build, flag_values[self.flag])

    def update(self, build: Build, flag_values: FlagValues) -> None:
        """Applies ``--secret-rm`` and then ``--secret-add``, or the same flags for configs.

        A config that ``--credential-spec`` refers to is never removed.
        """
        removed = flag_values.get(f"{self.flag}-rm", ())
        before = build.container.get(self._field) or ()
        kept = [ref for ref in before if ref.get(self.name) not in removed or ref.get("Runtime") is not None]
        assign(build.container, self._field, kept)
        self._add(build, flag_values.get(f"{self.flag}-add", ()))

    def _add(self, build: Build, references: Sequence[Any]) -> None:
        files = [reference["File"]["Name"] for reference in references]
        for i, reference in enumerate(references):
            if files[i] in files[:i]:
                name = reference[self.name]
                message = f"duplicate {self.flag} target for {name} not allowed"
                raise refuse(message, self.flag, f"use another target, as source={name},target=NAME")
        pending = build.references[self.flag]
        # Insert before the credential spec's references, which are resolved last.
        at = sum(1 for reference in pending if "Runtime" not in reference)
        pending[at:at] = [{**reference, "File": dict(reference["File"])} for reference in references]

    def read(self, spec: Spec, networks: Mapping[str, str]) -> FlagTexts:
        """Returns the ``--secret`` or ``--config`` values for the secrets or configs that ``spec`` mounts.

        Skips configs that are not mounted as files. Those come from ``--credential-spec``, not from ``--config``.
        """
        references = nested(spec, *CONTAINER, self._field) or ()
        return {self.flag: [self.show(reference) for reference in references if reference.get("File") is not None]}


SECRETS = ReferencePart("secret")
CONFIGS = ReferencePart("config")
SECRET = ValueType("secret", SECRETS.parse, SECRETS.show, "NAME or source=NAME,target=FILE,mode=0400")
CONFIG = ValueType("config", CONFIGS.parse, CONFIGS.show, "NAME or source=NAME,target=/PATH,mode=0440")
