"""Takes nodes out of service without an outage, and brings them back: drain, activate, rebalance and maintain.

Swarm stops a drained node's tasks before their replacements run. So the node is paused first, and a service that would
be left with too few replicas for its requests gets a *surge*: extra replicas elsewhere, until the replacements run. A
service with local data is *confined* to its nodes instead, so that its next task waits for the drained one.

``extra_replicas`` says who may and who should get a surge, from what ``request_signs`` has read. ``methods`` chooses
each service's ``Handling``. ``rows``, ``wording`` and ``plan_warnings`` describe it, ``planning`` predicts it, and
``emptying`` does it. ``returning`` brings the node back. ``draining``, ``activating``, ``rebalancing`` and ``rolling``
list the steps of the four commands, and ``results`` words how they end.
"""
