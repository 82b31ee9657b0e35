"""Changes that tests make to a simulated swarm."""

from __future__ import annotations

import copy

from backends.demo.engine_json import Obj
from backends.demo.scenario import Scene
from backends.demo.world import NetworkFault


def scale(scene: Scene, service: Obj, replicas: int) -> None:
    spec = copy.deepcopy(service["Spec"])
    spec["Mode"]["Replicated"]["Replicas"] = replicas
    scene.rollouts.update(service, spec)


def lost(source: str, target: str, port: str = "", above: int = 0) -> NetworkFault:
    """Returns a simulated fault that drops packets from the node ``source`` to the node ``target``.

    If ``port`` is given, only packets to that port are dropped. If ``above`` is given, only packets larger than that
    many bytes are dropped.
    """

    def change(do: str, host: str, response: Obj) -> None:
        if do == "packet" and (host, response["to"]) == (source, target) and port in ("", response["port"]):
            response["way"] = response["way"] if response["size"] <= above else ()

    return change
