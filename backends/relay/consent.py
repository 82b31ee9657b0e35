"""What the user has allowed the relay service to do."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from backends.access.swarm_link import RelayPlan
from backends.model import Node


@dataclass(frozen=True, slots=True)
class Consent:
    """The nodes that may be served, and the images that they may use. The default allows nothing."""

    automatic: bool = False
    """True if any node and image is allowed."""
    relay_image: str = ""
    plans: Mapping[str, RelayPlan] = field(default_factory=dict)
    """The plans that the user has agreed to, by node ID."""
    left_out: frozenset[str] = frozenset()
    """The nodes that were in the swarm at the first yes, and in no plan. Nodes that join later are covered."""

    def adding(self, plans: Sequence[RelayPlan], node_ids: Collection[str]) -> Consent:
        """Returns the consent after a yes to ``plans``. ``node_ids`` are all nodes of the swarm."""
        agreed = {**self.plans, **{plan.node_id: plan for plan in plans}}
        return replace(self, plans=agreed, left_out=frozenset(self.left_out if self.plans else node_ids) - set(agreed))

    def covers(self, node_id: str) -> bool:
        return self.automatic or (bool(self.plans) and node_id not in self.left_out)

    def images(self, node_id: str) -> set[str]:
        """Returns the images that a node may use even if it has to pull them."""
        if (own := self.plans.get(node_id)) is not None and own.image:
            return {own.image} if own.may_pull else set()
        return {self.relay_image, *(plan.image for plan in self.plans.values() if plan.may_pull)} - {""}

    def image_for(self, plan: RelayPlan, node: Node, last_id: str = "") -> str:
        """Returns the image to use on ``node``, whose present plan is ``plan``; empty if none is allowed.

        ``last_id`` is the ID of the image that the node's last link borrowed. A node never pulls an image ID.
        """
        if plan.image and not plan.may_pull:
            return plan.image
        if last_id and node.takes_tasks:
            return last_id
        if plan.image and (self.automatic or plan.image in self.images(node.id)):
            return plan.image
        # The service whose image was borrowed may have been removed.
        agreed = self.plans.get(node.id)
        return agreed.image if agreed is not None and agreed.may_pull and node.takes_tasks else ""
