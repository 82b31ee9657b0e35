"""SSH access to machines: resolves a node's targets, verifies host keys, and shares one connection per target."""
