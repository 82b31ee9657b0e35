"""Records on which nodes the user allows dnet-tui to run its relay service, and with which images."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from backends.model import Node
from backends.model.access.relay_service import RelayPlan


@dataclass(frozen=True, slots=True)
class Consent:
    """The nodes on which the user allows dnet-tui's relay service to run, and the images that it may use there.

    ``Consent()`` without arguments allows nothing.
    """

    automatic: bool = False
    """True if the user has allowed all nodes and all images in advance."""
    relay_image: str = ""
    plans: Mapping[str, RelayPlan] = field(default_factory=dict)
    """For each node ID, the plan that the user confirmed, which names the image for the node's relay task."""
    left_out: frozenset[str] = frozenset()
    """IDs of the nodes that the user has not approved although they were in the swarm at the first confirmation.

    Nodes that join the swarm later count as approved.
    """

    def adding(self, plans: Sequence[RelayPlan], node_ids: Collection[str]) -> Consent:
        """Returns a copy of this consent, extended by the nodes and images that the user has just approved.

        Each item of ``plans`` names one node and its image. ``node_ids`` holds the IDs of all nodes in the swarm.
        """
        agreed = {**self.plans, **{plan.node_id: plan for plan in plans}}
        return replace(self, plans=agreed, left_out=frozenset(self.left_out if self.plans else node_ids) - set(agreed))

    def covers(self, node_id: str) -> bool:
        return self.automatic or (bool(self.plans) and node_id not in self.left_out)

    def images(self, node_id: str) -> set[str]:
        """Returns the images that the user allows a node to pull for its relay task."""
        if (own := self.plans.get(node_id)) is not None and own.image:
            return {own.image} if own.may_pull else set()
        return {self.relay_image, *(plan.image for plan in self.plans.values() if plan.may_pull)} - {""}

    def image_for(self, plan: RelayPlan, node: Node, last_id: str = "") -> str:
        """Returns the image for the relay task on ``node``.

        Returns ``""`` if the user has not approved any usable image. Only an image that may be pulled needs approval.

        ``plan`` holds the currently proposed image. ``last_id`` is the image ID of the node's previous relay task. An
        image ID needs no approval, because Docker cannot pull by ID.
        """
        if plan.image and not plan.may_pull:
            return plan.image
        if last_id and node.takes_tasks:
            return last_id
        if plan.image and (self.automatic or plan.image in self.images(node.id)):
            return plan.image
        # The service whose image was to be reused may have been removed. Fall back to the image that was approved.
        agreed = self.plans.get(node.id)
        return agreed.image if agreed is not None and agreed.may_pull and node.takes_tasks else ""
