"""Finds the firewall rule that drops a packet, and a command that lets the packet through.

Also identifies the tool that manages the rule, such as ufw or firewalld.
"""
