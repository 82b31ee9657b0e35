"""Joins machines to the swarm over SSH: checks them, joins them and watches them until they are ready."""
