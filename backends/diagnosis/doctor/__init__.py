"""Diagnoses the networking of a whole swarm: tests connectivity between nodes and evaluates their state."""
