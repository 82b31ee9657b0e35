"""Adds dummy services ("probes") to a Compose project, so that ``docker compose config`` prints more information.

A dummy service has a label for each variable, which reveals the variable's value. It also refers to every network,
volume, secret and config, so that Compose does not drop unused ones from its output. This is needed because Compose
2.26 has neither ``--environment`` nor ``--all-resources``.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from typing import Any

from backends.change.compose.locator import KeyLocator
from backends.change.compose.sources import ProjectSources, VariableScope
from backends.change.compose.variables import ScopeValues, VariableUse

RESOURCES = ("networks", "volumes", "secrets", "configs")
_SERVICE = "dnet-tui-probe"


class ComposeProbe:
    def __init__(self, sources: ProjectSources, uses: Sequence[VariableUse]) -> None:
        self._sources = sources
        self._names: dict[VariableScope, set[str]] = {sources.scope: set()}
        for use in uses:
            self._names.setdefault(use.source.scope, set()).update(inner.name for inner in use.nested())

    def text(self, write: Callable[[str], str]) -> str:
        """Returns the text of a Compose file with dummy services whose labels reveal the values of the project's
        variables.

        Pass this file to Compose after all others. ``write`` is called for each extra file that it includes: it must
        save the given text and return the path.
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
        """Parses the JSON output of ``docker compose config``, and returns (configuration, values of the variables that
        are set).

        The values come from the labels of the dummy services that ``text`` added. Those services are removed from the
        configuration, and ``$$`` is converted back to ``$``.
        """
        model = json.loads(output)
        if "$$" in model["services"][f"{_SERVICE}-0"]["labels"]:
            model = json.loads(output.replace("$$", "$"))
        values = {}
        for number, scope in enumerate(self._names):
            labels = model["services"].pop(f"{_SERVICE}-{number}")["labels"]
            values[scope] = {name: value[1:] for name, value in labels.items() if value.startswith("=")}
        return model, values
