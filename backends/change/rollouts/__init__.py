"""Computes the progress of a rolling update: each replica's state, the failures, and what blocks the update.

It also handles updates that other Docker clients started. It does no I/O. Whether an update has ended is decided
elsewhere, in ``backends.change.service.convergence``.
"""
