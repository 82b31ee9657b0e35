"""Finds out why A cannot reach B by testing every hop from A's own network namespace."""
