"""Analyzes firewall rules: finds the rule that drops a packet, the tool that manages it, and a command to fix it."""
