"""Detects network problems in the state collected from a swarm's nodes.

Used by the connectivity test (``trace``) and the swarm network check (``doctor``).
"""
