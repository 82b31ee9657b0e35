"""Diagnoses why a container or node cannot reach a destination, such as another service.

Each hop is tested from the network namespace of that container or node.
"""
