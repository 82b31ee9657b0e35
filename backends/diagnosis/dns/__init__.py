"""Resolves the DNS names available to a container and compares the answers with the swarm's state."""
