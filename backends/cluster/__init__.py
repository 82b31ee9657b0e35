"""Combines the engines of all nodes into one ``Cluster``."""
