"""Inspects the network namespaces of nodes and containers with the probe, a Python script run on each node."""
