"""State of rollouts: each replica's progress, failures and blockers. Pure; computed from the snapshot.

Only ``backends.change.service.convergence`` decides whether a change has ended. This package shows the progress, also
of changes made by other clients.
"""
