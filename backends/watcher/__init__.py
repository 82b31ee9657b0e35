"""Collects container metrics and connections from a node's kernel, using a small program that exits with dnet-tui."""
