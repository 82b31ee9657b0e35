"""Adds machines to the swarm: checks that each can join, joins it, and waits until the new node is ready."""
