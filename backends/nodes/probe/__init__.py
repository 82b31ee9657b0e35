"""Inspects the network namespaces of nodes and containers.

The work is done by "the probe", a Python script that dnet-tui runs on each node.
"""
