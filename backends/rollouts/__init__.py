"""Computes the progress of rolling updates: the state of each replica, its failures, and what is blocking it. Does no
I/O.

This includes updates started by other Docker clients. Whether an update has ended is decided elsewhere, in
``backends.change.service.convergence``.
"""
