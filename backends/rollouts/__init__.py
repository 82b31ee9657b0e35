"""Computes the progress of rolling updates: each replica's state, its failures, and what blocks it. No I/O.

This includes updates started by other Docker clients. Whether an update has ended is decided elsewhere, in
``backends.change.service.convergence``.
"""
