"""Compose projects for ``dnet-tui deploy``."""

from __future__ import annotations

import json
from pathlib import Path

from backends.change.stack.order import COMPLETED, HEALTHY, STARTED

#: What each service depends on, if that is in the project too.
_DEPENDENCIES = {"migrate": {"db": HEALTHY}, "web": {"db": HEALTHY, "migrate": COMPLETED}, "agent": {"web": STARTED}}
_QUICK_ROLLOUT = {"monitor": "1ms", "parallelism": 0}


class LabProject:
    """A project with one config, ``page``, and one secret, ``key``. A test edits its attributes between deploys."""

    def __init__(self, folder: Path, name: str, **services):
        self.folder, self.name, self.services = folder / name, name, services
        self.contents = {"page": "first", "key": "first"}

    def deploy(self, options=""):
        """Writes the files, and returns the command line."""
        self.folder.mkdir(exist_ok=True)
        for name, content in self.contents.items():
            (self.folder / name).write_text(content)
        file = {
            "name": self.name,
            "services": {name: self._service(name) for name in self.services},
            "networks": {"bridge": {"external": True}},  # a task takes seconds to leave an overlay network
            "volumes": {"kept": {}},
            "configs": {"page": {"file": "page"}},
            "secrets": {"key": {"file": "key"}},
        }
        path = self.folder / "compose.yaml"
        path.write_text(json.dumps(file))
        return f"dnet-tui deploy -d --resolve-image never {options} -c {path}"

    def _service(self, name):
        service = self.services[name]
        deploy = service.get("deploy", {})
        if deploy.get("mode", "").endswith("job"):
            deploy = deploy | {"restart_policy": {"condition": "none"}}
        else:
            rollouts = dict.fromkeys(("update_config", "rollback_config"), _QUICK_ROLLOUT)
            deploy = deploy | rollouts | {"restart_policy": {"delay": "1ms"}}
        conditions = _DEPENDENCIES.get(name, {})
        depends_on = {other: {"condition": text} for other, text in conditions.items() if other in self.services}
        return (
            {"networks": ["bridge"]} | service | {"deploy": deploy, "depends_on": depends_on, "stop_grace_period": "1s"}
        )
