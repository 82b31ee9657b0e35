"""Saves per-node SSH settings and muted alarms in the configuration file, preserving the file's comments."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable, Mapping, MutableMapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from backends.model.access.target import NodeMapping


class ConfigWriteError(Exception):
    """The configuration file cannot be read or written; the message is meant for the user."""


class NodeMappings:
    """Each node's SSH settings from the configuration file, including settings saved since start-up."""

    def __init__(self, path: Path, mappings: Mapping[str, NodeMapping]) -> None:
        self.path = path
        self._mappings = dict(mappings)

    def all(self) -> dict[str, NodeMapping]:
        """Returns the SSH settings of all nodes. Each key is a hostname, a node ID or a pattern such as ``web-*``."""
        return dict(self._mappings)

    def save(self, name: str, mapping: NodeMapping, values: Mapping[str, str | int | bool]) -> dict[str, NodeMapping]:
        """Saves one node's SSH settings to the configuration file, or removes them if ``values`` is empty.

        Returns the settings of all nodes. Raises ``ConfigWriteError``.
        """
        save_node(self.path, name, values)
        if values:
            self._mappings[name] = mapping
        else:
            self._mappings.pop(name, None)
        return self.all()


def save_node(path: Path, name: str, values: Mapping[str, str | int | bool]) -> None:
    """Writes the ``[nodes."NAME"]`` table to the configuration file, or removes it if ``values`` is empty.

    Raises ``ConfigWriteError``.
    """

    def edit(nodes: Any) -> None:
        import tomlkit

        entry = nodes.get(name)
        if not values:
            if entry is not None:
                nodes.remove(name)
            return
        if not isinstance(entry, MutableMapping):
            entry = nodes[name] = tomlkit.table()
        for key in [key for key in entry if key not in values]:
            entry.remove(key)
        for key, value in values.items():
            if entry.get(key) != value:
                entry[key] = value

    _edit(path, "nodes", edit)


def mute_alarm(path: Path, rule: str, name: str) -> None:
    """Mutes an alarm rule for one object, such as a service. Raises ``ConfigWriteError`` on failure.

    Adds the object's name to the ``off`` list in the configuration file's ``[alarms.RULE]`` table.
    """

    def edit(alarms: Any) -> None:
        import tomlkit

        entry = alarms.setdefault(rule, tomlkit.table())
        names = entry.get("off")
        entry["off"] = [*(names if isinstance(names, list) else ()), name]

    _edit(path, "alarms", edit)


def _edit(path: Path, heading: str, edit: Callable[[Any], None]) -> None:
    """Calls ``edit`` on the TOML table ``heading`` of the configuration file, and saves the file atomically.

    Everything else is preserved: comments, order, line endings and byte-order mark. Raises ``ConfigWriteError``.
    """
    import tomlkit
    from tomlkit.exceptions import TOMLKitError

    real = path.resolve()
    try:
        content = real.read_bytes().decode("utf-8") if real.exists() else ""
        bom = content[: content.startswith("\ufeff")]
        document = tomlkit.parse(content.removeprefix(bom))
    except (TOMLKitError, UnicodeDecodeError) as error:
        raise ConfigWriteError(f"{path} is not valid TOML, so it was not changed: {error}.") from error
    except OSError as error:
        raise ConfigWriteError(f"{path} cannot be read: {error.strerror}.") from error
    try:
        if heading not in document:
            document[heading] = tomlkit.table(is_super_table=True)
        edit(document[heading])
        text = tomlkit.dumps(document)
        tomlkit.parse(text)
        text = bom + text
    except (TOMLKitError, TypeError, AttributeError) as error:
        raise ConfigWriteError(f"[{heading}] in {path} cannot be changed: {error}.") from error
    _replace(real, text, path)


def _replace(real: Path, text: str, display_path: Path) -> None:
    """Atomically replaces a file's content with ``text``.

    ``real`` is the file's path, with symlinks already resolved. An existing file keeps its permissions, and a new one
    gets ``0600``. On failure, raises a ``ConfigWriteError`` that names ``display_path``.
    """
    try:
        real.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        mode = real.stat().st_mode & 0o7777 if real.exists() else 0o600
        descriptor, temp_path = tempfile.mkstemp(prefix=f".{real.name}-", dir=real.parent)
        try:
            with os.fdopen(descriptor, "w", encoding="utf-8", newline="") as file:
                file.write(text)
                file.flush()
                os.fsync(file.fileno())
            os.chmod(temp_path, mode)
            os.replace(temp_path, real)
        except BaseException:
            os.unlink(temp_path)
            raise
    except OSError as error:
        raise ConfigWriteError(f"{display_path} cannot be written: {error.strerror}.") from error
