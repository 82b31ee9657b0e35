"""DNS names that a container can use: what its resolver returns, compared with the swarm's state."""
