"""Adds dummy services ("probes") to a Compose project, so that ``docker compose config`` prints more information.

The dummy services have one label per variable, so the output reveals each variable's value. They also refer to every
network, volume, secret and config, so that Compose does not drop unused ones from the output.

Newer Compose versions offer ``--environment`` and ``--all-resources`` for this, but Compose 2.26 has neither.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from typing import Any

from backends.change.cli.file_types import RESOURCES
from backends.change.compose.locator import KeyLocator
from backends.change.compose.sources import ProjectSources, VariableScope
from backends.change.compose.variables import ScopeValues, VariableUse

_SERVICE = "dnet-tui-probe"


class ComposeProbe:
    def __init__(self, sources: ProjectSources, uses: Sequence[VariableUse]) -> None:
        self._sources = sources
        self._names: dict[VariableScope, set[str]] = {sources.scope: set()}
        for use in uses:
            self._names.setdefault(use.source.scope, set()).update(inner.name for inner in use.nested())

    def text(self, write: Callable[[str], str]) -> str:
        """Returns the text of a Compose file that defines dummy services. Their labels reveal the values of the
        project's variables.

        Pass this file to Compose as the last file. It may ``include`` further generated files. ``write(text)`` is
        called to save each of those, and must return the saved file's path.
        """
        declared = KeyLocator(self._sources.layers)
        services = [
            {"image": "none", "labels": {"$": "$$", **{name: f"${{{name}+=}}${{{name}-}}" for name in names}}}
            for names in self._names.values()
        ]
        main: dict[str, Any] = services[0] | {kind: declared.names(kind) for kind in RESOURCES}
        main["volumes"] = [
            {"type": "volume", "source": name, "target": f"/{number}"} for number, name in enumerate(main["volumes"])
        ]
        include = [
            {
                "path": write(json.dumps({"services": {f"{_SERVICE}-{number}": services[number]}})),
                "env_file": [file.path.replace("$", "$$") for file in scope.env_files],
            }
            for number, scope in enumerate(self._names)
            if number
        ]
        probe = {"services": {f"{_SERVICE}-0": main}} | ({"include": include} if include else {})
        return json.dumps(probe, ensure_ascii=False)

    def read(self, output: str) -> tuple[dict[str, Any], ScopeValues]:
        """Parses the JSON output of ``docker compose config``. Returns (configuration, variable values).

        The variable values are read from the labels of the dummy services that ``self.text()`` defines. Unset variables
        are omitted. In the returned configuration, the dummy services are removed and ``$$`` is converted back to
        ``$``.
        """
        model = json.loads(output)
        if "$$" in model["services"][f"{_SERVICE}-0"]["labels"]:
            model = json.loads(output.replace("$$", "$"))
        values = {}
        for number, scope in enumerate(self._names):
            labels = model["services"].pop(f"{_SERVICE}-{number}")["labels"]
            values[scope] = {name: value[1:] for name, value in labels.items() if value.startswith("=")}
        return model, values
