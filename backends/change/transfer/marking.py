"""Declares which node's copy of some data is the current one."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from backends.change.effects import Action, PredictedEffect
from backends.change.run.procedure import ProcedureRun
from backends.change.steps import ApiCall, Recorder, inspect, segment
from backends.model import Node
from backends.model.spec import nested
from backends.model.wire import rfc3339
from backends.state.data.marks import mark_label, marks


def mark_step(node: Node, names: Iterable[str]) -> ApiCall:
    """Stands for ``mark_current`` in a plan."""
    fields = tuple(f"Labels.{mark_label(name)}" for name in names)
    effect = PredictedEffect(Action.CHANGE, "node", node.name, node.id, fields=fields)
    return ApiCall("POST", f"/nodes/{segment(node.id)}/update", effects=(effect,))


async def mark_current(run: ProcedureRun, node_id: str, names: Iterable[str]) -> None:
    engine = run.cluster.engine
    nodes = {node.id: node for node in await run.nodes()}
    now = rfc3339.parse(nested(await engine.call("GET", "/info"), "SystemTime")) or run.clock.time()
    labels = marks(names, replace(run.cluster.snapshot, nodes=nodes), now)
    recorder = Recorder(engine)
    if node := await inspect(engine, "nodes", node_id):
        spec = {**node["Spec"], "Labels": (node["Spec"].get("Labels") or {}) | labels}
        recorder.update("node", node, spec, run.cluster.snapshot.node_name(node_id))
        await run.send_recorded(recorder)
