"""Derives network faults from a swarm's collected state. Pure functions, shared by trace and doctor."""
