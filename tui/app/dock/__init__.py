"""A workspace's dock, and the shells in it."""
