"""Reconstructs a cluster's past as incidents, from what the cluster and its nodes still hold."""
