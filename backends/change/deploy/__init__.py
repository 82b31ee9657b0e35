"""dnet-tui's own commands for a whole stack, such as ``dnet-tui deploy`` and ``dnet-tui rollback``.

A deploy has these stages:

1. ``compose.load`` reads the project through Compose, and ``compose.translate`` turns it into a stack file.
2. ``stack.compile`` gives that file to the docker CLI, and collects the requests that the CLI would send.
3. ``rotation`` chooses the versions of secrets and configs. Requests that change nothing are dropped, and
   ``stack.order`` sorts the rest by dependency.
4. ``stack.history`` plans the revision, and ``preflight`` checks the nodes.
5. ``run.deploy`` takes the lock, sends the requests and saves the revision. It releases the lock before the rollout
   ends; ``run.following`` then stores the result in the revision.
"""
