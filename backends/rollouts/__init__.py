"""Pure functions that compute rollout state from the snapshot: each replica's progress, failures and blockers.

Only ``backends.change.service.convergence`` decides whether a change has ended. This package reports progress,
including that of changes made by other clients.
"""
