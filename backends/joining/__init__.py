"""Joins machines to the swarm: checks them, joins them and watches them until they are ready."""
