"""Tracks a test packet and its reply across nodes, to find the firewall rule, route or interface that drops it.

``collect`` runs the packet captures, ``journey`` sorts the captured packets, and ``explain`` determines the cause.
"""
