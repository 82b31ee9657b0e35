"""Temporary changes that a procedure makes to a service's spec. A label records how to revert each.

- A *hold* keeps a service with its data while a procedure stops it and starts it again. Scaling to 0 deletes the task
  history, so Swarm would start the service on any node.
- A *confinement* keeps a service on its nodes while one of them is drained.
- A *surge* gives a service extra replicas.

``override`` detects, applies and removes all three, and ``applying`` builds them. ``one_writer`` says who must not get
a surge. Other commands respect an override through ``respecting``. The docker CLI does not, so ``run/keeper.py`` writes
it again if ``interference`` finds that it was lost.
"""
