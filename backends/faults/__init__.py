"""Detects network faults in the state collected from a swarm's nodes, for the ``trace`` and ``doctor`` commands."""
