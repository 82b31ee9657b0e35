"""Inspects the network namespaces of nodes and containers through a probe that runs on each node."""
