"""``docker volume create`` and ``docker image pull`` as forms, on any node."""

from __future__ import annotations

from types import MappingProxyType

from backends.api import Cluster
from backends.change.cli import value_types as types
from backends.change.cli.flags import Flag, Section
from backends.change.image.requests import ImagePull
from backends.change.run.outcome import Outcome
from backends.change.spec import nested
from backends.change.verbs import verb_for
from backends.change.volume.verbs import VolumeCreate
from backends.model import Key, Kind
from tui.forms.network import facts
from tui.forms.spec import ExtraFields, FieldSpec, FormSpec, FormView, Gathered, TargetEngine, Values
from tui.locations import Location


def _without_node(values: Values) -> Values:
    return {name: texts for name, texts in values.items() if name != "node"}


async def _gather(cluster: Cluster, scope: tuple[Key, ...]) -> Gathered:
    """Prefills the node that the form was opened for."""
    node = cluster.snapshot.nodes.get(scope[-1].id) if scope else None
    if node is None or node.id == cluster.snapshot.node_id:
        return Gathered()
    return Gathered(values={"node": (node.name,)})


def _done(view: FormView, outcome: Outcome) -> Location:
    """Returns the list location with the cursor on the new volume or image."""
    node_id = facts.node_id(view) or view.ctx.snapshot.node_id
    kind = Kind.IMAGE if view.spec is PULL else Kind.VOLUME
    id = nested(outcome.responses[0], "Image") if kind is Kind.IMAGE else "".join(outcome.ids[:1])
    return Location(view.spec.view, cursor=Key(kind, f"{node_id}/{id}"))


_NODE = FieldSpec("On node", verdict=facts.node_verdict, choices=facts.nodes)
_ENGINE = TargetEngine(facts.node_id)


def _extra(help: str) -> ExtraFields:
    return ExtraFields((Flag("node", types.STRING, help, Section.BASIC),), _without_node)


VOLUME = FormSpec(
    id="volume-create",
    verb=verb_for(VolumeCreate),
    title="new volume",
    view="volumes",
    button="Create",
    essentials=("VOLUME", "node", "driver", "opt", "label"),
    fields=MappingProxyType(
        {
            "VOLUME": FieldSpec("Name", "Without one, the engine makes one up."),
            "node": _NODE,
            "opt": FieldSpec("Options", "Such as type=nfs, o=addr=10.0.0.5, device=:/data for a share of the network."),
            "label": FieldSpec("Labels"),
        }
    ),
    extra=_extra("Node that keeps the data; services find the volume there alone"),
    engine=_ENGINE,
    gather=_gather,
    done=_done,
)
PULL = FormSpec(
    id="image-pull",
    verb=verb_for(ImagePull),
    title="pull image",
    view="images",
    button="Pull",
    essentials=("NAME", "node", "platform", "all-tags"),
    fields=MappingProxyType(
        {
            "NAME": FieldSpec("Image", "With its tag: nginx:1.28; latest where there is none.", placeholder="image"),
            "node": _NODE,
        }
    ),
    hidden=frozenset({"quiet"}),
    extra=_extra("Node that gets the image; :fetch pulls on all that need it"),
    engine=_ENGINE,
    gather=_gather,
    done=_done,
)
