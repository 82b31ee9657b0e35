"""Firewall rules: which one drops a packet, which tool owns it, and the command that fixes it."""
