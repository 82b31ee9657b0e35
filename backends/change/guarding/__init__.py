"""Guards volumes against a prune while dnet-tui has their users stopped.

A guard is an idle container. On a node that cannot be reached, ``stop`` uses a swarm service instead. Its owner is the
ID of a procedure's record, the ID of a service that ``dnet-tui stop`` has stopped, or ``DRAIN``. A guard that fails
never fails a change.
"""
