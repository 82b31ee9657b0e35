"""Packet capture for containers. Packets are captured on each container's node, then decoded and saved locally."""
