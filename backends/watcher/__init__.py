"""Metrics and connections of a node's containers, read from its kernel by a small program that exits with us."""
