"""The ``docker run`` form, prefilled from an existing container."""

from __future__ import annotations

from dataclasses import replace

from backends.change.equivalent import read_equivalent
from backends.model import Key
from backends.nodes.cluster_api import Cluster
from backends.util.wording import listing
from tui.forms.container import run
from tui.forms.spec import FormData
from tui.forms.values import values_of


async def fetch_data(cluster: Cluster, scope: tuple[Key, ...]) -> FormData:
    """Returns the values that prefill the ``docker run`` form when a container is duplicated.

    A setting is left out if it equals the image's default.
    """
    container = cluster.snapshot.containers.get(scope[-1].id) if scope else None
    if container is None:
        return FormData(problem="The container no longer exists.")
    equivalent = await read_equivalent(cluster, container.key, addresses=False)  # the original still uses its addresses
    values = values_of(run.SPEC, equivalent.request)
    values.pop("name", None)
    node = cluster.snapshot.nodes.get(container.node_id)
    values |= {"node": (node.name,)} if node is not None and node.id != cluster.snapshot.node_id else {}
    notes = (
        "Volumes and bind mounts are shared: both containers write to them." if container.mounts else "",
        f"Not copied: {listing(equivalent.omitted, 8)}." if equivalent.omitted else "",
    )
    return FormData(values=values, note="\n".join(filter(None, notes)))


SPEC = replace(run.SPEC, id="container-again", title="run a duplicate", fetch_data=fetch_data, first="name")
