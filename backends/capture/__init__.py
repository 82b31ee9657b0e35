"""Packet capture for containers: captured on their nodes, decoded and saved locally."""
