"""Detects network problems in the state collected from a swarm's nodes.

Used by ``trace`` and ``doctor``.
"""
